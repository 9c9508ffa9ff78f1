//! What can happen to the model's host.

use std::path::Path;

use anyhow::Result;
use ic_settings::directories::host_data::{DEFAULT_DIRECTORY, DISTRIBUTION_DIRECTORY};

use super::super::settings::LISTEN;
use super::{ModelHost, OLD_ACCESS, OWN_ADDRESS, Status};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Event {
    /// The package or the container replaces the old servers.
    Migrate {
        is_service: bool,
        is_earlier: bool,
    },
    Upgrade,
    Downgrade,
    /// The old servers return, and are then given another address and CA.
    RollBack,
    /// A template replaces the settings file, and the server is restarted.
    Overwrite {
        has_address: bool,
    },
    PurgeAndInstall,
    /// The root disk is replaced. The old service's directory is a volume, and the default one may be another.
    Rebuild {
        keeps_default: bool,
    },
    /// The host boots without the volume of the default directory, or without that of its databases.
    LoseMount {
        is_default: bool,
    },
    /// It boots with all volumes again.
    MountAgain,
    SetAside,
    /// The directory's contents are lost, and `restore --to` writes a backup there.
    Restore,
    /// The package replaces the container, or the container the package.
    ChangeRunner,
    Reboot,
    /// The manual's playbook runs `ovn-ic-db-node start`.
    Start,
    /// The operator narrows the addresses with `ovn-ic-db-node set`.
    Restrict,
}

pub const EVENTS: [Event; 21] = [
    Event::Migrate {
        is_service: true,
        is_earlier: false,
    },
    Event::Migrate {
        is_service: false,
        is_earlier: false,
    },
    Event::Migrate {
        is_service: true,
        is_earlier: true,
    },
    Event::Migrate {
        is_service: false,
        is_earlier: true,
    },
    Event::Upgrade,
    Event::Downgrade,
    Event::RollBack,
    Event::Overwrite { has_address: false },
    Event::Overwrite { has_address: true },
    Event::PurgeAndInstall,
    Event::Rebuild {
        keeps_default: false,
    },
    Event::Rebuild {
        keeps_default: true,
    },
    Event::LoseMount { is_default: false },
    Event::LoseMount { is_default: true },
    Event::MountAgain,
    Event::SetAside,
    Event::Restore,
    Event::ChangeRunner,
    Event::Reboot,
    Event::Start,
    Event::Restrict,
];

impl ModelHost {
    /// Returns the host after an event, or `None` if that cannot happen now.
    pub fn after(&self, event: Event) -> Option<ModelHost> {
        let is_migrated = self.status != Status::OldServers;
        // A container cannot serve another directory of the old service.
        let may_have_container = self.old_directory == Path::new(DISTRIBUTION_DIRECTORY);
        let is_possible = match event {
            Event::Migrate { is_service, .. } => !is_migrated && (is_service || may_have_container),
            _ if !is_migrated => false,
            Event::Upgrade => self.is_earlier,
            Event::Downgrade => !self.is_earlier,
            Event::PurgeAndInstall => self.is_service,
            Event::ChangeRunner => may_have_container,
            Event::LoseMount { is_default: false } => {
                self.disk.unmounted.is_none() && self.choice().directory() == self.old_directory
            }
            Event::LoseMount { .. } | Event::Rebuild { .. } => self.disk.unmounted.is_none(),
            Event::Restrict => !self.is_earlier && self.status == Status::Serving,
            Event::MountAgain => self.disk.unmounted.is_some(),
            _ => true,
        };
        let mut host = is_possible.then(|| self.clone())?;
        host.attempt(|it| it.play(event));
        // The operator makes the decision for which a take-over asks.
        if let Status::Refused(refusal) = host.status.clone()
            && let Some(command) = refusal
                .split('`')
                .find(|it| it.contains(LISTEN) && !it.contains("=allow"))
        {
            host.run_command(command);
            host.attempt(ModelHost::start);
        }
        Some(host)
    }

    pub fn attempt(&mut self, action: impl FnOnce(&mut ModelHost) -> Result<()>) {
        if let Err(refusal) = action(self) {
            self.status = Status::Refused(refusal.to_string());
        }
    }

    pub fn lose(&mut self, settings: bool, record: bool) {
        self.knows_settings &= !settings;
        self.knows_record &= !record;
        self.has_forgotten |= !self.knows_settings && !self.knows_record;
    }

    pub fn mount(&mut self) {
        if self.disk.unmounted == Some(Path::new(DEFAULT_DIRECTORY)) {
            // The volume's record counts as lost if other settings were derived or chosen in the meantime.
            self.knows_record = self.promised_by_volume.take().as_ref() == Some(&self.promised);
            self.lose(!self.is_service, false);
        }
        self.disk.mount();
    }

    /// Installs the package, or creates the container.
    fn set_up(&mut self) -> Result<()> {
        self.status = Status::Refused(String::new());
        if self.is_service {
            return self.install();
        }
        self.edit(|_| {});
        self.start()
    }

    fn play(&mut self, event: Event) -> Result<()> {
        let default = Path::new(DEFAULT_DIRECTORY);
        match event {
            Event::Migrate {
                is_service,
                is_earlier,
            } => {
                self.is_service = is_service;
                self.is_earlier = is_earlier;
                self.set_up()
            }
            Event::Upgrade => {
                self.is_earlier = false;
                // The previous release has noted nowhere that its databases are on the volume that is missing now.
                let has_name = self.choice().named().is_some();
                self.has_forgotten |= self.disk.unmounted == Some(default) && !has_name;
                if self.is_service {
                    self.install()
                } else {
                    self.start()
                }
            }
            Event::Downgrade => {
                self.is_earlier = true;
                self.run_server()
            }
            Event::RollBack => {
                // If only the record names the directory, the previous release leaves our files and the record there.
                // They cannot be told from those of a node that was never rolled back, so the recorded values apply.
                let is_complete = !self.is_earlier || self.status == Status::Serving;
                self.roll_back()?;
                self.old_access = (self.old_access + 1) % OLD_ACCESS.len();
                self.needs_take_over = is_complete;
                self.promised.clear();
                self.knows_record = false;
                Ok(())
            }
            Event::Overwrite { has_address } => {
                let line = has_address.then(|| format!("{LISTEN}={OWN_ADDRESS}\n"));
                self.disk
                    .write(self.settings_file(), line.unwrap_or_default().as_bytes());
                self.chosen
                    .extend(has_address.then(|| (LISTEN.to_owned(), OWN_ADDRESS.to_owned())));
                self.lose(true, false);
                self.run_server()
            }
            Event::PurgeAndInstall => {
                self.disk.remove(self.settings_file());
                self.is_waiting = false;
                self.lose(true, false);
                self.set_up()
            }
            Event::Rebuild { keeps_default } => {
                let volumes = [self.old_directory, default];
                self.disk
                    .keep_only(&volumes[..1 + usize::from(keeps_default)]);
                self.is_waiting = false;
                self.lose(self.is_service || !keeps_default, !keeps_default);
                self.set_up()
            }
            Event::LoseMount { is_default } => {
                self.disk.unmount(if is_default {
                    default
                } else {
                    self.old_directory
                });
                self.promised_by_volume =
                    (is_default && self.knows_record).then(|| self.promised.clone());
                self.lose(is_default && !self.is_service, is_default);
                self.run_server()
            }
            Event::MountAgain => {
                self.mount();
                self.run_server()
            }
            Event::SetAside => {
                self.set_aside();
                self.start()
            }
            Event::Restore => {
                let directory = self.choice().directory().to_owned();
                self.disk.remove(&directory.join("ovn_ic_*"));
                self.disk.remove(&directory.join("aside-*"));
                self.disk.restore(&directory);
                self.start()
            }
            Event::ChangeRunner => {
                self.is_service = !self.is_service;
                self.lose(true, false);
                self.set_up()
            }
            Event::Reboot => self.run_server(),
            Event::Start => self.start(),
            Event::Restrict => {
                self.run_command(&format!("ovn-ic-db-node set {LISTEN}={OWN_ADDRESS}"));
                self.promised
                    .insert(LISTEN.to_owned(), OWN_ADDRESS.to_owned());
                self.start()
            }
        }
    }
}
