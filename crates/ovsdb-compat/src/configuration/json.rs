//! Configurations as JSON: the file of `--config-file`, and the one that a worker saves for the next one. Errors are
//! those of `ovsdb-server`.

use std::fmt::Display;

use ovsdb::json::{Document, Json, JsonKind, SyntaxError, write};
use ovsdb::members::{Kinds, Members};
use ovsdb_server::remote_context::SessionOptions;
use ovsdb_server::remotes::DefaultOptions;
use ovsdb_server::remotes::DesiredRemotes;

use super::{Configuration, DatabaseConfig, ServiceModel, SyncConfig, Upstream};

/// Maximum size of a configuration file, in bytes. A larger file is an error.
pub const MAX_SIZE: usize = 16 << 20;

/// Parses a configuration. Errors that `ovsdb-server` tolerates are added to `warnings`.
///
/// # Errors
/// The log lines of `ovsdb-server` for the first error.
pub fn parse(text: &[u8], warnings: &mut Vec<String>) -> Result<Configuration, Vec<String>> {
    let text = &*ovsdb_util::text::to_utf8(text);
    let document = Document::parse(text).map_err(|error| {
        vec![format!(
            "config: reading JSON failed ({})",
            describe(text, &error)
        )]
    })?;
    let root = document.root();
    if root.kind() != JsonKind::Object {
        let line = "configuration in a file must be a JSON object";
        return Err(vec![line.to_owned()]);
    }
    let mut remotes = DesiredRemotes::new();
    parse_remotes(root.member("remotes"), &mut remotes, warnings)
        .map_err(|line| vec![line, "config: failed to parse 'remotes'".to_owned()])?;
    let mut configuration = Configuration {
        remotes,
        ..Configuration::default()
    };
    let databases = root.member("databases");
    if let Some(databases) = databases.filter(|json| json.kind() != JsonKind::Null) {
        if databases.kind() != JsonKind::Object {
            let line = "config: 'databases' is not a JSON object or null".to_owned();
            return Err(vec![line, "config: failed to parse 'databases'".to_owned()]);
        }
        for (name, json) in databases.members() {
            let name = name.string().unwrap_or_default().into_owned();
            let config = parse_database(&name, json, warnings).map_err(|mut lines| {
                lines.push("config: failed to parse 'databases'".to_owned());
                lines
            })?;
            configuration.databases.insert(name, config);
        }
    }
    let string = |name| {
        let json: Option<Json<'_>> = root.member(name);
        json.and_then(Json::string).map(|text| text.into_owned())
    };
    configuration.sync = SyncConfig {
        from: string("sync_from"),
        exclude: string("sync_exclude"),
        backup: root.member("is_backup").and_then(Json::boolean) == Some(true),
    };
    Ok(configuration)
}

/// Describes a syntax error and its position, as `ovsdb-server`: lines and columns count from 0.
fn describe(text: &[u8], error: &SyntaxError) -> String {
    let before = &text[..error.offset.min(text.len())];
    let line = before.iter().filter(|byte| **byte == b'\n').count();
    let column = before
        .iter()
        .rev()
        .take_while(|byte| **byte != b'\n')
        .count();
    let SyntaxError { offset, reason } = error;
    format!("line {line}, column {column}, byte {offset}: {reason}")
}

fn parse_remotes(
    json: Option<Json<'_>>,
    remotes: &mut DesiredRemotes,
    warnings: &mut Vec<String>,
) -> Result<(), String> {
    let Some(json) = json.filter(|json| json.kind() != JsonKind::Null) else {
        return Ok(());
    };
    if json.kind() != JsonKind::Object {
        return Err("config: 'remotes' is not a JSON object".to_owned());
    }
    for (name, json) in json.members() {
        let name = name.string().unwrap_or_default().into_owned();
        let mut options = DefaultOptions::OVSDB_SERVER.of(&name);
        match json.kind() {
            JsonKind::Object => parse_options(json, &mut options, true, warnings),
            JsonKind::Null => {}
            _ => {
                let line = "JSON-RPC options are not a JSON object or null";
                return Err(format!("{name}: {line}"));
            }
        }
        remotes.insert(name, options);
    }
    Ok(())
}

/// Reads the options of a connection. With `sessions` they include those that restrict clients.
fn parse_options(
    json: Json<'_>,
    options: &mut SessionOptions,
    sessions: bool,
    warnings: &mut Vec<String>,
) {
    let members = Members::new(json, &"JSON-RPC options");
    let integer = |name| {
        let json = members.optional(name, Kinds::INTEGER);
        json.and_then(Json::integer)
    };
    if let Some(milliseconds) = integer("max-backoff") {
        options.set_max_backoff(milliseconds);
    }
    if let Some(milliseconds) = integer("inactivity-probe") {
        options.set_inactivity_probe(milliseconds);
    }
    if let Some(dscp) = integer("dscp").and_then(|dscp| u8::try_from(dscp).ok())
        && dscp <= 63
    {
        options.dscp = dscp;
    }
    if sessions {
        if let Some(json) = members.optional("read-only", Kinds::BOOLEAN) {
            options.read_only = json.boolean() == Some(true);
        }
        if let Some(role) = members.optional("role", Kinds::STRING) {
            let role = role.string().filter(|role| !role.is_empty());
            options.role = role.map(|role| role.into_owned());
        }
    }
    if let Err(error) = members.finish() {
        warnings.push(error.to_string());
    }
}

fn parse_database(
    name: &str,
    json: Json<'_>,
    warnings: &mut Vec<String>,
) -> Result<DatabaseConfig, Vec<String>> {
    let mut config = DatabaseConfig::default();
    if json.kind() == JsonKind::Null {
        return Ok(config);
    }
    let mut lines = Vec::new();
    let what = format!("database {name}");
    let what: &dyn Display = &what;
    let members = Members::new(json, &what);
    if let Some(model) = members.optional("service-model", Kinds::STRING) {
        let model = model.string().unwrap_or_default();
        config.model = ServiceModel::parse(&model);
        if config.model.is_none() {
            lines.push(format!("Unrecognized database service model: '{model}'"));
            members.fail(format!("'{model}' is not a valid service model"));
        }
    }
    if config.model == Some(ServiceModel::ActiveBackup) {
        let backup = members.required("backup", Kinds::BOOLEAN);
        config.backup = backup.and_then(Json::boolean) == Some(true);
        if let Some(exclude) = members.optional("exclude-tables", Kinds::ARRAY) {
            let tables: Option<Vec<_>> = exclude.elements().map(Json::string).collect();
            match tables {
                Some(tables) => config.exclude = Some(tables.join(",")),
                None => members.fail("'exclude-tables' must contain strings".to_owned()),
            }
        }
    }
    if let Some(model @ (ServiceModel::ActiveBackup | ServiceModel::Relay)) = config.model {
        // An active database needs no source: it replicates nothing.
        let needed = model == ServiceModel::Relay || config.backup;
        let source = if needed {
            members.required("source", Kinds::OBJECT)
        } else {
            members.optional("source", Kinds::OBJECT)
        };
        if let Some(source) = source {
            config.source = parse_source(source, model, &members, warnings);
        }
    }
    match members.finish() {
        Ok(()) => Ok(config),
        Err(error) => {
            lines.push(error.to_string());
            Err(lines)
        }
    }
}

fn parse_source(
    json: Json<'_>,
    model: ServiceModel,
    members: &Members<'_>,
    warnings: &mut Vec<String>,
) -> Option<Upstream> {
    let mut all = json.members();
    let (Some((name, options)), None) = (all.next(), all.next()) else {
        members.fail("'source' should be an object with exactly one element".to_owned());
        return None;
    };
    let mut source = Upstream::new(&name.string()?, model);
    match options.kind() {
        JsonKind::Object => parse_options(options, &mut source.options, false, warnings),
        JsonKind::Null => {}
        _ => members.fail("JSON-RPC options is not a JSON object or null".to_owned()),
    }
    Some(source)
}

/// Returns a configuration as JSON, for [`parse`].
pub fn write(configuration: &Configuration) -> Vec<u8> {
    let mut out = Vec::new();
    let mut object = write::ObjectWriter::open(&mut out);
    let mut remotes = write::ObjectWriter::open(object.member("remotes"));
    for (name, options) in &configuration.remotes {
        write_options(remotes.member(name), options, true);
    }
    remotes.close();
    let mut databases = write::ObjectWriter::open(object.member("databases"));
    for (name, config) in &configuration.databases {
        write_database(databases.member(name), config);
    }
    databases.close();
    write::boolean(object.member("is_backup"), configuration.sync.backup);
    for (name, value) in [
        ("sync_from", &configuration.sync.from),
        ("sync_exclude", &configuration.sync.exclude),
    ] {
        if let Some(value) = value {
            write::string(object.member(name), value);
        }
    }
    object.close();
    out
}

fn write_options(out: &mut Vec<u8>, options: &SessionOptions, sessions: bool) {
    let milliseconds =
        |duration: std::time::Duration| i64::try_from(duration.as_millis()).unwrap_or(i64::MAX);
    out.extend_from_slice(b"{\"max-backoff\":");
    write::integer(out, milliseconds(options.max_backoff));
    out.extend_from_slice(b",\"inactivity-probe\":");
    write::integer(out, options.probe_interval.map_or(0, milliseconds));
    out.extend_from_slice(b",\"dscp\":");
    write::integer(out, options.dscp.into());
    if sessions {
        out.extend_from_slice(b",\"read-only\":");
        write::boolean(out, options.read_only);
        if let Some(role) = &options.role {
            out.extend_from_slice(b",\"role\":");
            write::string(out, role);
        }
    }
    out.push(b'}');
}

fn write_database(out: &mut Vec<u8>, config: &DatabaseConfig) {
    let Some(model) = config.model else {
        out.extend_from_slice(b"{}");
        return;
    };
    out.extend_from_slice(b"{\"service-model\":");
    write::string(out, model.name());
    if let Some(source) = &config.source
        && matches!(model, ServiceModel::ActiveBackup | ServiceModel::Relay)
    {
        out.extend_from_slice(b",\"source\":{");
        write::string(out, &source.remotes);
        out.push(b':');
        write_options(out, &source.options, false);
        out.push(b'}');
    }
    if model == ServiceModel::ActiveBackup {
        if let Some(exclude) = &config.exclude {
            out.extend_from_slice(b",\"exclude-tables\":");
            let tables = exclude.split([',', ' ']).filter(|table| !table.is_empty());
            write::array(out, tables, write::string);
        }
        out.extend_from_slice(b",\"backup\":");
        write::boolean(out, config.backup);
    }
    out.push(b'}');
}

#[cfg(test)]
mod tests;
