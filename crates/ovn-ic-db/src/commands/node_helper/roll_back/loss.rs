//! The refusals of a rollback that would lose data, with the ways out. It performs no I/O.

use ic_settings::directories::host_data::DISTRIBUTION_DIRECTORY;
use ovsdb_util::text::shell_word;

use super::node::{Loss, Misfits};
use super::plan::Step;

/// Maximum number of switches that get a command. Further ones get theirs once these have been added.
const MAX_COMMANDS: usize = 20;
/// Maximum number of rows that a refusal names. It counts the others.
const MAX_ROWS: usize = 20;
/// Where the manual steps put the files of our server.
const MOVED_DIRECTORY: &str = "/var/backups/ovn-rolled-back";

impl Loss {
    /// Returns the refusal of a rollback that would have taken these steps.
    pub fn refusal(&self, steps: &[Step], engine: &str) -> String {
        let names = Vec::from_iter(self.switches.iter().take(MAX_COMMANDS).map(shell_word));
        let cause = match &names[..] {
            [] => "zones are held back, as they have seen other data".to_owned(),
            [name] => format!("the northbound database lacks the transit switch {name}"),
            _ => format!(
                "the northbound database lacks the transit switches {}",
                names.join(", ")
            ),
        };
        let additions = match &names[..] {
            [] => "  `ovn-ic-nbctl --may-exist ts-add NAME`".to_owned(),
            _ => lines(
                names
                    .iter()
                    .map(|it| format!("ovn-ic-nbctl --may-exist ts-add {it}")),
            ),
        };
        let mut text = format!(
            "{cause}, and ovsdb-server has no hold: the zones would delete each missing switch with its ports. \
             Nothing was changed.\n"
        );
        if !self.is_served {
            text += "No server of ovn-ic-db serves the database, so first run `ovn-ic-db-node start`.\n";
        }
        text += &format!(
            "Add each missing switch; `ovn-ic-db doctor` has the commands for routers and for Kube-OVN's subnets:\n\
             {additions}\n\
             Or restore a backup that has them:\n  `ovn-ic-db restore BACKUP-DIRECTORY`\n\
             If zones stay held although no switch that they need is missing, run:\n  `ovn-ic-db zone release`\n\
             Then repeat this command"
        );
        if !self.is_served {
            text += &format!(
                ".\nIf no server can run, stop ovn-ic in every zone, and go back by hand:\n{}\n\
                 Add the switches to the old server, and only then start ovn-ic again",
                lines(steps.iter().filter_map(|it| it.by_hand(engine)))
            );
        }
        text
    }
}

impl Misfits {
    /// Returns the refusal of a rollback that would have taken these steps.
    pub fn refusal(&self, steps: &[Step], engine: &str) -> String {
        let mut rows = Vec::from_iter(self.rows.iter().take(MAX_ROWS).cloned());
        if self.rows.len() > MAX_ROWS {
            rows.push(format!("and {} more", self.rows.len() - MAX_ROWS));
        }
        format!(
            "the old server would replace {} by an empty database, as these rows do not fit the schema of {}:\n- {}\n\
             Nothing was changed. Make the zones stop writing such rows, delete any that remain with \
             \"ovn-ic-{}ctl destroy TABLE UUID\", and repeat this command.\n\
             Only if the old server has been upgraded since, and its schema allows these rows, go back by hand:\n{}",
            self.database.database(),
            shell_word(&self.copy),
            rows.join("\n- "),
            self.database.short(),
            lines(steps.iter().filter_map(|it| it.by_hand(engine)))
        )
    }
}

fn lines(commands: impl Iterator<Item = String>) -> String {
    Vec::from_iter(commands.map(|it| format!("  `{it}`"))).join("\n")
}

impl Step {
    /// Returns the command that an operator types for this step, or `None` if no server depends on it.
    fn by_hand(&self, engine: &str) -> Option<String> {
        Some(match self {
            Step::Stop => "ovn-ic-db-node stop".to_owned(),
            Step::Repair(path) => format!("ovn-ic-db repair {}", shell_word(path)),
            Step::RemoveContainer => format!("{engine} rm --force ovn-ic-db"),
            Step::RenameContainer => format!("{engine} rename ovn-ic-db-old ovn-ic-db"),
            Step::SetPolicy(policy) if policy != "no" => {
                format!("{engine} update --restart={policy} ovn-ic-db-old")
            }
            Step::StartContainer => format!("{engine} start ovn-ic-db"),
            Step::Resume(it) => format!("{} start {}", it.engine, it.id),
            Step::Copy(path) => format!(
                "mkdir -p {DISTRIBUTION_DIRECTORY} && cp --backup=numbered -p {} {DISTRIBUTION_DIRECTORY}/",
                shell_word(path)
            ),
            Step::UnsetDirectory => "ovn-ic-db-node unset --if-exists OVN_DBDIR".to_owned(),
            Step::Move(pattern) => format!(
                "mkdir -p {MOVED_DIRECTORY} && find {}/ -maxdepth 1 -name {} -exec mv --backup=numbered -t \
                 {MOVED_DIRECTORY} {{}} +",
                shell_word(pattern.parent()?),
                shell_word(pattern.file_name()?)
            ),
            Step::EnableService => "systemctl enable ovn-ic-db".to_owned(),
            Step::StartService => "systemctl restart ovn-ic-db".to_owned(),
            // An indented line is a command that is left to the operator in any case.
            Step::Say(text) => text.strip_prefix("  ")?.to_owned(),
            _ => return None,
        })
    }
}
