//! The platform that manages a zone, such as Kube-OVN. It determines which remedy a finding suggests.

use serde::{Deserialize, Serialize};

use super::Command;
use crate::kube_ovn;
use crate::text::{Text, text};

/// What manages a zone or a transit switch, as far as the rows show it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Platform {
    KubeOvn,
    Incus,
    /// OVN's own commands, or a program that leaves no mark.
    Ovn,
    /// Kube-OVN or another one.
    #[default]
    #[serde(other)]
    Unknown,
}

impl Platform {
    /// Returns the platform that all have, or [`Platform::Unknown`] if they differ.
    pub fn common(platforms: impl IntoIterator<Item = Platform>) -> Platform {
        let common = platforms.into_iter().reduce(|a, b| match (a, b) {
            _ if a == b => a,
            _ if a.may_be_kube_ovn() || b.may_be_kube_ovn() => Platform::Unknown,
            _ => Platform::Ovn,
        });
        common.unwrap_or_default()
    }

    /// Returns whether advice for Kube-OVN is given.
    pub fn may_be_kube_ovn(self) -> bool {
        matches!(self, Platform::KubeOvn | Platform::Unknown)
    }

    /// Returns the remedy that fits, or both. Each is whole sentences; Incus is mended with OVN's commands.
    pub fn remedy(self, kube_ovn: Text, other: Text) -> Text {
        match self {
            Platform::KubeOvn => kube_ovn,
            Platform::Incus | Platform::Ovn => other,
            Platform::Unknown => text!("With Kube-OVN: {} Otherwise: {}", kube_ovn, other),
        }
    }

    /// Returns the commands that fit, or both: first those of Kube-OVN.
    pub fn commands(
        self,
        kube_ovn: impl IntoIterator<Item = Command>,
        other: impl IntoIterator<Item = Command>,
    ) -> Vec<Command> {
        let kube_ovn = kube_ovn.into_iter().filter(|_| self.may_be_kube_ovn());
        let other = other.into_iter().filter(|_| self != Platform::KubeOvn);
        kube_ovn.chain(other).collect()
    }

    /// Returns the command that `line` makes for each way to call `ovn-nbctl` that fits.
    pub fn nbctl(self, at: &str, line: impl Fn(&str) -> String) -> Vec<Command> {
        let command = |nbctl| [Command::new(at, line(nbctl))];
        self.commands(command(kube_ovn::NBCTL), command("ovn-nbctl"))
    }

    /// Returns the commands that run `ovs-vsctl` for a host of a zone. With Kube-OVN, the tool is only in a pod.
    pub fn vsctl(self, zone: &str, host: &str, words: &str) -> Vec<Command> {
        let line = format!("ovs-vsctl {words}");
        self.commands(
            [kube_ovn::on_node(zone, host, &line)],
            [Command::new(host, &line)],
        )
    }

    /// Returns the commands that run a line beside a zone's `ovn-ic`.
    pub fn beside_ovn_ic(self, at: &str, line: &str) -> Vec<Command> {
        self.commands(
            [kube_ovn::in_controller(at, line)],
            [Command::new(at, line)],
        )
    }

    /// Returns the commands that show the end of the log of a zone's `ovn-ic`. In Kube-OVN it runs as a daemon, so
    /// `kubectl logs` lacks it.
    pub fn ovn_ic_log(self, zone: &str) -> Vec<Command> {
        self.beside_ovn_ic(zone, "tail /var/log/ovn/ovn-ic.log")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_platform_gets_both_remedies() {
        let remedy = |platform: Platform| platform.remedy("A.".into(), "B.".into()).to_string();
        assert_eq!(remedy(Platform::KubeOvn), "A.");
        assert_eq!(remedy(Platform::Incus), "B.");
        assert_eq!(remedy(Platform::Unknown), "With Kube-OVN: A. Otherwise: B.");
        let count = |platform: Platform| platform.ovn_ic_log("az1").len();
        assert_eq!((count(Platform::Ovn), count(Platform::Unknown)), (1, 2));
    }
}
