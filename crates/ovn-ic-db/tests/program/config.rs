//! Tests of the settings file, `config check`, and both ends of `copy-to`.

use std::fs::{self, File};
use std::net::TcpListener;

use anyhow::{Result, ensure};
use test_harness::cli::Cli;
use test_harness::fixtures::tls_rows::with_tls_rows;
use test_harness::node::Node;
use test_harness::wait::wait_for;

const CHECK: &str = "config check --nb-port=0 --sb-port=0";

fn with_file(node: Node, text: &str) -> Result<(Node, Cli)> {
    let path = node.path("my settings");
    fs::write(&path, text)?;
    let node = node.set("OVN_IC_DB_CONFIG", &path.to_string_lossy());
    let cli = node.container_cli().at(node.folder());
    Ok((node, cli))
}

#[test]
fn check_names_the_tls_limits_of_kube_ovn_as_ignored() -> Result<()> {
    let node = Node::new()?
        .set("TLS_MIN_VERSION", "TLS13")
        .set("TLS_CIPHER_SUITES", "")
        .set("TLS_CURVE_PREFERENCES", "X25519MLKEM768");
    let words = "TLS_MIN_VERSION, TLS_CURVE_PREFERENCES are ignored";
    node.container_cli().expect(CHECK, 0, words)?;
    Ok(())
}

#[test]
fn check_predicts_the_next_start_while_a_server_runs() -> Result<()> {
    let text = "\u{feff} export TS_NUM='2' # two\r\nOVN_IC_DB_LISTEN=overridden\r\nTZ=UTC\r\n";
    let (mut node, cli) = with_file(Node::new()?, text)?;
    cli.expect(CHECK, 0, "would succeed")?;
    ensure!(!node.path("db").exists());
    node.start()?;
    ensure!(node.switches()?.contains("ts1"));
    let environment = fs::read_to_string(format!("/proc/{}/environ", node.pids()[0]))?;
    ensure!(environment.contains("TZ=UTC"));
    cli.wait(CHECK, 0, "has the same settings")?;

    let taken = TcpListener::bind("127.0.0.1:0")?;
    let taken = format!("OVN_IC_DB_HTTP={}", taken.local_addr()?);
    let mistakes = [
        ("TS_NUM=3", 0, "TS_NUM: 2 -> 3"),
        ("TS_NUMM=3", 0, "is named TS_NUM"),
        ("PLAINTEXT=refuse", 2, "is named OVN_IC_DB_PLAINTEXT"),
        ("TS_NUM=three", 2, "line 4: TS_NUM=three"),
        ("TS_NUM: 3", 2, "line 4: not an assignment"),
        ("ENABLE_SSL=true\nOVN_IC_DB_PRIVATE_KEY=lost", 1, "lost"),
        (&taken, 1, "in use"),
    ];
    for (line, status, words) in mistakes {
        fs::write(node.path("my settings"), format!("{text}{line}"))?;
        cli.wait(CHECK, status, words)?;
        cli.expect("health", 0, "healthy")?;
    }
    node.stop()?;
    for (line, status, words) in mistakes.into_iter().filter(|it| it.1 != 0) {
        fs::write(node.path("my settings"), format!("{text}{line}"))?;
        let (found, said) = node.run_to_end()?;
        ensure!(found == status && said.contains(words), "{line}: {said}");
    }
    fs::remove_file(node.path("my settings"))?;
    ensure!(node.run_to_end()?.0 == 2);
    Ok(())
}

#[test]
fn own_address_is_not_advised_for_plaintext_if_a_row_serves_it() -> Result<()> {
    for (row, is_advised) in [("127.0.0.2", false), ("127.0.0.3", true)] {
        let (node, nb, sb) = with_tls_rows(&format!(r#"{{"target":"pssl:PORT:{row}"}}"#))?;
        let settings = "NODE_IPS=127.0.0.2\nLOCAL_IP=127.0.0.2\nOVN_IC_DB_PLAINTEXT=allow";
        let (_node, cli) = with_file(node, settings)?;
        let (_, said) = cli.run(&format!(
            "config check --listen=127.0.0.1 --nb-port={nb} --sb-port={sb}"
        ))?;
        ensure!(
            said.contains("OVN_IC_DB_LISTEN lacks 127.0.0.2") == is_advised,
            "{said}"
        );
    }
    Ok(())
}

#[test]
fn files_of_a_member_refuse_another_address_and_another_cluster() -> Result<()> {
    let mut nodes = [Node::new()?.single_member()?, Node::new()?.single_member()?];
    for (node, address) in nodes.iter_mut().zip(["127.0.0.1", "127.0.0.2"]) {
        node.start()?;
        node.cli().wait("health", 0, "leader")?;
        let text = format!(
            "OVN_DBDIR={}\nLOCAL_IP={address}\nNODE_IPS=127.0.0.1,127.0.0.2",
            node.path("db").display()
        );
        fs::write(node.path("file"), text)?;
    }
    let cli = nodes[0].container_cli().at(nodes[0].folder());
    cli.expect(CHECK, 0, "would succeed")?;
    let copy = format!(
        "node-helper {} send tls | ovn-ic-db node-helper file receive tls 127.0.0.1",
        nodes[1].path("file").display()
    );
    cli.expect(&copy, 1, "another cluster")?;
    cli.expect(
        "node-helper rebuilt set NODE_IPS=127.0.0.1,127.0.0.2 LOCAL_IP=127.0.0.2 OVN_DBDIR=none",
        0,
        "",
    )?;
    cli.expect(
        "node-helper rebuilt send tls | ovn-ic-db node-helper file receive tls 127.0.0.1",
        1,
        "run copy-to on a member",
    )?;
    cli.expect(&format!("{copy} --force"), 0, "")?;
    cli.expect(
        "node-helper file directory",
        0,
        &nodes[0].path("db").to_string_lossy(),
    )?;
    cli.expect("node-helper file set-aside", 1, "lock")?;
    let moved = cli
        .set("LOCAL_IP", "127.0.0.2")
        .set("NODE_IPS", "127.0.0.2");
    moved.expect(CHECK, 1, "is the file of the member at")?;
    Ok(())
}

#[test]
fn only_a_blank_receiver_takes_the_directory_of_the_sender() -> Result<()> {
    let node = Node::new()?;
    let script = r#"
        set -ex
        helper() { ovn-ic-db node-helper "$@" </dev/null; }
        gets() {
            echo OVN_DBDIR=own >b
            helper a send tls | ovn-ic-db node-helper b receive tls 127.0.0.2
            grep -x OVN_DBDIR=$1 b
        }
        helper a set NODE_IPS=127.0.0.1,127.0.0.2 LOCAL_IP=127.0.0.1 OVN_DBDIR=sent
        gets sent
        mkdir -p own/aside-1; gets own
        rm -r own; mkdir sent; touch sent/ovn_ic_nb_db.db; gets own"#;
    let (status, said) = Cli::new().at(node.folder()).shell(script)?;
    ensure!(status == 0, "{said}");
    Ok(())
}

#[test]
fn receiver_takes_only_a_whole_message_with_usable_keys() -> Result<()> {
    let mut node = Node::started()?;
    node.stop()?;
    let script = r#"
        set -x
        helper() { ovn-ic-db node-helper "$@"; }
        receive() { helper b receive tls 127.0.0.2; }
        refused() { ! receive && cmp b b.first && diff -r tls first; }
        ovn-ic-db pki first; ovn-ic-db pki second; cp -r first tls
        helper a set NODE_IPS=127.0.0.1,127.0.0.2 LOCAL_IP=127.0.0.1 OVN_DBDIR=db ENABLE_SSL=true \
            OVN_IC_DB_PRIVATE_KEY=tls/key OVN_IC_DB_CERTIFICATE=tls/cert OVN_IC_DB_CA_CERT=tls/cacert
        printf '# mine\nOVN_DBDIR=db\nTS_NUM=2\n' | tee b >b.first
        helper a send second >message
        for size in 0 100 -2; do head -c $size message | refused; done
        cp -r second mixed; cp first/key mixed
        helper a send mixed | refused
        sed 's,"cakey","../cakey",' message | refused
        receive <message | grep 'TS_NUM: 2 -> (unset)'
        receive <message | grep already
        diff -r tls second; diff -r tls.before-* first; cmp b.before b.first
        grep mine b; grep -x LOCAL_IP=127.0.0.2 b; [ "$(stat -c %a tls/key)" = 640 ]
        chmod 710 second; helper a send second | helper b receive new 127.0.0.2; [ "$(stat -c %a new)" = 710 ]"#;
    let (status, said) = Cli::new().at(node.folder()).shell(script)?;
    ensure!(status == 0, "{said}");
    Ok(())
}

#[test]
fn check_reads_the_environment_files_of_the_service() -> Result<()> {
    let directory = tempfile::tempdir()?;
    fs::write(directory.path().join("file"), "TS_NUM=2\n")?;
    // systemd ignores the second line.
    let extra = "TS_NUM=many\nexport TS_NUM=4\n";
    fs::write(directory.path().join("extra"), extra)?;
    let check = "node-helper file check stopped TS_NUM=3 'extra (ignore_errors=no)'";
    Cli::new()
        .at(directory.path())
        .expect(check, 1, "TS_NUM=many")?;
    Ok(())
}

#[test]
fn large_log_is_rotated() -> Result<()> {
    let mut node = Node::started()?;
    let log = node.path("log/ovsdb-server-ic-nb.log");
    File::options().write(true).open(&log)?.set_len(51 << 20)?;
    wait_for("a new log file", || {
        Ok(fs::metadata(&log).ok().filter(|it| it.len() < 1 << 20))
    })?;
    node.wait_for_log("nb", "opened log file")?;
    ensure!(log.with_added_extension("old").exists());
    Ok(())
}
