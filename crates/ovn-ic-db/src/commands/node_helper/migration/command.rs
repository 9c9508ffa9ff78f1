//! Reads the command of an old container. Kube-OVN's script and `ovn-ctl` are known, and other scripts are not.

use std::path::{Path, PathBuf};

use ovsdb_util::text;

use super::options::{Options, is_listed, program_name};

const KUBE_OVN_SCRIPT: &str = "start-ic-db.sh";
/// Words that only run the rest of a command. Kube-OVN's image has the entry point `dumb-init --`.
const WRAPPERS: &str =
    "-- -e -ex -x bash catatonit docker-init dumb-init env exec podman-init sh tini";
/// The flags with which a shell takes a script.
const SCRIPT_FLAGS: &str = "-c -ec -exc -lc -xc";

/// Returns the path of Kube-OVN's script, if the command runs nothing else. It starts in `directory`.
pub fn kube_ovn_script(words: &[String], directory: &str) -> Option<PathBuf> {
    let [script] = &without_wrappers(words)[..] else {
        return None;
    };
    let commands = words.iter().flat_map(|it| it.split([';', '\n', '&']));
    let changes = commands.filter_map(|it| shlex::split(it.trim().strip_prefix("cd ")?)?.pop());
    let directory = changes.fold(Path::new("/").join(directory), |all, it| all.join(it));
    (program_name(script) == KUBE_OVN_SCRIPT).then(|| directory.join(script))
}

/// Returns the mount point that replaces the image's script, if any. The shell may also have found the script in `PATH`.
pub fn mount_over<'a>(script: &Path, mut mounts: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    mounts.find(|it| {
        it.starts_with('/') && (script.starts_with(it) || program_name(it) == KUBE_OVN_SCRIPT)
    })
}

/// Reads any other command.
pub fn options(words: &[String]) -> Options {
    let mut options = Options::default();
    let command = without_wrappers(words);
    let program = command.first().map_or("", |it| program_name(it));
    if program == "ovn-ctl" {
        options.add_words(&command[1..]);
    } else {
        let name = words.iter().find(|it| !is_wrapper(it));
        let name = name
            .and_then(|it| it.split(['=', ' ']).next())
            .unwrap_or_default();
        let name = if is_listed(SCRIPT_FLAGS, name) {
            "a shell script"
        } else {
            name
        };
        let cause = format!(
            "the effect of the container's command ({}) is unknown; \"docker inspect ovn-ic-db\" shows it",
            text::value(name)
        );
        options.add_unread(cause, &words.join(" "));
    }
    options
}

fn is_wrapper(word: &str) -> bool {
    match word.split_once('=') {
        Some((name, _)) => is_listed("LANG LC_* TZ", name),
        None => !word.contains(' ') && is_listed(WRAPPERS, program_name(word)),
    }
}

/// Returns the one command that the words run. It is empty for a script that does more than change the directory first.
fn without_wrappers(words: &[String]) -> Vec<String> {
    let skip =
        |words: &[String]| Vec::from_iter(words.iter().skip_while(|it| is_wrapper(it)).cloned());
    let words = skip(words);
    let [flag, script] = &words[..] else {
        return words;
    };
    if !is_listed(SCRIPT_FLAGS, flag) {
        return words;
    }
    let script = script.replace("&&", ";");
    let commands = script.split([';', '\n']).map(str::trim);
    let commands: Vec<&str> = commands
        .filter(|it| !it.is_empty() && !it.starts_with("cd "))
        .collect();
    match commands[..] {
        [only] if !script.contains(['$', '`', '&', '|']) => {
            skip(&shlex::split(only).unwrap_or_default())
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_script_of_kube_ovn_and_ovn_ctl_are_known() {
        for (command, is_kube_ovn, is_known) in [
            ("bash start-ic-db.sh", true, true),
            ("/usr/bin/dumb-init -- /kube-ovn/start-ic-db.sh", true, true),
            (
                "sh -c 'cd /kube-ovn && LANG=C exec bash start-ic-db.sh'",
                true,
                true,
            ),
            (
                "ovn-ctl --db-ic-nb-addr=10.0.0.1 run_ic_nb_ovsdb",
                false,
                true,
            ),
            ("ovn-ctl run_ic_nb_ovsdb -- --password secret", false, false),
            ("sh -c 'POD_IP=secret bash start-ic-db.sh'", false, false),
            ("env TOKEN=secret start-ic-db.sh", false, false),
            (
                "sh -c 'sed -i s/a/b/ start-ic-db.sh; ./start-ic-db.sh'",
                false,
                false,
            ),
            ("./mine start-ic-db.sh", false, false),
            ("bash", false, false),
        ] {
            let words = shlex::split(command).expect(command);
            let (is_script, options) = (kube_ovn_script(&words, "").is_some(), options(&words));
            assert_eq!(
                (is_script, is_script || options.unknown.is_empty()),
                (is_kube_ovn, is_known),
                "{command}"
            );
            assert!(!format!("{:?}", options.unknown).contains("secret"));
        }
    }

    #[test]
    fn mount_of_the_script_or_of_its_directory_is_found() {
        for (command, mount, is_over) in [
            ("bash start-ic-db.sh", "/kube-ovn/start-ic-db.sh", true),
            ("bash ./start-ic-db.sh", "/kube-ovn/", true),
            ("start-ic-db.sh", "/usr/bin/start-ic-db.sh", true),
            ("bash /etc/ovn/start-ic-db.sh", "/etc/ovn", true),
            (
                "sh -c 'cd /etc && cd ovn; ./start-ic-db.sh'",
                "/etc/ovn",
                true,
            ),
            ("bash start-ic-db.sh", "/etc/ovn", false),
            ("bash start-ic-db.sh", "/kube-ovn/logs", false),
            ("bash start-ic-db.sh", "/kube", false),
        ] {
            let words = shlex::split(command).expect(command);
            let script = kube_ovn_script(&words, "/kube-ovn").expect(command);
            let found = mount_over(&script, [mount].into_iter());
            assert_eq!(found.is_some(), is_over, "{command}, {mount}");
        }
    }
}
