//! Decides whether the switches with the key that protects them are in fact protected, and says so in the view.

use ic_view::protection::sentences;
use ic_view::text::text;
use ic_view::view::View;

use crate::findings::disconnected_zones::listed;
use crate::reports::member::MemberReport;

/// Corrects the protection that the rows ask for by what the servers run, and adds it to the checks of `doctor`.
pub fn add_to<'a>(view: &mut View, reports: impl Iterator<Item = &'a MemberReport>) {
    if view.is_removed() {
        view.switches.iter_mut().for_each(|it| it.protected = None);
        return;
    }
    // A server that is starting does not name its program yet.
    let (ours, ignoring): (Vec<_>, Vec<_>) = reports
        .filter(|it| !it.program.is_empty())
        .partition(|it| it.program.starts_with("ovn-ic-db "));
    // Any member can become the leader, so one that ignores the key is enough. A report without ports is a
    // placeholder, so its server may be in the mode `ovsdb-server`, which ignores the key too.
    let is_enforced = if ignoring.is_empty() {
        ours.iter().all(|it| !it.ports.is_empty()).then_some(true)
    } else {
        Some(false)
    };
    let has_key = view.switches.iter().any(|it| it.protected == Some(true));
    for switch in &mut view.switches {
        if switch.protected == Some(true) {
            switch.protected = is_enforced;
        }
    }
    view.checks.extend(sentences(&view.switches));
    if has_key && !ignoring.is_empty() {
        let hosts: Vec<String> = ignoring.iter().map(|it| it.host.clone()).collect();
        view.notes.push(text!(
            "The key {:code} protects a switch only if all servers run ovn-ic-db. It is ignored at {}.",
            ic_guard::judge::protection::KEY,
            listed(&hosts, |it| text!("{:address}", it), "and")
        ));
    }
}

#[cfg(test)]
mod tests {
    use ic_view::view::Switch;

    use super::*;

    #[test]
    fn key_protects_only_if_all_servers_enforce_it() {
        for (program, has_ports, expected) in [
            ("ovn-ic-db 0.10.0 (0123456789ab)", true, Some(true)),
            ("", false, Some(true)),
            ("ovn-ic-db 0.10.0", false, None),
            ("ovsdb-server", false, Some(false)),
        ] {
            let reports = [("ovn-ic-db 1.0.0", true), (program, has_ports)];
            let reports = reports.map(|(program, has_ports)| MemberReport {
                program: program.to_owned(),
                ports: Vec::from_iter(has_ports.then_some(6645)),
                ..MemberReport::default()
            });
            let switches = [true, false].map(|has_key| Switch {
                kind: "switch".to_owned(),
                protected: Some(has_key),
                ..Switch::default()
            });
            let mut view = View {
                switches: switches.into(),
                ..View::default()
            };
            add_to(&mut view, reports.iter());
            let found = Vec::from_iter(view.switches.iter().map(|it| it.protected));
            assert_eq!(found, [expected, Some(false)], "{program}");
            assert_eq!(view.notes.len(), usize::from(expected == Some(false)));
            assert_eq!(view.checks.len(), 1 + usize::from(expected == Some(true)));
        }
    }
}
