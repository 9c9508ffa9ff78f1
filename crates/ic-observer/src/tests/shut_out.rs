//! Checks the advice for a missing zone, given what the server reports about the clients that it keeps out.

use serde_json::{Value, json};

use super::script;

const REMOVAL: &str = "zone remove";
const ADDITION: &str = "get-connection)";

/// Returns the remedy and the commands for a zone that has left `host`. `last` is a further line of the script.
fn advice(host: &str, shut_out: &Value, last: &str) -> String {
    advice_for(host, &json!({"port": 6646, "shut_out": shut_out}), last)
}

fn advice_for(host: &str, tls: &Value, last: &str) -> String {
    let (_, findings) = script::run(&format!(
        "servers 10.0.0.1\n\
         12:00:00 switch ts\n\
         12:00:00 az1 connects from {host}\n\
         12:00:00 az1 registers az1 1\n\
         12:01:00 az1 disconnects\n\
         12:01:00 server 10.0.0.1 reports TLS {tls}\n\
         {last}\n\
         12:02:00 show"
    ));
    let gone = findings.iter().find(|it| it.key == "gone-az1");
    let gone = gone.expect("a finding");
    let lines = Vec::from_iter(gone.commands.iter().map(|it| it.line.as_str()));
    format!("{} {}", gone.remedy, lines.join("\n"))
}

fn rejected(host: &str, age: u64) -> Value {
    let target = "ptcp:6646:10.0.0.9";
    json!({"clients": [{"host": host, "cause": "address", "target": target, "age": age}]})
}

#[test]
fn removal_is_offered_unless_the_server_keeps_the_zone_out() {
    let loopback = json!({"only_loopback": {"targets": ["ptcp:6646:10.0.0.1"]}});
    let unheard = json!({"unheard_targets": ["ptcp:6646:10.0.0.9"]});
    for (host, report, expected) in [
        ("10.1.0.1", rejected("10.1.0.1", 0), vec![ADDITION]),
        ("10.1.0.1", rejected("10.1.0.1", 3600), vec![REMOVAL]),
        ("10.1.0.1", rejected("10.9.0.1", 0), vec![REMOVAL]),
        ("10.1.0.1", loopback.clone(), vec![ADDITION]),
        ("127.0.0.1", loopback, vec![REMOVAL]),
        ("10.1.0.1", unheard, vec![ADDITION, REMOVAL]),
    ] {
        let advice = advice(host, &report, "");
        let mut found = vec![ADDITION, REMOVAL];
        found.retain(|it| advice.contains(it));
        assert_eq!(found, expected, "{host} {report}: {advice}");
    }
}

#[test]
fn host_that_fails_for_another_reason_by_now_gets_no_row() {
    let failure = "12:01:59 10.1.0.1 fails at 10.0.0.1 with expired";
    let advice = advice("10.1.0.1", &rejected("10.1.0.1", 40), failure);
    assert!(!advice.contains(ADDITION), "{advice}");
}

#[test]
fn tls_row_with_a_socket_of_its_own_is_replaced() {
    let report = json!({"targets": ["pssl:6646"], "plain_targets": ["ptcp:6646"],
        "clients": [{"host": "10.1.0.1", "cause": "plaintext"}]});
    let advice = advice("10.1.0.1", &report, "");
    let words = ["pssl:6646", "set-connection", "ptcp:6646"];
    assert!(words.iter().all(|it| advice.contains(it)), "{advice}");
}

#[test]
fn tls_row_that_other_zones_use_is_not_replaced() {
    let tls = json!({"port": 6646, "tls_hosts": ["10.2.0.1"], "row_listeners": {"serves_other_hosts": true},
        "shut_out": {"targets": ["pssl:6646"], "plain_targets": ["ptcp:6646"],
        "clients": [{"host": "10.1.0.1", "cause": "plaintext"}]}});
    let advice = advice_for("10.1.0.1", &tls, "");
    assert!(advice.contains("OVN_IC_DB_PLAINTEXT=allow"), "{advice}");
    assert!(
        !advice.contains("set-connection") && !advice.contains(REMOVAL),
        "{advice}"
    );
}
