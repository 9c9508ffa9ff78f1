use ic_settings::config::database_directory;
use ovsdb_testkit::{Line, check_directory};
use serde_json::{Value, json};

use super::*;

fn pairs<'a>(words: impl Iterator<Item = &'a str>) -> Values {
    let pairs = words.filter_map(|it| it.split_once('='));
    pairs
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

/// Returns the survey's records for `NAME STATUS POLICY WORD... -- COMMAND`. A directory is identified by its path, and
/// has databases unless the word `empty` says otherwise.
fn container(text: &str) -> String {
    let (words, command) = text.split_once(" -- ").expect(text);
    let words = Vec::from_iter(words.split(' '));
    let (has, values) = (|it| words.contains(&it), pairs(words.iter().copied()));
    let mounts = words.iter().filter(|it| it.starts_with('/'));
    let mounts = Vec::from_iter(mounts.filter_map(|it| it.split_once(':')));
    let command = shlex::split(command).expect(text);
    let label = |word, value: &str| Value::from(has(word).then_some(value));
    let description = json!({
        "Id": format!("{:0<16}", words[0].replace('-', "")),
        "Name": format!("/{}", words[0]),
        "Path": command[0],
        "Args": command[1..],
        "State": {"Status": words[1], "FinishedAt": values.get("end")},
        "Mounts": Vec::from_iter(mounts.iter().map(|it| json!({"Source": it.0, "Destination": it.1}))),
        "Config": {"Env": words, "Labels": {
            "org.opencontainers.image.title": label("own", NAME),
            "ovn-ic-db.image": label("managed", NAME),
            "io.kubernetes.pod.name": label("pod", "a"),
            "com.docker.compose.project": label("compose", "ic"),
            "com.docker.compose.project.working_dir": label("compose", "/srv/ic"),
        }},
        "HostConfig": {
            "NetworkMode": if has("bridge") { "bridge" } else { "host" },
            "PortBindings": {"6645/tcp": [{"HostPort": values.get("publish")}]},
            "RestartPolicy": {"Name": words[2]},
            "AutoRemove": has("rm"),
            "Memory": values.get("mib").and_then(|it| it.parse().ok()).map(|it: u64| it << 20),
        },
    });
    let engine = if has("podman4") {
        "podman container fixed-policy"
    } else {
        "docker container "
    };
    let files = if has("empty") { "" } else { "has-databases" };
    let age = if has("newer") { "is-newer" } else { "" };
    let rows = values.get("row").map_or("", String::as_str);
    let directories = mounts
        .iter()
        .map(|(source, _)| format!("{source} directory {files} {age} {rows}\n{source}\0"));
    format!(
        "{engine}\n{description}\0{}",
        String::from_iter(directories)
    )
}

/// A line has a question with the node's state, and after each `|` a container, a unit or a Quadlet file. In the last
/// two, ` ; ` separates lines.
fn answer(line: Line<'_>) -> Result<String> {
    let mut parts = line.0.split(" | ");
    let words = Vec::from_iter(parts.next().expect(line.0).split(' '));
    let survey = String::from_iter(parts.map(|part| match part.split_once(' ') {
        Some(("unit", text)) => text.replace(" ; ", "\n").replacen(' ', " unit ", 1) + "\0",
        Some(("quadlet", text)) => format!("file quadlet\n{}\0", text.replace(" ; ", "\n")),
        _ => container(part),
    }));
    let (records, settings) = (SurveyItem::all(&survey), pairs(words.iter().copied()));
    let directory = database_directory(&settings)?;
    let node = Node {
        is_service: words.contains(&"service"),
        identity: directory.display().to_string(),
        directory,
        ports: Port::all_of(&settings),
        settings,
        contents: match words[1] {
            "nothing" => Contents::Nothing,
            "new" => Contents::NewDatabases,
            _ => Contents::UsedDatabases,
        },
        containers: containers(&records)?,
    };
    match words[0] {
        "files" => node.check_files(&records, || 20 << 20),
        "starters" => node.check_starters(&records),
        "policies" => Ok(node.policy_script()),
        _ => Ok(node.rollback_facts(|it| it.container.variables().remove("recorded"))),
    }
}

#[test]
fn scripts() {
    check_directory("testdata/old_containers", |line| {
        let answer = answer(line).unwrap_or_else(|error| format!("refused: {error}"));
        answer.lines().map(str::to_owned).collect()
    });
}
