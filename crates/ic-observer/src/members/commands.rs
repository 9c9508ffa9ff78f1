//! Builds the commands to run on a member, adapted to how it is deployed.

use ic_view::finding::shell_argument;
use ic_view::view::Command;

use super::Members;
use crate::reports::member::Deployment;

impl Members {
    /// Returns an `ovn-ic-db-node` command, or `None` if the host does not use that script. A server that does not
    /// report is assumed to be deployed like this one.
    pub(super) fn script_command(&self, host: &str, arguments: &str) -> Option<Command> {
        let report = self.servers.get(host).and_then(|it| it.report.as_ref());
        let uses_script = report.or(self.own_report())?.uses_node_script;
        uses_script.then(|| Command::new(host, format!("ovn-ic-db-node {arguments}")))
    }

    /// Returns the commands that change a setting on all nodes, or none without `ovn-ic-db-node`.
    pub(super) fn change_commands(&self) -> Vec<Command> {
        let steps = ["set NAME=VALUE", "start --if-changed  # one node at a time"];
        steps
            .iter()
            .filter_map(|it| self.script_command("each node", it))
            .collect()
    }

    /// Returns the commands that start or restart a host's server: `verb` is `start` or `restart`. A server that does
    /// not report is assumed to be deployed like this one.
    pub(super) fn service_commands(&self, host: &str, verb: &str) -> Vec<Command> {
        if let Some(command) = self.script_command(host, "start") {
            return vec![command];
        }
        let report = self.servers.get(host).and_then(|it| it.report.as_ref());
        let reports = report.into_iter().chain(self.own_report());
        let mut deployments = reports.map(|report| report.deployment);
        let service = || Command::new(host, format!("systemctl {verb} ovn-ic-db"));
        let container = || Command::new(host, format!("docker {verb} ovn-ic-db"));
        match deployments.find(|deployment| *deployment != Deployment::Unknown) {
            Some(Deployment::Service) => vec![service()],
            Some(Deployment::Container) => vec![container()],
            Some(Deployment::Pod) => {
                let selector = shell_argument(&format!("status.podIP={host}"));
                let line = format!("kubectl get pods -A --field-selector {selector}");
                vec![Command::new("", format!("{line}  # {verb} its pod"))]
            }
            Some(Deployment::Unknown) | None => vec![service(), container()],
        }
    }
}

/// Returns a command that ends with a path on a member. Falls back to `usual` if the member reports no path.
pub fn with_path(host: &str, line: &str, path: &str, usual: &str) -> Command {
    let path = if path.is_empty() { usual } else { path };
    Command::new(host, format!("{line} {}", shell_argument(path)))
}
