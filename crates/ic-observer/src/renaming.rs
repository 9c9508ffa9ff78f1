//! The commands that rename one of two clusters with the same name. Any program that runs during the rename would treat
//! the rows under the old name as its own, although they belong to the other cluster.

use std::collections::BTreeSet;

use ic_view::finding::{column_argument, tool_argument};
use ic_view::kube_ovn;
use ic_view::view::{Command, Zone};

/// Returns the commands that rename the cluster at `at`, which currently uses `zone`'s name. `new` is the new name, if
/// known.
pub fn rename_commands(zone: &Zone, at: &str, new: Option<&str>) -> Vec<Command> {
    let name = &zone.name;
    let mut changes = Vec::new();
    // The ports are named after the zone, and a controller that starts with a new name leaves the old ones behind.
    let writers = zone.writers.iter().flat_map(|writer| &writer.ports);
    let ports = writers.chain(&zone.ports);
    for switch in ports.map(|port| &port.switch).collect::<BTreeSet<_>>() {
        let on_switch = tool_argument(&format!("{switch}-{name}"));
        let on_router = tool_argument(&format!("{name}-{switch}"));
        for words in [
            format!("lsp-del {on_switch}"),
            format!("lrp-del {on_router}"),
        ] {
            changes.push(Command::new(at, format!("{} {words}", kube_ovn::NBCTL)));
        }
    }
    let value = new
        .map(|new| format!(": {}", kube_ovn::quoted(new)))
        .unwrap_or_default();
    changes.push(kube_ovn::edit(at, format_args!("az-name{value}")));
    let mut restart = kube_ovn::restart(at);
    restart.line += "  # at once, if it ran during the edit";
    let kube_ovn = kube_ovn::while_stopped(at, changes);
    let other = [
        "systemctl stop ovn-ic",
        &format!(
            "ovn-nbctl set NB_Global . {}",
            column_argument("name", new.unwrap_or("NEW-NAME"))
        ),
        "systemctl start ovn-ic",
    ];
    zone.platform.commands(
        kube_ovn.into_iter().chain([restart]),
        other.map(|line| Command::new(at, line)),
    )
}

#[cfg(test)]
mod tests {
    use ic_view::view::{Platform, Port};

    use super::*;

    #[test]
    fn name_is_changed_while_nothing_runs() {
        let lines = |platform| {
            let zone = Zone {
                name: "az2".to_owned(),
                platform,
                ports: vec![Port {
                    switch: "ts".to_owned(),
                    ..Port::default()
                }],
                ..Zone::default()
            };
            let lines = rename_commands(&zone, "az2", None)
                .into_iter()
                .map(|command| command.line);
            lines.collect::<Vec<_>>().join("\n")
        };
        let kube_ovn = [
            "=0",
            "=delete",
            "lsp-del ts-az2",
            "lrp-del az2-ts",
            "az-name",
            "=1",
        ];
        for (platform, steps) in [
            (Platform::KubeOvn, &kube_ovn[..]),
            (Platform::Incus, &["stop", "name=", "start"]),
        ] {
            let lines = lines(platform);
            let places = steps.iter().map(|step| lines.find(step).expect(step));
            assert!(places.is_sorted(), "{lines}");
            assert_eq!(lines.contains("kubectl"), platform == Platform::KubeOvn);
        }
    }
}
