//! The options of `docker create` that give a new container the mounts, limits and restrictions of the existing one.

use std::path::Path;

use anyhow::{Result, ensure};
use ic_settings::config::{CONFIG, has_databases};
use ic_settings::directories::host_data::{DEFAULT_DIRECTORY, DISTRIBUTION_DIRECTORY};
use ic_settings::variables;
use serde_json::Value;

use super::container::Container;

/// The settings that the new container keeps. Each pair is a field of `HostConfig` in the output of `docker inspect`,
/// and the option of `docker create` that sets it.
const KEPT: &[(&str, &str)] = &[
    ("BlkioWeight", "blkio-weight"),
    ("CapAdd", "cap-add"),
    ("CapDrop", "cap-drop"),
    ("CgroupParent", "cgroup-parent"),
    ("CpuPeriod", "cpu-period"),
    ("CpuQuota", "cpu-quota"),
    ("CpuRealtimePeriod", "cpu-rt-period"),
    ("CpuRealtimeRuntime", "cpu-rt-runtime"),
    ("CpuShares", "cpu-shares"),
    ("CpusetCpus", "cpuset-cpus"),
    ("CpusetMems", "cpuset-mems"),
    ("Dns", "dns"),
    ("DnsOptions", "dns-option"),
    ("DnsSearch", "dns-search"),
    ("ExtraHosts", "add-host"),
    ("GroupAdd", "group-add"),
    ("Init", "init"),
    ("LogConfig/Config", "log-opt"),
    ("LogConfig/Type", "log-driver"),
    ("Memory", "memory"),
    ("MemoryReservation", "memory-reservation"),
    ("MemorySwap", "memory-swap"),
    ("OomKillDisable", "oom-kill-disable"),
    ("OomScoreAdj", "oom-score-adj"),
    ("PidsLimit", "pids-limit"),
    ("ReadonlyRootfs", "read-only"),
    ("ShmSize", "shm-size"),
    ("StorageOpt", "storage-opt"),
    ("UsernsMode", "userns"),
];

/// The same for options that are not carried over. With `--rm`, stopping the container would remove the way back.
const REFUSED: &[(&str, &str)] = &[
    ("AutoRemove", "rm"),
    ("BlkioDeviceReadBps", "device-read-bps"),
    ("BlkioDeviceReadIOps", "device-read-iops"),
    ("BlkioDeviceWriteBps", "device-write-bps"),
    ("BlkioDeviceWriteIOps", "device-write-iops"),
    ("BlkioWeightDevice", "blkio-weight-device"),
    ("Devices", "device"),
];

/// The host's directories that a container gets, with their modes.
const DIRECTORIES: [(&str, &str); 4] = [
    (DEFAULT_DIRECTORY, ""),
    (RUN_DIRECTORY, ""),
    ("/var/log/ovn", ""),
    ("/var/run/tls", ":ro"),
];
const RUN_DIRECTORY: &str = "/var/run/ovn";
/// These are always the host's, which has the settings, the sockets for its commands and the databases there. The
/// existing container may have an anonymous volume instead.
const OF_HOST: [&str; 3] = [DEFAULT_DIRECTORY, RUN_DIRECTORY, DISTRIBUTION_DIRECTORY];

/// Returns the mode with which a server with this `directory` mounts the distribution's, or `None` if it does not. It
/// must see outdated databases there in order to report them.
pub fn old_directory(directory: &Path) -> Option<&'static str> {
    let old = Path::new(DISTRIBUTION_DIRECTORY);
    if directory == old {
        Some("")
    } else {
        has_databases(old).then_some(":ro")
    }
}

/// Returns the values for an option: none for a default, and one for each element of a list or map.
fn values(value: &Value) -> Vec<String> {
    match value {
        Value::Null | Value::Bool(false) => Vec::new(),
        _ if value == 0 || value == "" => Vec::new(),
        Value::String(text) => vec![text.clone()],
        Value::Array(list) => list.iter().flat_map(values).collect(),
        Value::Object(map) => map
            .iter()
            .map(|(key, it)| format!("{key}={}", values(it).concat()))
            .collect(),
        other => vec![other.to_string()],
    }
}

/// Returns the arguments for a new container. `default_log_driver` is Docker's, and counts if there is no container.
/// `old_mode` comes from [`old_directory`].
pub fn of(
    container: Option<&Container>,
    default_log_driver: &str,
    old_mode: Option<&str>,
) -> Result<Vec<String>> {
    let mut words = container.map_or(Ok(vec!["--network=host".to_owned()]), kept)?;
    let mut mounts = container.map(mounts).unwrap_or_default();
    let is_same = |a: &str, b: &str| {
        a.trim_start_matches("/var").trim_end_matches('/') == b.trim_start_matches("/var")
    };
    let old = old_mode.map(|it| (DISTRIBUTION_DIRECTORY, it));
    for (directory, mode) in DIRECTORIES.into_iter().chain(old) {
        if OF_HOST.contains(&directory) {
            // A private label of SELinux must pass to the new container.
            let relabeled = format!("--volume={directory}:{directory}:Z");
            mounts.retain(|(target, option)| !is_same(target, directory) || *option == relabeled);
        }
        // Docker cannot create the mount point of a single key in a read-only directory.
        let has_part = |target: &str| {
            !mode.is_empty()
                && target
                    .rsplit_once('/')
                    .is_some_and(|it| is_same(it.0, directory))
        };
        if !mounts
            .iter()
            .any(|(target, _)| is_same(target, directory) || has_part(target))
        {
            words.extend(["-v".to_owned(), format!("{directory}:{directory}{mode}")]);
        }
    }
    words.extend(mounts.into_iter().map(|(_, option)| option));
    // The other drivers bound the log or send it elsewhere, and most of them reject these options.
    let driver = container.map_or(default_log_driver, |it| {
        it.text("/HostConfig/LogConfig/Type")
    });
    if !words.iter().any(|it| it.starts_with("--log-opt=max-size=")) {
        let limits: &[&str] = match driver {
            "json-file" if !container.is_some_and(Container::is_podman) => {
                &["--log-opt=max-size=10m", "--log-opt=max-file=3"]
            }
            // Podman keeps a single file.
            "json-file" | "k8s-file" => &["--log-opt=max-size=30m"],
            _ => &[],
        };
        words.extend(limits.iter().copied().map(str::to_owned));
    }
    ensure!(
        !words.iter().any(|it| it.contains('\n')),
        "a new container would lose a variable, label or mount that has several lines"
    );
    Ok(words)
}

fn kept(container: &Container) -> Result<Vec<String>> {
    let of_host = |member: &str| container.get(&format!("/HostConfig/{member}"));
    let refused = REFUSED
        .iter()
        .filter(|(member, _)| !values(of_host(member)).is_empty());
    let mut lost: Vec<_> = refused.map(|(_, option)| format!("--{option}")).collect();
    let network = container.text("/HostConfig/NetworkMode");
    if network != "host" && !network.starts_with("container:") {
        lost.push(format!(
            "--network={network} and --publish (it would serve all addresses of the host)"
        ));
    }
    // Docker keeps the profile's text, but the option takes a file.
    if container
        .texts("/HostConfig/SecurityOpt")
        .any(|it| it.contains('{'))
    {
        lost.push("--security-opt seccomp".to_owned());
    }
    ensure!(
        lost.is_empty(),
        "a new container would lose these options of the container ovn-ic-db: {}. To do without them and its other \
         options, set OVN_IC_DB_LISTEN to the addresses for clients, stop and remove it, and start again; its settings \
         are saved",
        lost.join(", ")
    );

    let mut words = vec![format!("--network={network}")];
    let mut add = |option: &str, values: Vec<String>| {
        words.extend(values.iter().map(|it| format!("--{option}={it}")))
    };
    for (member, option) in KEPT {
        add(option, values(of_host(member)));
    }
    let of_engine = if container.is_podman() {
        of_podman(container)
    } else {
        of_docker(container)
    };
    for (option, values) in of_engine {
        add(option, values);
    }
    add("user", values(container.get("/Config/User")));
    add("stop-timeout", values(container.get("/Config/StopTimeout")));
    let limit = |it: &Value| {
        // Podman describes nofile as RLIMIT_NOFILE.
        let name = values(&it["Name"]).concat().to_lowercase();
        let name = name.trim_start_matches("rlimit_");
        format!("{name}={}:{}", it["Soft"], it["Hard"])
    };
    add(
        "ulimit",
        container.list("/HostConfig/Ulimits").map(limit).collect(),
    );
    // Those of another program's container come from its image, or are meant for that program.
    if container.is_own() {
        let mut others = container.variables();
        others
            .retain(|name, _| !variables::has_effect(name) && !["PATH", CONFIG].contains(&&**name));
        for variable in container.misspelled_restrictions() {
            others.remove(&variable.name);
        }
        if container.is_podman() {
            others.retain(|name, _| !["container", "HOME", "HOSTNAME"].contains(&&**name));
        }
        add(
            "env",
            others
                .iter()
                .map(|(name, value)| format!("{name}={value}"))
                .collect(),
        );
        let mut labels = values(container.get("/Config/Labels"));
        labels.retain(|it| {
            !["org.opencontainers.", "com.docker.", "ovn-ic-db.image="]
                .iter()
                .any(|start| it.starts_with(start))
        });
        add("label", labels);
    }
    Ok(words)
}

/// Returns the options that the engines describe in different ways, each with its values.
fn of_docker(container: &Container) -> Vec<(&'static str, Vec<String>)> {
    vec![
        ("cpus", cpus(container)),
        ("memory-swappiness", swappiness(container)),
        ("runtime", values(container.get("/HostConfig/Runtime"))),
        (
            "security-opt",
            values(container.get("/HostConfig/SecurityOpt")),
        ),
        ("sysctl", values(container.get("/HostConfig/Sysctls"))),
    ]
}

/// Podman describes the effects of the options. Only its recorded command line tells some of them from the defaults.
fn of_podman(container: &Container) -> Vec<(&'static str, Vec<String>)> {
    let of_host = |member: &str| values(container.get(&format!("/HostConfig/{member}")));
    let mut options = vec![("sysctl", typed(container, "--sysctl"))];
    // It describes `--cpus` also as a period and a quota, but refuses that combination.
    if of_host("CpuQuota").is_empty() {
        options.push(("cpus", cpus(container)));
    }
    // An unset swappiness is -1 beside a memory limit, and otherwise 0. With cgroup v2, crun refuses any value.
    let evidence = [
        of_host("MemorySwappiness"),
        of_host("Memory"),
        typed(container, "--memory-swappiness"),
    ];
    if !evidence.concat().is_empty() {
        options.push(("memory-swappiness", swappiness(container)));
    }
    // Without the option, a container that has no limit would get Podman's default one.
    if of_host("PidsLimit").is_empty() {
        options.push(("pids-limit", typed(container, "--pids-limit")));
    }
    let mut security = of_host("SecurityOpt");
    // This is an effect of `--privileged`, which the new container does not get.
    security.retain(|it| it != "unmask=all" || of_host("Privileged").is_empty());
    options.push(("security-opt", security));
    for (member, name) in [("LogConfig/Size", "max-size"), ("LogConfig/Tag", "tag")] {
        let set = of_host(member)
            .into_iter()
            .filter(|it| it != "0B" && it != "-1B");
        options.push(("log-opt", set.map(|it| format!("{name}={it}")).collect()));
    }
    options
}

/// Returns the values of an option in the command that has created a container of Podman.
fn typed(container: &Container, option: &str) -> Vec<String> {
    let words: Vec<&str> = container.texts("/Config/CreateCommand").collect();
    let given = words
        .windows(2)
        .filter_map(|pair| match pair[0].strip_prefix(option)? {
            "" => Some(pair[1]),
            rest => rest.strip_prefix('='),
        });
    given.map(str::to_owned).collect()
}

fn cpus(container: &Container) -> Vec<String> {
    let nano = container.get("/HostConfig/NanoCpus").as_f64();
    Vec::from_iter(nano.filter(|it| *it > 0.0).map(|it| (it / 1e9).to_string()))
}

/// Unlike with other limits, 0 is a value.
fn swappiness(container: &Container) -> Vec<String> {
    let value = container.get("/HostConfig/MemorySwappiness").as_u64();
    Vec::from_iter(value.map(|it| it.to_string()))
}

/// Returns the container's mount points, each with the option that mounts it.
fn mounts(container: &Container) -> Vec<(String, String)> {
    let mut all = Vec::new();
    for mount in container.list("/Mounts") {
        let text = |member: &str| mount[member].as_str().unwrap_or_default();
        let target = text("Destination");
        let mode = match text("Mode") {
            _ if mount["RW"] == false => "ro",
            "" => "rw",
            mode => mode,
        };
        let option = match text("Type") {
            "tmpfs" => format!("--tmpfs={target}"),
            "volume" => format!("--volume={}:{target}:{mode}", text("Name")),
            _ => format!("--volume={}:{target}:{mode}", text("Source")),
        };
        all.push((target.to_owned(), option));
    }
    for (target, options) in container
        .get("/HostConfig/Tmpfs")
        .as_object()
        .into_iter()
        .flatten()
    {
        all.retain(|(other, _)| other != target);
        all.push((
            target.clone(),
            format!("--tmpfs={target}:{}", values(options).concat()),
        ));
    }
    all
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn options(description: &Value) -> Result<String> {
        let container = Container::parse(description.to_string().as_bytes())?;
        Ok(of(container.as_ref(), "", None)?.join(" "))
    }

    #[test]
    fn limits_and_the_place_of_the_keys_are_kept() -> Result<()> {
        let description = json!({
            "Config": {"User": "65534"},
            "Mounts": [{"Type": "bind", "Source": "/srv/keys", "Destination": "/run/tls", "RW": false}],
            "HostConfig": {
                "NetworkMode": "host", "CapDrop": ["ALL"], "Memory": 1024, "CpuShares": 0, "NanoCpus": 1_500_000_000,
                "Ulimits": [{"Name": "nofile", "Soft": 0, "Hard": 9}], "Tmpfs": {"/run/ovn": ""}, "Privileged": true,
            },
        });
        assert_eq!(
            options(&description)?,
            "--network=host --cap-drop=ALL --memory=1024 --cpus=1.5 --user=65534 --ulimit=nofile=0:9 -v /etc/ovn:/etc/ovn \
             -v /var/run/ovn:/var/run/ovn -v /var/log/ovn:/var/log/ovn --volume=/srv/keys:/run/tls:ro"
        );
        Ok(())
    }

    #[test]
    fn databases_and_settings_come_from_the_host() -> Result<()> {
        let description = json!({"HostConfig": {"NetworkMode": "host"}, "Mounts": [
            {"Type": "volume", "Name": "1f", "Destination": "/etc/ovn"},
            {"Type": "bind", "Source": "/var/lib/ovn", "Destination": "/var/lib/ovn", "RW": false},
        ]});
        let container = Container::parse(description.to_string().as_bytes())?;
        let options = of(container.as_ref(), "", Some(""))?.join(" ");
        assert!(options.contains(" -v /etc/ovn:/etc/ovn "), "{options}");
        assert!(
            options.ends_with(":ro -v /var/lib/ovn:/var/lib/ovn"),
            "{options}"
        );
        Ok(())
    }

    #[test]
    fn podmans_description_becomes_options_that_it_accepts() -> Result<()> {
        let description = json!({
            "OCIRuntime": "crun",
            "Config": {"Env": ["container=podman", "MINE=kept"], "Labels": {"org.opencontainers.image.title": "ovn-ic-db"}},
            "HostConfig": {
                "NetworkMode": "host", "Runtime": "oci", "LogConfig": {"Type": "k8s-file", "Size": "10MB"},
                "Ulimits": [{"Name": "RLIMIT_NOFILE", "Soft": 8, "Hard": 9}], "MemorySwappiness": -1,
            },
        });
        let expected = "--network=host --log-driver=k8s-file --log-opt=max-size=10MB --ulimit=nofile=8:9 --env=MINE=kept -v ";
        let options = options(&description)?;
        assert!(options.starts_with(expected), "{options}");
        Ok(())
    }

    #[test]
    fn scripts() {
        ovsdb_testkit::check_directory("testdata/container_options", |line| {
            let container = Container::parse(line.0.as_bytes()).expect("JSON");
            vec![
                kept(&container.expect("a container"))
                    .expect("options")
                    .join(" "),
            ]
        });
    }

    #[test]
    fn what_would_be_lost_is_named() {
        let refused =
            options(&json!({"HostConfig": {"NetworkMode": "bridge", "AutoRemove": true}}));
        assert!(refused.is_err_and(|it| it.to_string().contains("--rm, --network=bridge")));
    }

    #[test]
    fn only_an_unbounded_log_gets_a_limit() -> Result<()> {
        assert!(of(None, "json-file", None)?.concat().contains("max-size"));
        assert!(of(None, "k8s-file", None)?.concat().contains("max-size"));
        assert!(!of(None, "journald", None)?.concat().contains("max-size"));
        Ok(())
    }
}
