//! From a distribution's service to the container, and back.

use anyhow::Result;
use test_harness::manual::Site;

use crate::docker::mistakes::NodeHost;
use crate::docker::operations::prepared_hosts;

pub const TO_CONTAINER: &str = "migrate-service.md#move-to-the-container";
pub const TO_SERVICE: &str = "migrate-service.md#return-from-the-container";

/// Prints all that a command could change.
const STATE: &str = "state() { systemctl is-enabled ovn-ic-db || :; docker inspect -f {{.State.StartedAt}} ovn-ic-db || :
    find /etc/ovn /var/lib/ovn /var/backups -path '*/ovn_ic_*' ! -path '*/ovn_ic_backups*'; }";
/// Runs the command that the last refusal has printed, and that contains a word.
const FOLLOW: &str = r#"follow() { tr '`' '\n' </var/backups/said | grep -- "$1" | bash -e; }"#;

fn script(site: &Site, script: &str) -> Result<()> {
    site.script(&format!("{STATE}\n{FOLLOW}\n{script}"))
        .map(drop)
}

#[test]
fn no_move_serves_missing_or_outdated_data() -> Result<()> {
    let site = prepared_hosts()?;
    script(
        &site,
        "echo n | exits 1 'starts empty' script -qec 'ovn-ic-db-node start' /dev/null
        exits 1 'neither a container' ovn-ic-db-node roll-back",
    )?;
    site.start_old_service('A')?;
    script(
        &site,
        "ovn-ic-nbctl ts-add first; before=$(state)
        exits 1 'Stop the old servers' ovn-ic-db-node start; [ \"$before\" = \"$(state)\" ]
        systemctl stop ovn-ic-db; cp /etc/default/ovn-ic /var/backups/; sed -i 's/\"$/ --new\"/' /etc/default/ovn-ic
        exits 1 'decide who may connect' ovn-ic-db-node start; exits 1 0 grep -c OVN_DBDIR $file
        cp /var/backups/ovn-ic /etc/default/",
    )?;
    // This `docker` leaves an auxiliary file in place of starting the server, so the first start is undone.
    script(
        &site,
        r#"mkdir /var/backups/crash; cd /var/backups/crash
        printf '%s\n' '#!/bin/sh' '[ $1 != start ] || exec touch /var/lib/ovn/ovn_ic_events.jsonl' \
            'PATH=${PATH#*:}; exec docker "$@"' >docker; chmod +x docker
        PATH=$PWD:$PATH exits 1 'has exited' ovn-ic-db-node start; systemctl start ovn-ic-db; serves"#,
    )?;
    site.follow_on("A", TO_CONTAINER)?;
    script(
        &site,
        "ovn-ic-db-node set | grep -x OVN_IC_DB_LISTEN=0.0.0.0; ovn-ic-nbctl ts-add second
        grep -q second /var/lib/ovn/ovn_ic_nb_db.db; grep -q first /var/backups/ovn-before-*/ovn_ic_nb_db.db
        exits 2 'No such' ls /etc/ovn/ovn_ic_*
        systemctl enable ovn-ic-db; exits 0 'now disabled' ovn-ic-db-node start --if-changed
        ovn-ic-db-node unset OVN_DBDIR; exits 1 'nothing was stopped' ovn-ic-db-node start
        ovn-ic-db-node set OVN_DBDIR=/var/lib/ovn
        ovn-ic-db-node stop; exits 1 'Assertion failed' systemctl start ovn-ic-db",
    )?;
    site.follow_on("A", TO_SERVICE)?;
    script(
        &site,
        "ovn-ic-nbctl list Transit_Switch first second; systemctl is-enabled ovn-ic-db; before=$(state)
        test ! -e /etc/systemd/system/ovn-ic-db.service.d; ovn-ic-db-node roll-back; [ \"$before\" = \"$(state)\" ]
        ovn-ic-nbctl ts-add third; systemctl stop ovn-ic-db; ovn-ic-db-node unset OVN_IC_DB_LISTEN
        exits 0 OVN_IC_DB_LISTEN=0.0.0.0 ovn-ic-db-node start; ovn-ic-nbctl list Transit_Switch first second third",
    )
}

/// Version 0.10.0 has asked for such a copy.
#[test]
fn copied_databases_stay_current_until_a_rollback() -> Result<()> {
    let site = prepared_hosts()?;
    site.start_old_service('A')?;
    script(
        &site,
        "systemctl stop ovn-ic-db; cp -p /var/lib/ovn/*.db /etc/ovn/; ovn-ic-db-node start; ovn-ic-nbctl ts-add newer
        ovn-ic-db-node stop; ovn-ic-db-node set OVN_DBDIR=/var/lib/ovn; exits 1 'may be newer' ovn-ic-db-node start
        ovn-ic-db-node unset OVN_DBDIR; touch /var/lib/ovn/ovn_ic_sb_db.db; before=$(state)
        echo OVN_DBDIR=/srv >>/etc/default/ovn-ic; exits 1 'OVN_DBDIR to /srv' ovn-ic-db-node roll-back
        sed -i /OVN_DBDIR/d /etc/default/ovn-ic; exits 1 'may be newer' ovn-ic-db-node start
        exits 1 'newer than both' ovn-ic-db-node roll-back; [ \"$before\" = \"$(state)\" ]
        follow 'mv --backup'",
    )?;
    site.follow_on("A", TO_SERVICE)?;
    site.follow_on("A", TO_CONTAINER)?;
    script(
        &site,
        "ovn-ic-nbctl list Transit_Switch newer; ovn-ic-db-node set | grep -x OVN_DBDIR=/var/lib/ovn",
    )
}
