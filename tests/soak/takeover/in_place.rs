//! The manual's procedures for clusters, on hosts that serve the distribution's directory.

use std::fs;

use anyhow::{Context, Result, ensure};
use test_harness::container::debian_host::DebianHost;
use test_harness::manual::{Site, missing, steps};

use crate::docker::mistakes::NodeHost;
use crate::docker::operations::prepared_hosts;
use crate::docker::operations::services::TO_CONTAINER;
use crate::docker::package::takeover::migrate;

/// Three hosts, the first of which has been migrated with the switch `kept`.
trait Hosts {
    fn follow(&self, link: &str) -> Result<()>;
    fn run_on(&self, host: char, line: &str) -> Result<()>;
    /// Replaces a host by a blank one that is prepared.
    fn replace(&self, host: char) -> Result<()>;
}

/// Checks that all hosts serve these switches from the distribution's directory, and adds the last one first.
fn check(hosts: &impl Hosts, switches: &[&str]) -> Result<()> {
    let (last, all) = (switches[switches.len() - 1], switches.join(" "));
    let until = |line: String| format!("timeout 100 sh -c 'until {line}; do sleep 0.2; done'");
    let nbctl = "ovn-ic-nbctl --no-leader-only";
    hosts.run_on('C', &until(format!("{nbctl} --may-exist ts-add {last}")))?;
    for host in "ABC".chars() {
        hosts.run_on(host, &until(format!("{nbctl} list Transit_Switch {all}")))?;
        let has_file = format!("grep -q {last} /var/lib/ovn/ovn_ic_nb_db.db");
        hosts.run_on(host, &format!("{has_file} && ! ls /etc/ovn/ovn_ic_*"))?;
    }
    Ok(())
}

fn grow_and_recover(hosts: &impl Hosts) -> Result<()> {
    hosts.follow("nodes.md#grow-from-one-node-to-three")?;
    hosts.follow("nodes.md#start-the-new-nodes")?;
    check(hosts, &["kept", "grown"])?;

    hosts.replace('B')?;
    hosts.replace('C')?;
    hosts.follow("lost-majority.md#one-node-is-left")?;
    check(hosts, &["kept", "grown", "recovered"])?;

    // A and B keep their settings, and so the directory.
    hosts.follow("backup.md#back-up-now")?;
    hosts.replace('C')?;
    hosts.follow("lost-majority.md#all-nodes-are-lost")?;
    check(hosts, &["kept", "grown", "recovered", "restored"])
}

impl Hosts for Site {
    fn follow(&self, link: &str) -> Result<()> {
        self.follow_on("ABC", link)
    }

    fn run_on(&self, host: char, line: &str) -> Result<()> {
        let (status, said) = self.run(host, line)?;
        ensure!(status == Some(0), "{host}# {line}\n{said}");
        Ok(())
    }

    fn replace(&self, host: char) -> Result<()> {
        self.lose(host)?;
        // The directory itself stays, as the machine has it mounted.
        for entry in fs::read_dir(self.place(host).path().join("lib"))? {
            let path = entry?.path();
            fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path))?;
        }
        Ok(())
    }
}

#[test]
#[ignore = "too slow for make test: make migration-test"]
fn containers_grow_and_recover() -> Result<()> {
    let site = prepared_hosts()?;
    site.start_old_service('A')?;
    site.script("ovn-ic-nbctl ts-add kept")?;
    site.follow_on("A", TO_CONTAINER)?;
    grow_and_recover(&site)
}

/// Hosts with the package. They have no SSH server, so the test carries what `ssh` on A would send.
struct Packages<'a>([&'a DebianHost; 3]);

const SSH: &str = r#"printf '%s\n' '#!/bin/sh' 'to=${1#root@}; shift; echo "$* <<\END" >/opt/$to; cat >>/opt/$to' \
    'echo END >>/opt/$to' | install /dev/stdin /usr/local/sbin/ssh"#;

impl Packages<'_> {
    fn host(&self, name: char) -> Result<&DebianHost> {
        Ok(self.0["ABC".find(name).context("no such host")?])
    }

    /// Returns a text of the manual with the addresses of these hosts.
    fn here(&self, text: &str) -> Result<String> {
        let mut text = text.to_owned();
        for (number, host) in (3..).zip(self.0) {
            let address = host.address()?.to_string();
            text = text.replace(&format!("192.168.65.{number}"), &address);
        }
        Ok(text)
    }

    fn deliver(&self) -> Result<()> {
        for host in &self.0[1..] {
            let file = tempfile::NamedTempFile::new()?;
            fs::write(
                &file,
                self.0[0].run(&format!("cat /opt/{}", host.address()?))?,
            )?;
            host.copy_file(file.path(), "/opt/received")?;
            host.run("sh /opt/received")?;
        }
        Ok(())
    }
}

impl Hosts for Packages<'_> {
    fn follow(&self, link: &str) -> Result<()> {
        for step in steps(link)? {
            let (host, command) = (self.host(step.host.parse()?)?, self.here(&step.command)?);
            let printed = Result::<Vec<_>>::from_iter(step.printed.iter().map(|it| self.here(it)))?;
            step.perform(|| {
                let said = host.run(&format!("{command}; [ $? = {} ]", step.status))?;
                ensure!(missing(&printed, &said).is_none(), "{command}: {said}");
                Ok(())
            })?;
            if command.contains("copy-to") {
                self.deliver()?;
            }
        }
        Ok(())
    }

    fn run_on(&self, host: char, line: &str) -> Result<()> {
        self.host(host)?.run(line).map(drop)
    }

    fn replace(&self, host: char) -> Result<()> {
        let host = self.host(host)?;
        host.apt("purge ovn-ic-db-server")?;
        host.run("rm -rf /etc/ovn /var/lib/ovn /etc/systemd/system/ovn-*.service.d")?;
        host.apt("install /mnt/0.0.1.deb").map(drop)
    }
}

#[test]
#[ignore = "too slow for make test: make migration-test"]
fn packages_grow_and_recover() -> Result<()> {
    let test = |hosts: [&DebianHost; 3]| {
        migrate(hosts[0])?;
        hosts[0].run(SSH)?;
        for host in &hosts[1..] {
            host.apt("install /mnt/0.0.1.deb")?;
        }
        let packages = Packages(hosts);
        grow_and_recover(&packages)?;

        // Another node replaces a lost settings file, with the directory.
        hosts[1].run("rm /etc/default/ovn-ic-db")?;
        hosts[0].run(&packages.here("ovn-ic-db-node copy-to 192.168.65.4 192.168.65.5")?)?;
        packages.deliver()?;
        hosts[1].run("systemctl restart ovn-ic-db && ovn-ic-db-node wait")?;
        check(&packages, &["kept", "restored", "repaired"])
    };
    let on_host = |test: &dyn Fn(&DebianHost) -> Result<()>| DebianHost::test("bookworm-ovn", test);
    on_host(&|a| on_host(&|b| on_host(&|c| test([a, b, c]))))
}
