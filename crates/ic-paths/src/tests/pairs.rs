//! Compares findings, verdict and traces with a model that looks at each pair of zones.

use ic_view::view::Severity;
use ipnet::IpNet;
use proptest::collection::vec;
use proptest::prelude::*;

use super::analysis;
use crate::reach::Reach;

/// A zone with one subnet, and one port on the switch `ts`.
#[derive(Debug, Clone)]
struct Zone {
    subnet: usize,
    address: IpNet,
    is_bound: bool,
    tunnel: &'static str,
    has_ipv6_tunnel: bool,
}

/// Most zones are healthy, so that single mistakes are not hidden by others.
fn zone(number: usize) -> impl Strategy<Value = Zone> {
    fn mostly<T: Clone + std::fmt::Debug + 'static>(
        usual: T,
        others: Vec<T>,
    ) -> impl Strategy<Value = T> {
        prop_oneof![9 => Just(usual), 1 => prop::sample::select(others)]
    }
    let address = (
        mostly(100, vec![101, 200]),
        mostly(number + 1, vec![1, 130]),
        mostly(24, vec![16, 23, 25, 29]),
    );
    let tunnel = (mostly("geneve", vec!["vxlan"]), mostly(false, vec![true]));
    (
        mostly(number, vec![0, 1]),
        address,
        mostly(true, vec![false]),
        tunnel,
    )
        .prop_map(
            |(subnet, (network, host, length), is_bound, (tunnel, has_ipv6_tunnel))| Zone {
                subnet,
                address: format!("169.254.{network}.{host}/{length}")
                    .parse()
                    .expect("an address"),
                is_bound,
                tunnel,
                has_ipv6_tunnel,
            },
        )
}

fn rows(zones: &[Zone]) -> String {
    let rows = zones.iter().enumerate().map(|(i, zone)| {
        let Zone { subnet, address, tunnel, .. } = zone;
        let host = if zone.has_ipv6_tunnel { "fd00::" } else { "192.0.2." };
        let gateway = if zone.is_bound { format!("gw{i}") } else { String::new() };
        format!(
            "zone az{i}\ngateway az{i} gw{i} {host}1{i} {tunnel}\nport az{i} ts {address} {gateway}\nroute az{i} ts 10.{subnet}.0.1/16 {}\n",
            address.addr()
        )
    });
    format!(
        "switch ts 169.254.100.0/24\ndatapath ts 1\n{}",
        rows.collect::<String>()
    )
}

/// Returns whether packets of one zone reach the subnet of another one.
fn reaches(zones: &[Zone], from: usize, to: usize) -> bool {
    let (a, b) = (&zones[from], &zones[to]);
    let is_only =
        |is_same: &dyn Fn(&Zone) -> bool| zones.iter().filter(|zone| is_same(zone)).count() == 1;
    is_only(&|zone| zone.subnet == b.subnet)
        && is_only(&|zone| zone.address.addr() == b.address.addr())
        && a.address.contains(&b.address.addr())
        && a.is_bound
        && b.is_bound
        && (a.tunnel, a.has_ipv6_tunnel) == (b.tunnel, b.has_ipv6_tunnel)
}

proptest! {
    #[test]
    fn classes_agree_with_pairs(zones in vec(Just(()), 2..6).prop_flat_map(|all| (0..all.len()).map(zone).collect::<Vec<_>>())) {
        let mut analysis = analysis(&rows(&zones));
        let issues = analysis.issues();
        let critical = issues.iter().filter(|issue| issue.severity == Severity::Critical);
        let named: Vec<&str> = critical.flat_map(|issue| &issue.subjects).filter_map(|it| it.zone()).collect();
        let mut is_whole = true;
        for a in 0..zones.len() {
            for b in (0..zones.len()).filter(|b| *b != a) {
                let has_path = reaches(&zones, a, b) && reaches(&zones, b, a);
                let (a, b) = (format!("az{a}"), format!("az{b}"));
                let trace = analysis.trace(0, &a, &b).expect("a trace");
                prop_assert_eq!(trace.has_path, has_path, "{}", trace.text);
                prop_assert!(has_path || named.contains(&&*a) || named.contains(&&*b), "{}", trace.text);
                prop_assert!(has_path || trace.finding.is_some(), "{}", trace.text);
                is_whole &= has_path;
            }
        }
        prop_assert_eq!(issues.is_empty(), is_whole, "{:?}", issues);
        prop_assert_eq!(analysis.reach() == Reach::All, is_whole);
    }
}
