//! Finds what would bring an old container back, and that a start cannot change. It performs no I/O.
//!
//! A unit starts the old container beside ours. Or it waits in vain for that container, and then stops the one that has
//! its name now.

use std::path::Path;

use anyhow::{Result, bail, ensure};
use ic_settings::directories::host_data::Contents;
use ic_settings::file::Values;
use ovsdb_util::text::shell_word;

use super::files::set_first;
use super::server::{NAME, Port, Server, ports_of_command, served_databases};
use super::{Node, lines, names};
use crate::commands::node_helper::container::words;
use crate::commands::node_helper::migration::options::program_name;
use crate::commands::node_helper::migration::sources::values;
use crate::commands::node_helper::old_units::survey::SurveyItem;

/// The unit that `ovn-ic-db-node` itself enables and disables.
const BOOT_UNIT: &str = "ovn-ic-db-container";
/// The least length of an abbreviated ID, as the engines print it.
const SHORT_ID: usize = 12;

/// A unit or a Quadlet file that can run.
struct Starter<'a> {
    unit: String,
    /// The path of the Quadlet file, or `None` for a unit.
    file: Option<&'a str>,
    text: &'a str,
    /// Its commands that start a container.
    commands: Vec<String>,
}

impl<'a> Starter<'a> {
    fn of(record: &SurveyItem<'a>) -> Option<Starter<'a>> {
        if record.has("quadlet") {
            let (file, text) = record.text.split_once('\n')?;
            return Starter::of_quadlet(file, text);
        }
        // A disabled unit that is still active runs its stop commands as soon as its container ends.
        let can_run = record.has("enabled") || record.has("enabled-runtime") || record.is_active();
        let mut commands = values(record.text, "ExecStart");
        commands.retain(|command| {
            let is_engine = |it: &str| it.contains("docker") || it.contains("podman");
            let rest = words(command).skip_while(|it| !is_engine(program_name(it)));
            let mut verbs = rest.take_while(|it| *it != "exec");
            verbs.any(|it| ["start", "restart", "run", "create", "up"].contains(&it))
        });
        (record.has("unit") && can_run && record.name != BOOT_UNIT).then(|| Starter {
            unit: format!("{}.service", record.name),
            file: None,
            text: record.text,
            commands,
        })
    }

    /// Translates a Quadlet file into the command that Podman generates from it, as far as that matters here.
    fn of_quadlet(file: &'a str, text: &'a str) -> Option<Starter<'a>> {
        let stem = Path::new(file).file_stem()?.to_str()?;
        let last = |key| values(text, key).pop();
        let name = last("ContainerName=").unwrap_or(format!("systemd-{stem}"));
        let mut command = format!("podman run --name={name}");
        for (key, option) in [
            ("Network=", "--network="),
            ("PublishPort=", "-p "),
            ("Volume=", "-v "),
            ("Environment=", ""),
            ("PodmanArgs=", ""),
            ("Image=", ""),
            ("Entrypoint=", ""),
            ("Exec=", ""),
        ] {
            command.extend(values(text, key).iter().map(|it| format!(" {option}{it}")));
        }
        Some(Starter {
            unit: format!(
                "{}.service",
                last("ServiceName=").as_deref().unwrap_or(stem)
            ),
            file: Some(file),
            text,
            commands: vec![command],
        })
    }

    fn has_id_of(&self, server: &Server<'_>) -> bool {
        let id = server.id().get(..SHORT_ID);
        id.is_some_and(|id| values(self.text, "").iter().any(|it| it.contains(id)))
    }

    fn starts(&self, server: &Server<'_>) -> bool {
        let label = |name: &str| server.container.get("/Config/Labels")[name].as_str();
        let project = label("com.docker.compose.project.working_dir");
        let has_name = |command: &String| {
            if words(command).any(|it| it == "run" || it == "create") {
                // Any other word may be the name of an image.
                option(command, &["--name"]).any(|it| it == server.name())
            } else if words(command).any(|it| it == "up") {
                let is_project = |it: &str| Path::new(it).parent() == project.map(Path::new);
                project.is_some()
                    && (words(command).any(is_project)
                        || values(self.text, "WorkingDirectory=").last().map(Path::new)
                            == project.map(Path::new))
            } else {
                words(command).any(|it| it == server.name())
            }
        };
        self.has_id_of(server)
            || label("PODMAN_SYSTEMD_UNIT") == Some(&self.unit)
            || self.commands.iter().any(has_name)
    }

    fn way_out(&self) -> String {
        let unit = shell_word(&self.unit);
        match self.file {
            Some(file) => format!(
                "systemctl stop {unit}; mv {} {} && systemctl daemon-reload",
                shell_word(file),
                shell_word(format!("{file}.disabled"))
            ),
            None => format!("systemctl disable --now {unit}"),
        }
    }
}

/// Returns the values that a command gives an option with one of these names.
fn option<'a>(command: &'a str, names: &'a [&str]) -> impl Iterator<Item = &'a str> {
    let pairs = words(command).zip(words(command).skip(1).chain([""]));
    pairs.filter_map(|(word, next)| {
        let (name, value) = word.split_once('=').unwrap_or((word, next));
        names.contains(&name).then_some(value)
    })
}

impl Node<'_> {
    /// Fails if an old container runs or would return. Returns a warning if a unit is tied to our own container, and
    /// otherwise an empty text.
    pub(super) fn check_starters(&self, records: &[SurveyItem<'_>]) -> Result<String> {
        self.check_policies()?;
        self.check_units(records)?;
        let running = Vec::from_iter(self.rivals().filter(|it| it.is_running()));
        let commands = running.iter().flat_map(|it| {
            // The script of an old container would stop our server too, through the control sockets.
            let is_beside_ours = !it.is_own() && self.contents == Contents::UsedDatabases;
            let end = it.command(if is_beside_ours { "kill" } else { "stop" });
            it.policy_command().into_iter().chain([end])
        });
        ensure!(
            running.is_empty(),
            "the container {} runs another server for this node's databases or ports. Run:{}Then repeat \
             this command. Nothing was stopped",
            names(&running),
            lines(commands)
        );
        let Some(own) = self.present() else {
            return Ok(String::new());
        };
        let starters = records.iter().filter_map(Starter::of);
        let tied = Vec::from_iter(starters.filter(|it| it.has_id_of(own)));
        if tied.is_empty() {
            return Ok(String::new());
        }
        Ok(format!(
            "a unit has the ID of the container {NAME}, and can stop any container that replaces it. Run:{}That stops \
             this server, so repeat this command at once",
            lines(tied.iter().map(Starter::way_out))
        ))
    }

    /// Returns the rivals, and the present container unless it is ours.
    fn old_servers(&self) -> impl Iterator<Item = &Server<'_>> {
        let present = self.present().filter(|it| !it.is_own());
        present.into_iter().chain(self.rivals())
    }

    /// Fails if an old container keeps the only policy with which `podman-restart.service` starts it.
    fn check_policies(&self) -> Result<()> {
        let mut fixed = Vec::from_iter(self.old_servers());
        fixed.retain(|it| it.has_fixed_policy && it.container.restart_policy() == "always");
        if fixed.is_empty() {
            return Ok(());
        }
        let first = if fixed.iter().any(|it| it.name() == NAME) {
            format!("{}. Note", set_first())
        } else {
            "Note".to_owned()
        };
        bail!(
            "Podman before 5.1 cannot remove the restart policy always, so the container {} would return at boot. \
             {first} the options that \"podman inspect\" shows, with which a rollback must create it again, and \
             run:{}That stops any old server in it, so repeat this command at once. Nothing was stopped",
            names(&fixed),
            lines(fixed.iter().map(|it| it.command("rm --force")))
        )
    }

    /// Fails if a unit or a Quadlet file starts an old container.
    pub(super) fn check_units(&self, records: &[SurveyItem<'_>]) -> Result<()> {
        let mut tied = Vec::from_iter(records.iter().filter_map(Starter::of));
        tied.retain(|unit| {
            let is_for_other = || self.containers.iter().any(|it| unit.starts(it));
            self.old_servers().any(|it| unit.starts(it))
                || !is_for_other() && unit.commands.iter().any(|it| self.creates_rival(it))
        });
        if tied.is_empty() {
            return Ok(());
        }
        let units = Vec::from_iter(tied.iter().map(|it| shell_word(&it.unit))).join(" ");
        let first = match self.present() {
            Some(it) if it.is_temporary() => format!("{}, and run", set_first()),
            _ => "Run".to_owned(),
        };
        let effect = if self.present().is_some_and(Server::is_own) {
            "That can also stop this server, so repeat this command at once".to_owned()
        } else if tied.iter().any(|it| it.file.is_some()) {
            "That stops the old server, so repeat this command at once".to_owned()
        } else {
            format!(
                "and repeat this command. Disabling stops the old server, and `systemctl enable --now {units}` brings \
                 it back"
            )
        };
        bail!(
            "{units} would start the old container again, or stop the new one. {first}:{}{effect}. Nothing was stopped",
            lines(tied.iter().map(Starter::way_out))
        )
    }

    /// Returns whether a command creates a container of old servers with our databases or ports. With `--rm`, only the
    /// unit remains of it.
    fn creates_rival(&self, command: &str) -> bool {
        let is_own_image = |it: &str| program_name(it).starts_with("ovn-ic-db:");
        if served_databases(command).is_empty() || words(command).any(is_own_image) {
            return false;
        }
        let mut sources =
            option(command, &["-v", "--volume"]).filter_map(|it| it.split(':').next());
        let ports = if option(command, &["--net", "--network"]).any(|it| it == "host") {
            ports_of_command(command, &Values::new(), None)
        } else {
            let published = option(command, &["-p", "--publish"]);
            let numbers = published.filter_map(|it| it.rsplit(':').nth(1)?.parse().ok());
            numbers.map(|it| Port::new(it, None)).collect()
        };
        sources.any(|it| Path::new(it) == self.directory) || self.has_ports(&ports)
    }
}
