//! The server, `ovn-ic-db-node` and Debian's installer on the model's host. Each asks the real decisions in the order of
//! the real program or script. The previous release is the same code without the record and the directory's note.

use std::path::{Path, PathBuf};

use anyhow::{Result, bail, ensure};
use ic_schemas::IcDatabase;
use ic_settings::RunFlags;
use ic_settings::config::{Config, DOCKER_FILE, PACKAGE_FILE, with_values};
use ic_settings::directories::choice::{Choice, choose};
use ic_settings::directories::host_data::{
    Contents, DISTRIBUTION_DIRECTORY, Decision, Host, Starter,
};
use ic_settings::file::Values;
use ic_settings::record::{CLIENT_NOTES, DIRECTORY, RECORD_FILE, SettingsRecord};
use ovsdb_testkit::Line;

use super::super::options::{Options, name_for};
use super::super::settings::Migration;
use super::super::tests::{TestMachine, server};
use super::super::{derived, refusal};
use super::{ModelHost, OLD_ACCESS, Status};
use crate::commands::node_helper::{Runner, edit, host_data, roll_back};

const DIRECTORY_NOTE: &str = "derived-dbdir";

impl ModelHost {
    pub fn settings_file(&self) -> &'static Path {
        Path::new(match self.runner() {
            Runner::Service => PACKAGE_FILE,
            _ => DOCKER_FILE,
        })
    }

    fn config(&self) -> Config {
        let record = match self.disk.read(Path::new(RECORD_FILE)) {
            _ if self.is_earlier => SettingsRecord::NotApplicable,
            Some(file) => SettingsRecord::Present(file),
            None => SettingsRecord::Absent,
        };
        Config {
            path: self.settings_file().to_owned(),
            file: self.disk.read(self.settings_file()).unwrap_or_default(),
            record,
        }
    }

    pub fn edit(&mut self, change: impl FnOnce(&mut Config)) {
        let mut config = self.config();
        let note = config.file.note(DIRECTORY_NOTE).map(str::to_owned);
        config.change(change);
        match note {
            Some(note) if self.is_earlier => config.file.set_note(DIRECTORY_NOTE, &note),
            None if self.is_earlier => config.file.unset_note(DIRECTORY_NOTE),
            _ => {}
        }
        if let Some(record) = config.record.file() {
            self.disk.write(Path::new(RECORD_FILE), &record.to_bytes());
        }
        self.disk.write(&config.path, &config.file.to_bytes());
    }

    pub fn choice(&self) -> Choice {
        let mut config = self.config();
        if self.is_earlier {
            config.file.unset_note(DIRECTORY_NOTE);
        }
        let list = |directory: &Path| self.disk.list(directory);
        let choice = with_values(&Values::new(), |it| {
            choose(&RunFlags::default(), it, Some(&config), &list)
        });
        choice.expect("a valid directory")
    }

    /// Does what `ovn-ic-db run` does, and checks what it serves, and to whom.
    pub fn run_server(&mut self) -> Result<()> {
        ensure!(
            !(self.is_service && self.is_waiting),
            "the service waits for `ovn-ic-db-node start`"
        );
        self.check_settings_exist()?;
        let values = self.config().values();
        let settings = edit::resolve(&values)?;
        let choice = self.choice();
        choice.check(Starter::Server)?;
        let directory = choice.directory().to_owned();
        assert_eq!(choice.named(), settings.directories.databases);
        let host = Host {
            is_chosen: choice.is_deliberate(),
            is_cluster: false,
            is_served: false,
            files: choice.files,
        };
        if let Decision::Refuse(conflict) = host.decide(Starter::Server) {
            bail!("{conflict}");
        }

        self.expect(
            self.disk.is_current(&directory) != Some(false),
            "it serves outdated databases",
        );
        let is_unasked =
            host.files.contents() == Contents::Nothing && directory == self.old_directory;
        self.expect(
            !is_unasked,
            "it starts empty in the directory of the take-over",
        );
        let has_skipped = self.needs_take_over && self.disk.has_served_databases(&directory);
        self.expect(!has_skipped, "it has skipped the take-over");
        for (name, promised) in self.promised.clone() {
            let value = values.get(&name).cloned().unwrap_or_default();
            let fault = format!("it has {name}={value} instead of {promised}");
            self.expect(
                value == promised || self.chosen.contains(&(name, value)),
                &fault,
            );
        }

        self.needs_take_over = false;
        self.disk.write_databases(&directory);
        self.disk.touch(&[directory.join("ovn_ic_events.jsonl")]);
        self.status = Status::Serving;
        Ok(())
    }

    /// The container's file is on the volume, and neither the server nor the tool goes on without it.
    fn check_settings_exist(&self) -> Result<()> {
        let has_file = self.disk.read(self.settings_file()).is_some();
        ensure!(has_file, "the settings file is missing: `create-settings`");
        Ok(())
    }

    /// Does what the verb `data` does.
    fn next_step(&mut self, starter: Starter) -> Result<&'static str> {
        let choice = self.choice();
        if self.waits_in_place(&choice) {
            self.is_waiting = self.old_directory != Path::new(DISTRIBUTION_DIRECTORY);
            self.edit(|it| it.file.unset(DIRECTORY));
            let was_served =
                self.disk.list(self.old_directory).contents() == Contents::UsedDatabases;
            let had_container = self.disk.read(Path::new(DOCKER_FILE)).is_some();
            return Ok(match starter {
                Starter::Operator => "take-over",
                _ if was_served && had_container => "ask",
                _ => "in-place",
            });
        }
        self.is_waiting = choice.files.contents() == Contents::NewDatabases;
        host_data::step_with(choice, starter, false, false, &mut Vec::new())
    }

    fn waits_in_place(&self, choice: &Choice) -> bool {
        let is_seen_by_server = self.old_directory == Path::new(DISTRIBUTION_DIRECTORY);
        self.disk.is_current(self.old_directory).is_some()
            && choice.takes_over(self.old_directory, is_seen_by_server)
    }

    /// Does what the verb `migrate` does.
    fn take_over(&mut self) -> Result<()> {
        self.edit(Config::restore_derived);
        let (choice, config) = (self.choice(), self.config());
        let is_in_place = self.waits_in_place(&choice);
        let directory = if is_in_place {
            self.old_directory
        } else {
            choice.directory()
        };
        let is_migration = self.disk.has_served_databases(directory);
        if is_migration {
            let mut present = config.values();
            present.retain(|name, value| !derived::is_derived(&config.file, name, value));
            self.derive(&present)?;
            self.knows_settings = true;
        }
        if is_in_place {
            let directory = self.old_directory;
            self.edit(|it| it.derive_directory(directory));
        }
        if !self.is_earlier {
            let (choice, is_service) = (self.choice(), self.is_service);
            self.edit(|it| it.record_take_over(&choice, is_service, is_migration));
            self.knows_record |= is_migration;
        }
        self.is_waiting = false;
        Ok(())
    }

    fn derive(&mut self, present: &Values) -> Result<()> {
        // The old servers admit only clients with a certificate, and only at one address.
        let (address, ca) = OLD_ACCESS[self.old_access];
        let case = format!("pssl:PORT:{address} member:{address} no-kube-ovn");
        let servers = IcDatabase::BOTH.map(|it| server(it, &case));
        let keys = [("key", "/k"), ("cert", "/c"), ("ca-cert", ca)];
        let keys = keys.map(|(name, path)| format!("--ovn-ic-DB-db-ssl-{name}={path}"));
        let words = keys
            .iter()
            .flat_map(|word| IcDatabase::BOTH.map(|it| name_for(it, word)));
        let unknown = self.needs_decision.then(|| "--unknown=yes".to_owned());
        let words = Vec::from_iter(words.chain(unknown)).join(" ");
        let options = Options::parse(&format!("OVN_CTL_OPTS=\"{words}\""));
        let mut migration = Migration::of(&servers, &options, present, &TestMachine);
        ensure!(!migration.is_refused(), refusal::text(&migration));
        // The member's address only makes that of the row a fixed one. The model's node is a standalone server.
        migration
            .values
            .retain(|name, _| !name.contains("_IP") && !name.contains("RAFT"));
        self.edit(|config| {
            for (name, value) in &migration.values {
                config.file.set(name, value);
            }
            derived::record(&mut config.file, &migration, None);
        });
        self.needs_take_over = false;
        self.promised = self.config().values();
        self.promised
            .retain(|name, _| CLIENT_NOTES.iter().any(|it| it.0 == name));
        assert!(
            self.promised.contains_key("ENABLE_SSL"),
            "{:?}",
            self.promised
        );
        Ok(())
    }

    /// Does what the verbs `settings keep` and `settings started` do.
    fn keep(&mut self, has_started: bool) {
        if self.is_earlier {
            return;
        }
        if !has_started
            && self
                .disk
                .is_older(self.settings_file(), Path::new(RECORD_FILE))
        {
            self.edit(Config::catch_up);
        }
        let (choice, old, is_service) = (self.choice(), self.old_directory, self.is_service);
        self.edit(|it| it.keep(&choice, Some(old), is_service, has_started));
        self.knows_record |= has_started && self.knows_settings;
    }

    /// Does what `ovn-ic-db-node start` does with a stopped server.
    pub fn start(&mut self) -> Result<()> {
        self.check_settings_exist()?;
        self.keep(false);
        if self.next_step(Starter::Operator)? == "take-over" {
            self.take_over()?;
        }
        self.run_server()?;
        self.keep(true);
        Ok(())
    }

    /// Does what the package's installer does. If it starts no server, `systemctl` must not skip any check.
    pub fn install(&mut self) -> Result<()> {
        if self.disk.read(self.settings_file()).is_none() {
            self.disk.write(self.settings_file(), b"");
        }
        self.keep(false);
        if self.status != Status::Serving {
            let step = self.next_step(Starter::Installer);
            if !matches!(step, Ok("in-place")) || self.take_over().is_err() {
                let mut copy = self.clone();
                if copy.run_server().is_ok() && copy.fault.is_some() {
                    self.fault = copy
                        .fault
                        .map(|it| format!("systemctl starts it, and {it}"));
                }
                return self.start();
            }
        }
        self.run_server()?;
        self.keep(true);
        Ok(())
    }

    pub fn set_aside(&mut self) {
        let choice = self.choice();
        if choice.is_missing() || choice.files.contents() != Contents::Nothing {
            self.disk.remove(&choice.directory().join("ovn_ic_*"));
            self.disk.touch(&[choice.directory().join("aside-1")]);
        }
    }

    /// Does what `ovn-ic-db-node roll-back` does, and starts the old servers.
    pub fn roll_back(&mut self) -> Result<()> {
        let choice = self.choice();
        choice.check(Starter::Operator)?;
        let mut words = vec![format!("directory={}", choice.directory().display())];
        for file in self.disk.all() {
            let date = file.modified.duration_since(std::time::UNIX_EPOCH)?;
            words.push(format!("{}@{}", file.path.display(), date.as_secs()));
        }
        words.push(format!("OVN_DBDIR={}", self.old_directory.display()));
        words.extend(choice.names_default().then(|| "names-default".to_owned()));
        words.extend(self.config().record.file().map(|_| "record".to_owned()));
        let facts = if self.is_service {
            "installed=package"
        } else {
            "own service=disabled debian"
        };
        for step in roll_back::tests::plan(Line(&format!("{facts} | {}", words.join(" "))))? {
            let (verb, argument) = step.split_once(' ').unwrap_or((&step, ""));
            match verb {
                "warn" => self.disk.accept_all(),
                "copy" => self
                    .disk
                    .copy(Path::new(argument), Path::new(DISTRIBUTION_DIRECTORY)),
                "move" => self.disk.remove(Path::new(argument)),
                "unset-directory" => self.edit(|it| it.unset(DIRECTORY)),
                _ => {}
            }
        }
        let is_outdated = self.disk.is_current(self.old_directory) == Some(false);
        self.expect(!is_outdated, "the old servers get outdated databases");
        self.disk.write_databases(self.old_directory);
        self.status = Status::OldServers;
        Ok(())
    }

    /// Returns each way out that a refusal prints, with the host after it. The operator then tries another start.
    pub fn ways_out(&self, refusal: &str) -> Vec<(String, ModelHost)> {
        let commands = refusal.split('`').skip(1).step_by(2);
        let mut ways = Vec::from_iter(commands.filter(|it| !it.starts_with("ovn-ic-db check")));
        // After a command that copies files, the start belongs to the same way.
        if refusal.contains("cp --backup") {
            ways.retain(|it| *it != "ovn-ic-db-node start");
        }
        // The operator of the model never asks for plaintext.
        ways.retain(|it| !it.contains("=allow"));
        ways.extend(
            (refusal.contains("mount") && self.disk.unmounted.is_some()).then_some("mount"),
        );
        let follow = |way: &str| {
            let mut host = self.clone();
            way.split(" && ").for_each(|it| host.run_command(it));
            host.attempt(ModelHost::start);
            (way.to_owned(), host)
        };
        ways.into_iter().map(follow).collect()
    }

    pub fn run_command(&mut self, command: &str) {
        let words = shlex::split(command).expect(command);
        match Vec::from_iter(words.iter().map(String::as_str))[..] {
            ["mount"] => self.mount(),
            ["create-settings"] => self.edit(|_| {}),
            ["ovn-ic-db-node", "start"] | ["mkdir", ..] => {}
            ["ovn-ic-db-node", "set-aside"] => self.set_aside(),
            ["ovn-ic-db", "restore", "--to", directory, _] => {
                self.disk.restore(Path::new(directory))
            }
            ["ovn-ic-db-node", "set", ref assignments @ ..] => {
                for (name, value) in assignments.iter().filter_map(|it| it.split_once('=')) {
                    self.edit(|config| {
                        derived::confirm(&mut config.file, name);
                        config.set(name, value);
                    });
                    self.chosen.insert((name.to_owned(), value.to_owned()));
                    if name == DIRECTORY {
                        self.disk.accept_all();
                    }
                }
            }
            ["ovn-ic-db-node", "unset", name] => {
                self.edit(|it| it.unset(name));
                self.disk.accept_all();
            }
            ["cp", _, _, ref files @ .., directory] => {
                files
                    .iter()
                    .for_each(|it| self.disk.copy(Path::new(it), Path::new(directory)));
                self.disk.accept_all();
            }
            ["mv", _, ref files @ .., _] => {
                files
                    .iter()
                    .for_each(|it| self.disk.remove(&PathBuf::from(it)));
                self.disk.accept_all();
            }
            _ => panic!("the model does not know the command {command}"),
        }
    }
}
