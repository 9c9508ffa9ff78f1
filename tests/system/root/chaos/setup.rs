//! The set-up that a run begins with.

use std::time::Duration;

use fastrand::Rng;
use ovsdb_file::MAX_SLOW_SYNC;
use test_harness::cluster::DEFAULT_TIMER;
use test_harness::packets::Ovn;

/// Election timer of a cluster that was taken over from Kube-OVN, in milliseconds.
const KUBE_OVN_TIMER: u32 = 5000;

/// What makes the client ports accept only TLS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Tls {
    #[default]
    Off,
    Settings,
    Rows,
}

/// How the enforcing guard recognizes a zone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Guard {
    #[default]
    Off,
    Addresses,
    Certificates,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Setup {
    /// Whether there are three nodes instead of one.
    pub clustered: bool,
    pub tls: Tls,
    pub guard: Guard,
    /// Whether `NODE_IPS` has host names.
    pub host_names: bool,
    /// Whether the zones know only one address, which moves to a working node.
    pub virtual_address: bool,
    /// The cluster's election timer in milliseconds.
    pub timer: u32,
    pub ovn: Ovn,
}

impl Setup {
    pub fn draw(random: &mut Rng) -> Self {
        let tls = pick(random, &[Tls::Off, Tls::Settings, Tls::Rows]);
        let strongest = match tls {
            Tls::Off => Guard::Addresses,
            Tls::Settings | Tls::Rows => Guard::Certificates,
        };
        Self {
            clustered: random.u8(..4) > 0,
            tls,
            guard: pick(random, &[Guard::Off, Guard::Addresses, strongest]),
            host_names: random.bool(),
            virtual_address: random.bool(),
            timer: match random.u8(..4) {
                0 => KUBE_OVN_TIMER,
                _ => DEFAULT_TIMER,
            },
            ovn: pick(random, &[Ovn::Installed, Ovn::Newer]),
        }
    }

    pub fn node_count(self) -> usize {
        if self.clustered { 3 } else { 1 }
    }

    /// Returns the longest sync that may do nothing but make writes slow.
    pub fn slow_sync(self) -> Duration {
        MAX_SLOW_SYNC.min(Duration::from_millis(self.timer.into()) * 2)
    }

    /// Returns the scheme of the clients' remotes.
    pub fn scheme(self) -> &'static str {
        if self.tls == Tls::Off { "tcp" } else { "ssl" }
    }
}

pub fn pick<T: Copy>(random: &mut Rng, choices: &[T]) -> T {
    choices[random.usize(..choices.len())]
}
