use super::*;

fn parse(text: &str) -> SettingsFile {
    SettingsFile::parse(text.as_bytes())
}

#[test]
fn each_way_to_save_a_value_reads_the_same() {
    let utf16 = "\u{feff}OVN_DBDIR=/a b#c\r\n".encode_utf16();
    let utf16: Vec<_> = utf16.flat_map(u16::to_le_bytes).collect();
    let texts = [
        "OVN_DBDIR=/a b#c",
        "\u{feff}OVN_DBDIR=/a b#c\r\n",
        "# one\rOVN_DBDIR=/a b#c\r; two\r",
        "\t export  OVN_DBDIR = '/a b#c' # it's here\n",
        "OVN_DBDIR=\"/a b#c\"\n",
        "OVN_DBDIR=“/a b#c”\u{a0}\n",
        "OVN_DBDIR=/a\\ b#c\t# TS_NUM=2\n",
        "OVN_DBDIR=/a \\\nb#c\n",
        "OVN_DBDIR=\"/a\nb#c\"\n",
        "OVN_DBDIR=/old\nOVN_DBDIR=/a b#c\n",
    ];
    let others = [&utf16[..], b"# M\xfcnchen\nOVN_DBDIR=/a b#c # \xfc"];
    for bytes in texts.map(str::as_bytes).into_iter().chain(others) {
        let file = SettingsFile::parse(bytes);
        assert_eq!(file.errors().next(), None, "{file:?}");
        assert_eq!(
            file.values(),
            [("OVN_DBDIR".into(), "/a b#c".into())].into()
        );
    }
}

#[test]
fn mistakes_are_named_with_their_line_and_without_their_value() {
    for (line, reason) in [
        ("TS_NUM:secret", "write TS_NUM=VALUE"),
        ("plaintext secret", "write OVN_IC_DB_PLAINTEXT=VALUE"),
        ("secret", "write NAME=VALUE"),
        ("=secret", "write NAME=VALUE"),
        ("TS_NAME=\"secret", "no closing quotation mark"),
        ("TS_NAME='a' secret", "continues after"),
        ("TS_NAME=secret \\", "backslash"),
        ("TS_NAME=secret ENABLE_SSL=true", "another setting"),
        ("TS_NAME=secret\0", "not text"),
        ("PLAINTEXT=secret", "is named OVN_IC_DB_PLAINTEXT"),
        ("TS_NUMM=secret", "is named TS_NUM"),
        ("enable-tls=secret", "is named ENABLE_SSL"),
        ("PASSWORD=secret", "unknown setting PASSWORD"),
        ("PROTOCOL=secret", "a later line"),
    ] {
        let file = parse(&format!(
            "NODE_IPS=a,\\\r\nb\r\n{line}\nPROTOCOL=\"dual\"\n"
        ));
        let found: Vec<_> = file.errors().chain(file.warnings()).collect();
        assert!(
            matches!(&found[..], [(3, text)] if text.contains(reason) && !text.contains("secret")),
            "{line}: {found:?}"
        );
    }
}

#[test]
fn any_value_reads_back() {
    let parts = [
        "",
        "a",
        " #",
        "\"",
        "'",
        "\\",
        "\\ b",
        "$",
        "“",
        " TS_NUM=1",
    ];
    for start in parts.iter().flat_map(|a| parts.map(|b| format!("{a}{b}"))) {
        for value in parts.map(|end| format!("{start}{end}")) {
            let mut file = SettingsFile::default();
            file.set("TS_NAME", value.trim());
            assert_eq!(
                SettingsFile::parse(&file.to_bytes()).values()["TS_NAME"],
                value.trim()
            );
        }
    }
}

#[test]
fn change_replaces_each_form_of_a_variable_and_keeps_other_lines() {
    let mut file =
        parse("# image=a\n export TS_NUM=1\nTS_NAME='x' # why\nTS_NUM: 2\n PROTOCOL=dual");
    file.set("TS_NUM", "3");
    file.set("TS_NAME", "x");
    file.unset("PROTOCOL");
    file.set_note("image", "b");
    assert_eq!(file.to_bytes(), b"# image=b\nTS_NUM=3\nTS_NAME='x' # why\n");
}

#[test]
fn concurrent_changes_all_count_and_keep_link_and_mode() -> anyhow::Result<()> {
    use std::os::unix::fs::{PermissionsExt, symlink};

    let directory = tempfile::tempdir()?;
    let [path, target] = ["link", "target"].map(|it| directory.path().join(it));
    std::fs::write(&target, "")?;
    std::fs::set_permissions(&target, PermissionsExt::from_mode(0o640))?;
    symlink(&target, &path)?;
    let access = store::Access::of(&target);
    std::thread::scope(|scope| {
        for name in ["A", "B", "C", "D", "E", "F"] {
            let set = move |file: &mut SettingsFile| {
                file.set(name, "1");
                Ok(())
            };
            let path = &path;
            scope.spawn(move || store::edit(path, set).expect("changed"));
        }
    });
    assert_eq!(store::read(&target)?.unwrap_or_default().values().len(), 6);
    assert_eq!(store::Access::of(&target), access);
    Ok(())
}
