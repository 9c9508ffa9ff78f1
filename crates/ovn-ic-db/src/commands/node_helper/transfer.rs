//! The sending and the receiving side of `copy-to`. The receiver validates all input before it changes anything.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context, Result, anyhow, bail, ensure};
use ic_observer::reports::clients::Side;
use ic_observer::reports::row_listeners::RowListeners;
use ic_settings::config::{Config, database_directory, has_databases};
use ic_settings::directories::choice::Origin;
use ic_settings::directories::host_data::{Contents, HostFiles};
use ic_settings::file::{Values, store};
use ic_settings::record::{DIRECTORY, OWN_DIRECTORY};
use ic_settings::variables;
use ovsdb_daemon::program;
use ovsdb_file::parent_dir;
use ovsdb_net::address::Host;
use ovsdb_net::{interfaces, names};
use serde::{Deserialize, Serialize};

use super::edit::{is_name, resolve};
use super::keys::Keys;
use super::start::{IMAGE, IMAGE_ID};
use super::{OTHER_VERSION, ThisHost, create_dated_directory, localize, missing_rows, warn};
use crate::commands::config::{changes, running};
use crate::preflight::files::ExistingFile;
use crate::preflight::{self, Objections};

/// What a node sends. It is one JSON text, so a part of it is never taken for the whole.
#[derive(Serialize, Deserialize)]
struct Message {
    settings: Values,
    /// The notes about the image, so that a new node runs the same version.
    notes: Values,
    /// The IDs of the sender's clusters. Empty if it has none yet.
    clusters: BTreeSet<String>,
    keys: Keys,
    /// The rows `Connection` of each database, if the sender listens only where they say.
    #[serde(default)]
    rows: Vec<(Side, RowListeners)>,
}

impl Message {
    fn of(config: &Config) -> Message {
        let note = |key: &&str| Some((key.to_string(), config.file.note(key)?.to_owned()));
        Message {
            settings: effective(config.values()),
            notes: [IMAGE, IMAGE_ID].iter().filter_map(note).collect(),
            clusters: BTreeSet::new(),
            keys: Keys::default(),
            rows: Vec::new(),
        }
    }
}

/// Drops the variables of other programs, which may be secrets.
fn effective(mut values: Values) -> Values {
    values.retain(|name, _| variables::has_effect(name));
    values
}

fn cluster_ids(files: &[ExistingFile]) -> BTreeSet<String> {
    let ids = files
        .iter()
        .filter_map(|it| it.member()?.header.identity.cluster_id);
    ids.map(|it| it.to_string()).collect()
}

/// A standby host can also listen at a virtual address that it does not have at present.
fn can_listen_at(host: &Host) -> bool {
    names::local_addresses(host).is_ok()
}

/// Returns the message for the other nodes.
pub fn send(host: &ThisHost, keys: &Path) -> Result<String> {
    let config = &host.config()?;
    config.check_alone()?;
    config.warnings().iter().for_each(|it| warn(it));
    let mut message = Message::of(config);
    let settings =
        resolve(&message.settings).map_err(|it| anyhow!(config.locate(&it, &message.settings)))?;
    ensure!(
        settings.cluster.is_some(),
        "this node has no LOCAL_IP, so it is not part of a cluster: set NODE_IPS and LOCAL_IP first"
    );
    let choice = host.choose(config)?;
    // On another node, the default directory's derived name would count as the operator's choice.
    if choice.names_default() {
        message.settings.remove(DIRECTORY);
    }
    let files = ExistingFile::all(choice.directory());
    message.clusters = cluster_ids(&files);
    if settings.listens_by_rows {
        message.rows = missing_rows::read(&settings, &files);
    }
    message.keys = Keys::read(keys)?;
    Ok(serde_json::to_string(&message)?)
}

/// Takes a message. `arguments` are the name under which the sender has reached this node, and `--force`.
pub fn receive(host: &ThisHost, keys: &Path, arguments: &[&str], input: &[u8]) -> Result<()> {
    let name = arguments.iter().copied().find(|it| *it != "--force");
    let name = name.context(OTHER_VERSION)?;
    let message = serde_json::from_slice(input).ok();
    let message = message.filter(|it: &Message| it.settings.keys().all(|it| is_name(it)));
    let message = message.context("the received settings are incomplete; nothing was changed")?;
    let destination = Destination {
        host,
        keys,
        name,
        is_forced: arguments.contains(&"--force"),
    };
    let (rows, mut own) = (message.rows.clone(), None);
    let apply = |config: &mut Config| {
        let lines = destination.apply(message, config)?;
        own = localize::own_address(&config.values());
        Ok(lines)
    };
    let lines = host.edit(apply).context(name.to_owned())?;
    changes::print(
        &format!("{name} has changed; settings apply at its next \"ovn-ic-db-node start\":"),
        &lines,
    );
    if lines.is_empty() {
        program::print(&format!("{name} has these settings and keys already.\n"));
    }
    if let Some(advice) = own.and_then(|it| missing_rows::advice(&rows, &it)) {
        program::print(&advice);
    }
    Ok(())
}

/// The node that receives a message.
struct Destination<'a> {
    host: &'a ThisHost,
    keys: &'a Path,
    name: &'a str,
    is_forced: bool,
}

impl Destination<'_> {
    /// Changes the keys and the settings, and returns a line for each change.
    fn apply(&self, message: Message, config: &mut Config) -> Result<Vec<String>> {
        let (present, present_keys) = (config.values(), Keys::read(self.keys)?);
        let keys = message.keys.clone().newer_than(&present_keys)?;
        let origin = self.host.choose(config).map(|it| it.origin);
        let is_derived = matches!(origin, Ok(Origin::TakeOver | Origin::Record));
        let values = self
            .accept(&message, &present, is_derived, &keys)
            .context("nothing was changed")?;
        let mut lines = changes::between(&effective(present), &values);
        let before = config.file.clone();
        config.set_all(&values);
        if config.file != before && !before.is_empty() {
            lines.push(format!(
                "the previous settings are in {}",
                store::save_copy(&config.path, "before", &before)?.display()
            ));
        }
        for (key, value) in &message.notes {
            config.file.set_note(key, value);
        }
        lines.extend(
            keys.names()
                .map(|it| format!("{}: written", self.keys.join(it).display())),
        );
        if keys.names().any(|it| self.keys.join(it).exists()) {
            let copy = create_dated_directory(&parent_dir(self.keys), "tls.before")?;
            present_keys.write(&copy)?;
            lines.push(format!("the previous keys are in {}", copy.display()));
        }
        // The keys come first, as the settings may need them.
        keys.write(self.keys)?;
        Ok(lines)
    }

    /// Returns this node's new settings, or why it refuses them. A directory that `is_derived` stays.
    fn accept(
        &self,
        message: &Message,
        present: &Values,
        is_derived: bool,
        keys: &Keys,
    ) -> Result<Values> {
        let sent = &message.settings;
        let from = localize::own_address(sent).context("the received settings lack LOCAL_IP")?;
        let nodes = localize::nodes(sent);
        ensure!(!nodes.is_empty(), "the received settings lack NODE_IPS");
        let contents = |directory: &Path| HostFiles::read(directory).contents();
        // A node that has lost its settings no longer names the directory that it serves.
        let directory = match (database_directory(present), database_directory(sent)?) {
            (Ok(own), sent)
                if contents(&own) != Contents::Nothing
                    || contents(&sent) != Contents::UsedDatabases =>
            {
                own
            }
            (_, sent) => sent,
        };
        let files = ExistingFile::all(&directory);
        let own = self.own_address(&from, &nodes, present, &files)?;
        let is_listed = |host: &Host| nodes.iter().any(|it| names::is_same_host(it, host));
        let is_foreign = is_other_cluster(&files, &message.clusters, &own, is_listed);
        ensure!(
            !is_foreign || self.is_forced,
            "the settings are those of another cluster than the databases on {own}. If that is the right host, run \
             \"ovn-ic-db-node set-aside\" there first, or add --force"
        );
        // A rebuilt node has the right addresses, but may have other keys or none.
        ensure!(
            !message.clusters.is_empty() || cluster_ids(&files).is_empty() || self.is_forced,
            "{own} is a member of a cluster, and {from} is not: run copy-to on a member instead, or add --force"
        );

        running::resolve_names(localize::hosts_in(sent, "OVN_IC_DB_LISTEN").iter());
        let mut values = localize::translate(sent, present, (&from, &own), can_listen_at);
        let sent_directory = database_directory(&values)?;
        let is_in_use = contents(&directory) != Contents::Nothing;
        if is_derived
            || sent_directory != directory && (is_in_use || has_databases(&sent_directory))
        {
            // The node would leave its own directory, or serve files that are outdated or wait for a take-over.
            for name in [OWN_DIRECTORY, DIRECTORY] {
                values.remove(name);
                values.extend(present.get(name).map(|it| (name.to_owned(), it.clone())));
            }
        }
        match self.check(&values, &files, keys) {
            Ok(()) => {}
            // A new node may get its list of nodes, or keys in another directory, with the next command.
            Err(error) if self.is_forced || files.is_empty() => {
                warn(&format!("{own} would not start yet: {error}"))
            }
            Err(error) => bail!(
                "the server would not start with these settings, which --force copies anyway: {error}"
            ),
        }
        Ok(values)
    }

    fn own_address(
        &self,
        from: &Host,
        nodes: &[Host],
        present: &Values,
        files: &[ExistingFile],
    ) -> Result<Host> {
        let of_files = files
            .iter()
            .filter_map(|it| Host::of_address(&it.member()?.header.identity.local_address));
        let named = Host::parse(self.name);
        let configured = localize::own_address(present);
        let mut known: Vec<_> = configured
            .clone()
            .into_iter()
            .chain(of_files)
            .chain(named.clone())
            .collect();
        running::resolve_names(known.iter().chain(nodes).chain([from]));
        let mut nodes = nodes.to_vec();
        let is_sender = named.as_ref() == Some(from)
            || configured.as_ref() == Some(from) && interfaces::has_host(from);
        ensure!(!is_sender, "{from} is this node");
        known.retain(|it| it != from);
        nodes.retain(|it| it != from);
        localize::select_address(&known, &nodes, interfaces::has_host)
            .context("the host has no address of NODE_IPS: name it by its IP address")
    }

    fn check(&self, values: &Values, files: &[ExistingFile], keys: &Keys) -> Result<()> {
        let settings = resolve(values)?;
        if let Some(tls) = &settings.tls {
            keys.try_out(self.keys, tls)?;
        }
        // The addresses can only be judged once the host has its own.
        if settings
            .cluster
            .as_ref()
            .is_some_and(|it| can_listen_at(&it.nodes.own))
        {
            settings.check_addresses()?;
        }
        let mut found = Objections::default();
        preflight::files::check(&settings, files, &mut found);
        found
            .errors
            .into_iter()
            .next()
            .map_or(Ok(()), |it| Err(anyhow!(it)))
    }
}

/// Returns whether the files belong elsewhere than to a cluster with these IDs and nodes.
fn is_other_cluster(
    files: &[ExistingFile],
    ids: &BTreeSet<String>,
    own: &Host,
    is_listed: impl Fn(&Host) -> bool,
) -> bool {
    let own_ids = cluster_ids(files);
    if !ids.is_empty() && !own_ids.is_empty() {
        return ids.is_disjoint(&own_ids);
    }
    let members = files
        .iter()
        .filter_map(|it| it.member()?.servers())
        .flat_map(|it| it.values());
    let others = members
        .filter_map(|it| Host::of_address(it))
        .filter(|it| !names::is_same_host(it, own));
    let others: Vec<_> = others.collect();
    !files.is_empty() && (!is_listed(own) || !others.is_empty() && !others.iter().any(is_listed))
}
