use std::time::Duration;

use super::*;

fn parsed(text: &str) -> (Result<Configuration, Vec<String>>, Vec<String>) {
    let mut warnings = Vec::new();
    (parse(text.as_bytes(), &mut warnings), warnings)
}

#[test]
fn written_configuration_is_parsed_unchanged() {
    let text = r#"{"remotes":{"ptcp:6641":{"inactivity-probe":7000,"read-only":true,"role":"r"},
            "db:D,T,c":null},
          "databases":{"a.db":null,"b.db":{"service-model":"standalone"},
            "R":{"service-model":"relay","source":{"tcp:[::1]:1,unix:b":{"dscp":7}}},
            "c.db":{"service-model":"active-backup","backup":true,"exclude-tables":["T","U"],
              "source":{"unix:x":{"max-backoff":2000}}}}}"#;
    let (configuration, warnings) = parsed(text);
    let mut configuration = configuration.expect("a configuration");
    assert_eq!(warnings, [""; 0]);
    let options = &configuration.remotes["ptcp:6641"];
    assert_eq!(options.probe_interval, Some(Duration::from_secs(7)));
    assert!(options.read_only && options.role.as_deref() == Some("r"));
    let relay = configuration.databases["R"]
        .source
        .clone()
        .expect("a source");
    assert_eq!(relay.options.dscp, 7);
    assert_eq!(
        configuration.databases["c.db"].exclude.as_deref(),
        Some("T,U")
    );
    configuration.sync = SyncConfig {
        from: Some("unix:x".to_owned()),
        exclude: Some("T".to_owned()),
        backup: true,
    };
    let written = write(&configuration);
    assert_eq!(parse(&written, &mut Vec::new()), Ok(configuration.clone()));
    // With the byte order mark of some editors.
    let marked = ["\u{feff}".as_bytes(), &written].concat();
    assert_eq!(parse(&marked, &mut Vec::new()), Ok(configuration));
}

#[test]
fn errors_are_those_of_ovsdb_server() {
    let failed = "config: failed to parse 'databases'";
    for (text, lines) in [
        ("[]", &["configuration in a file must be a JSON object"][..]),
        (
            r#"{"remotes":1}"#,
            &[
                "config: 'remotes' is not a JSON object",
                "config: failed to parse 'remotes'",
            ],
        ),
        (
            r#"{"databases":{"d":{"service-model":"x"}}}"#,
            &[
                "Unrecognized database service model: 'x'",
                "syntax \"{\"service-model\":\"x\"}\": syntax error: Parsing database d failed: \
                     'x' is not a valid service model",
                failed,
            ],
        ),
        (
            r#"{"databases":{"d":{"service-model":"active-backup","backup":true}}}"#,
            &[
                "syntax \"{\"backup\":true,\"service-model\":\"active-backup\"}\": syntax error: \
                     Parsing database d failed: Required 'source' member is missing.",
                failed,
            ],
        ),
        (
            r#"{"databases":{"d":{"y":1}}}"#,
            &[
                "syntax \"{\"y\":1}\": syntax error: Parsing database d failed: Member 'y' is \
                     present but not allowed here.",
                failed,
            ],
        ),
    ] {
        assert_eq!(
            parsed(text).0,
            Err(lines.iter().map(|l| (*l).to_owned()).collect())
        );
    }
    let (configuration, warnings) = parsed(r#"{"remotes":{"ptcp:1":{"x":1}}}"#);
    assert!(configuration.is_ok());
    assert_eq!(
        warnings,
        [
            "syntax \"{\"x\":1}\": syntax error: Parsing JSON-RPC options failed: Member 'x' is present but not allowed here."
        ]
    );
}
