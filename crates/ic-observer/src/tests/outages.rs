//! Tests how an outage of many zones ranks against an older finding about one zone.

use super::script;

/// Returns a line of a script for each of these zones. `N` stands for the zone's number.
fn each(zones: std::ops::RangeInclusive<u8>, line: &str) -> String {
    let lines = zones.map(|number| line.replace('N', &number.to_string()) + "\n");
    lines.collect()
}

/// Returns the verdict and the findings' keys after 30 zones have joined from `host`, and `failures` have happened.
fn after(host: &str, failures: &str) -> (String, Vec<String>) {
    let joining = format!("12:00:00 azN connects from {host}\n12:00:00 azN registers azN N");
    let joining = each(1..=30, &joining);
    let (out, findings) = script::run(&format!(
        "12:00:00 switch ts\n{joining}{failures}12:02:00 show\n"
    ));
    let (_, shown) = out.split_once("12:02:00 show\n").expect("a view");
    let verdict = shown.lines().next().expect("a verdict").trim().to_owned();
    (verdict, findings.into_iter().map(|it| it.key).collect())
}

const OWN_HOST: &str = "192.168.N.10";
const ONE_GONE: &str = "12:00:10 az1 disconnects\n";

#[test]
fn one_finding_about_29_zones_precedes_a_disconnected_zone() {
    let failures = each(2..=30, "12:01:00 azN removes azN gateway wN");
    let (verdict, keys) = after(OWN_HOST, &(ONE_GONE.to_owned() + &failures));
    assert_eq!(verdict, "30 of 30 zones have problems: 29 lack a gateway.");
    assert_eq!(keys, ["no-gateway-several", "gone-az1"]);
}

#[test]
fn deleted_switch_precedes_a_disconnected_zone() {
    let deletion = "12:01:00 192.168.99.9 deletes switch ts at 192.168.65.3\n";
    let ports = "12:01:00 azN removes azN port ts 169.254.100.N at wN";
    let failures = [ONE_GONE, deletion, &each(2..=30, ports)].concat();
    let (verdict, keys) = after(OWN_HOST, &failures);
    assert_eq!(
        verdict,
        "30 of 30 zones have problems: 29 have lost a transit switch."
    );
    assert_eq!(keys[0], "deleted-ts");
}

#[test]
fn findings_of_one_kind_count_together() {
    let gone = each(2..=30, "12:01:00 azN disconnects");
    let (verdict, _) = after(OWN_HOST, &gone);
    assert_eq!(verdict, "29 of 30 zones are not connected.");

    let older = "12:00:10 az1 removes az1 gateway w1\n".to_owned();
    let (verdict, keys) = after(OWN_HOST, &(older + &gone));
    assert_eq!(
        verdict,
        "30 of 30 zones have problems: 29 are not connected."
    );
    assert_eq!((keys.len(), keys[29].as_str()), (30, "no-gateway-az1"));
}

#[test]
fn zones_that_only_may_be_disconnected_do_not_count() {
    // After the restart, sessions from one address cannot be told apart, and one of them is missing.
    let restart = "12:00:20 server 192.168.65.3 restarts\n";
    let back = each(2..=30, "12:00:21 azN connects from 192.168.70.1");
    let (verdict, _) = after("192.168.70.1", &[restart, &back].concat());
    assert_eq!(
        verdict,
        "30 of 30 zones have problems. 1 of 30 zones, which connect from 192.168.70.1, is not connected."
    );

    let gateways = each(2..=3, "12:01:00 azN removes azN gateway wN");
    let (_, keys) = after("192.168.70.1", &[restart, &back, &gateways].concat());
    assert_eq!(keys, ["no-gateway-az2", "no-gateway-az3", "missing-az1"]);
}
