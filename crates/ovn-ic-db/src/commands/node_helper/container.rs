//! An existing container, as `docker container inspect` describes it, and the settings that it has.

use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use ic_settings::config::{CONFIG, PRESET, with_values};
use ic_settings::file::{SettingsFile, Values};
use ic_settings::misspelled::UnknownVariable;
use ic_settings::startup::Setting;
use ic_settings::{RunFlags, tls_enabled, variables};
use ovsdb_util::text::{self, shell_word};
use serde_json::Value;

use super::migration::derived;
use crate::command_line::{self, Command};

/// The note with the ID of the container whose settings the file has got. Later changes of the file then count.
const TAKEN_FROM: &str = "taken-from";

pub struct Container(Value);

impl Container {
    /// Reads Docker's JSON. Returns `None` for an empty text, which stands for no container.
    pub fn parse(json: &[u8]) -> Result<Option<Container>> {
        if json.trim_ascii().is_empty() {
            return Ok(None);
        }
        let value = serde_json::from_slice(json)
            .context("Docker's description of the container cannot be read")?;
        Ok(Some(Container(value)))
    }

    /// Returns the member at a JSON pointer, or null.
    pub fn get(&self, pointer: &str) -> &Value {
        self.0.pointer(pointer).unwrap_or(&Value::Null)
    }

    pub fn text(&self, pointer: &str) -> &str {
        self.get(pointer).as_str().unwrap_or_default()
    }

    pub fn list(&self, pointer: &str) -> impl Iterator<Item = &Value> {
        self.get(pointer).as_array().into_iter().flatten()
    }

    pub fn texts(&self, pointer: &str) -> impl Iterator<Item = &str> {
        self.list(pointer).filter_map(Value::as_str)
    }

    /// Returns whether it runs an image of this program.
    pub fn is_own(&self) -> bool {
        self.text("/Config/Labels/org.opencontainers.image.title") == "ovn-ic-db"
    }

    /// Returns whether `ovn-ic-db-node` has created it, so that its settings are in the file.
    pub fn is_managed(&self) -> bool {
        self.get("/Config/Labels/ovn-ic-db.image").is_string()
    }

    /// Returns whether Podman has described it. Docker's description lacks this member.
    pub fn is_podman(&self) -> bool {
        self.get("/OCIRuntime").is_string()
    }

    /// Returns the value for `--restart`.
    pub fn restart_policy(&self) -> String {
        let retries = self.get("/HostConfig/RestartPolicy/MaximumRetryCount");
        match (
            self.text("/HostConfig/RestartPolicy/Name"),
            retries.as_u64(),
        ) {
            ("", _) => "no".to_owned(),
            (name @ "on-failure", Some(retries @ 1..)) => format!("{name}:{retries}"),
            (name, _) => name.to_owned(),
        }
    }

    pub fn variables(&self) -> Values {
        let pairs = self
            .texts("/Config/Env")
            .filter_map(|it| it.split_once('='));
        pairs
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect()
    }

    /// Returns its variables that are meant as TLS or listen settings. A new container does not inherit them, as its
    /// server would not start, and nobody could remove them from it.
    pub fn misspelled_restrictions(&self) -> Vec<UnknownVariable> {
        let variables = self.variables().into_iter();
        let mut all = UnknownVariable::all(variables.map(|(a, b)| (a.into(), b.into())));
        all.retain(|it| it.restriction().is_some());
        all
    }

    /// Fails unless the settings say what each of its misspelled variables was meant to.
    pub fn check_spelling(&self, values: &Values) -> Result<()> {
        for variable in self.misspelled_restrictions() {
            if let Some(intended) = variable
                .restriction()
                .filter(|it| !values.contains_key(*it))
            {
                bail!(
                    "the container ovn-ic-db has the variable {}, which is not a setting and has had no effect; say \
                     which value you want with: ovn-ic-db-node set {intended}=VALUE",
                    text::line(&variable.name)
                );
            }
        }
        Ok(())
    }

    /// Returns the program and its arguments.
    pub fn command(&self) -> Vec<&str> {
        let (program, mut arguments) = (self.text("/Path"), self.texts("/Args").peekable());
        // Podman repeats a program without arguments as its argument.
        arguments.next_if_eq(&program);
        [program].into_iter().chain(arguments).collect()
    }

    /// Returns the names of the server's variables that its command sets.
    pub fn variables_in_command(&self) -> impl Iterator<Item = &str> {
        self.command()
            .into_iter()
            .flat_map(words)
            .filter_map(assigned_variable)
    }

    fn flags(&self) -> Result<RunFlags> {
        let words = self.command();
        let is_named = |word: &str, name: &str| word.rsplit('/').next() == Some(name);
        match words[..] {
            [script] | [_, script] if is_named(script, "start-ic-db.sh") => {
                return Ok(RunFlags::default());
            }
            [program, ..] if is_named(program, "ovn-ic-db") => {
                match command_line::parse(&words).map(|it| (it.command, it.run)) {
                    Ok((None, flags)) => return Ok(flags),
                    Ok((Some(Command::Run(flags)), _)) => return Ok(*flags),
                    _ => {}
                }
            }
            _ => {}
        }
        bail!(
            "a new container would lose the command of the container ovn-ic-db, which is not \"ovn-ic-db run\": note its \
             settings (docker inspect ovn-ic-db), remove it, and give them to \"ovn-ic-db-node set\""
        )
    }

    /// Returns its flags and variables as variables.
    pub fn settings(&self) -> Result<Values> {
        let flags = match self.flags() {
            // The migration names another program's command, and its advice needs `set` to work beside that container.
            Err(_) if !self.is_own() => RunFlags::default(),
            flags => flags?,
        };
        let mut values = self.variables();
        let empty = Values::new();
        values.extend(with_values(&empty, |it| {
            Setting::given(&Setting::all(&flags, it))
        }));
        values.retain(|name, value| {
            *value = with_values(&empty, |it| it.clean(name, value.as_ref()))
                .to_string_lossy()
                .into_owned();
            (variables::has_effect(name) || name == CONFIG)
                && (!value.is_empty() || variables::may_be_empty(name))
                && (&**name, &**value) != PRESET
        });
        // Kube-OVN's members never use TLS among themselves.
        if !self.is_own()
            && values.contains_key("NODE_IPS")
            && with_values(&values, tls_enabled) == Ok(true)
        {
            values.insert("OVN_IC_DB_RAFT_TLS".to_owned(), "false".to_owned());
        }
        Ok(values)
    }

    /// Adds its settings to the file, once. Fails if the file has other values, except for the `decided` names.
    pub fn add_settings(
        &self,
        path: &Path,
        file: &mut SettingsFile,
        decided: &[&str],
    ) -> Result<()> {
        if self.is_managed() {
            ensure!(
                path.exists(),
                "{} is missing, and the container ovn-ic-db had its settings there: restore the file, or run copy-to on \
                 another node. While the server runs, \"ovn-ic-db report\" shows them. An empty file selects the defaults",
                path.display()
            );
            return Ok(());
        }
        let id = self.text("/Id");
        if file.note(TAKEN_FROM) == Some(id) {
            return Ok(());
        }
        let mut own = self.settings()?;
        if !self.is_own() {
            derived::make_room(file, &own);
        }
        let present = file.values();
        // What an earlier container has left of these would move the server to other addresses than this one has.
        if !self.is_own() && file.note(TAKEN_FROM).is_some() {
            for name in ["POD_IP", "ENABLE_BIND_LOCAL_IP"] {
                if present.contains_key(name) {
                    own.entry(name.to_owned()).or_default();
                }
            }
        }
        if let Some(other) = own.remove(CONFIG).filter(|it| Path::new(it) != path) {
            bail!(
                "a new container would lose the settings in {other}: copy them to {}, and remove the container",
                path.display()
            );
        }
        let conflicts = own.iter().filter(|(name, value)| {
            !decided.contains(&name.as_str()) && present.get(*name).is_some_and(|it| it != *value)
        });
        let conflicts: Vec<_> = conflicts
            .map(|(name, value)| shell_word(format!("{name}={}", text::value(value))))
            .collect();
        ensure!(
            conflicts.is_empty(),
            "{} contradicts the container ovn-ic-db. Set the values that you want in one command; this one keeps the \
             container's: ovn-ic-db-node set {}",
            path.display(),
            conflicts.join(" ")
        );
        own.iter().for_each(|(name, value)| file.set(name, value));
        file.set_note(TAKEN_FROM, id);
        Ok(())
    }
}

/// Splits a command into words, including those of a script in it.
pub fn words(command: &str) -> impl Iterator<Item = &str> + Clone {
    let all = command.split(|it: char| it.is_whitespace() || ";&|()\"'".contains(it));
    all.filter(|it| !it.is_empty())
}

/// Returns the name of the server's variable that a word sets, if any.
fn assigned_variable(word: &str) -> Option<&str> {
    Some(word.split_once('=')?.0).filter(|name| variables::has_effect(name))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn container(command: &str, variables: &[&str]) -> Container {
        let words: Vec<_> = command.split(' ').collect();
        let labels = json!({"org.opencontainers.image.title": "ovn-ic-db"});
        Container(json!({
            "Id": "1", "Path": words[0], "Args": words[1..], "Config": {"Env": variables, "Labels": labels},
        }))
    }

    fn added(container: &Container, text: &str, decided: &[&str]) -> Result<String> {
        let mut file = SettingsFile::parse(text.as_bytes());
        container.add_settings(Path::new("file"), &mut file, decided)?;
        Ok(file
            .values()
            .iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect::<Vec<_>>()
            .join(" "))
    }

    #[test]
    fn flags_and_variables_are_added_once() -> Result<()> {
        let variables = [
            "PATH=/bin",
            "ENABLE_SSL=\"true\"\r",
            "TS_NAME=",
            "OVN_IC_DB_HTTP=127.0.0.1:6649",
        ];
        let running = container("ovn-ic-db --plaintext refuse", &variables);
        assert_eq!(
            added(&running, "TS_NUM=2", &[])?,
            "ENABLE_SSL=true OVN_IC_DB_PLAINTEXT=refuse TS_NAME= TS_NUM=2"
        );
        assert_eq!(added(&running, "# taken-from=1", &[])?, "");
        assert!(
            added(&running, "ENABLE_SSL=false", &[])
                .is_err_and(|it| it.to_string().ends_with("set ENABLE_SSL=true"))
        );
        assert!(added(&running, "ENABLE_SSL=false", &["ENABLE_SSL"]).is_ok());
        Ok(())
    }

    #[test]
    fn restart_policy_keeps_its_limit() {
        for (name, retries, expected) in [
            ("", 0, "no"),
            ("always", 0, "always"),
            ("on-failure", 0, "on-failure"),
            ("on-failure", 3, "on-failure:3"),
        ] {
            let policy = json!({"Name": name, "MaximumRetryCount": retries});
            let container = Container(json!({"HostConfig": {"RestartPolicy": policy}}));
            assert_eq!(container.restart_policy(), expected);
        }
    }

    #[test]
    fn settings_that_cannot_be_seen_are_refused() {
        for command in [
            "sh -c mine",
            "ovn-ic-db ovsdb-server",
            "ovn-ic-db --config=/other",
        ] {
            assert!(
                added(&container(command, &[]), "", &[]).is_err(),
                "{command}"
            );
        }
        assert!(added(&container("bash start-ic-db.sh", &[]), "", &[]).is_ok());
        for script in [
            "cd /kube-ovn;ENABLE_SSL=true bash start-ic-db.sh",
            "ovn-ctl --ovn-ic-nb-db-ssl-key=/k start_ic_ovsdb",
            "LANG=C bash start-ic-db.sh",
        ] {
            let other = Container(json!({"Id": "1", "Path": "sh", "Args": ["-c", script]}));
            assert!(added(&other, "", &[]).is_ok(), "{script}");
        }
    }
}
