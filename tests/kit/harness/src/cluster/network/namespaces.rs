//! One network namespace for each node, and one for a router between them.
//!
//! Node `i` has the address 10.77.(i + 1).1 on its own link to the router, which has 10.77.(i + 1).254. A routing rule
//! cuts one direction between two nodes: it drops the packets silently, as a broken link does. So the test needs no
//! firewall.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::slow::{DEVICE, Pace, SINK_PORT, SlowLinks};
use crate::namespace::Namespace;

/// The namespaces of one cluster.
#[derive(Debug)]
pub struct Namespaces {
    router: Namespace,
    nodes: Vec<Namespace>,
    cut: Mutex<BTreeSet<(usize, usize)>>,
    slow: OnceLock<SlowLinks>,
}

impl Namespaces {
    /// Creates the namespaces and the links.
    ///
    /// # Errors
    /// If the machine does not permit namespaces, or a program is missing.
    pub fn make(nodes: usize) -> Result<Self> {
        let router = Namespace::network()?;
        router.run(&["sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward"], "")?;
        router.ip("link set lo up\n")?;
        let mut made = Self {
            router,
            nodes: Vec::new(),
            cut: Mutex::default(),
            slow: OnceLock::new(),
        };
        for number in 0..nodes {
            made.add(number)?;
        }
        Ok(made)
    }

    fn add(&mut self, number: usize) -> Result<()> {
        let node = self.router.inner()?;
        let (link, pid) = (format!("node{number}"), node.pid());
        let (own, gateway) = (Self::address(number), gateway(number));
        self.router.ip(&format!(
            "link add {link} type veth peer name eth0 netns {pid}\n\
             addr add {gateway}/24 dev {link}\n\
             link set {link} up\n"
        ))?;
        node.ip(&format!(
            "link set lo up\n\
             addr add {own}/24 dev eth0\n\
             link set eth0 up\n\
             route add default via {gateway}\n"
        ))?;
        self.nodes.push(node);
        Ok(())
    }

    /// Returns the address of a node.
    #[must_use]
    pub fn address(node: usize) -> Ipv4Addr {
        Ipv4Addr::new(10, 77, node as u8 + 1, 1)
    }

    /// Returns the start of a command line that runs at a node.
    ///
    /// # Panics
    /// If there is no such node.
    #[must_use]
    pub fn at_node(&self, node: usize) -> Vec<OsString> {
        self.nodes[node].enter()
    }

    /// Returns the start of a command line that runs at the router.
    #[must_use]
    pub fn at_router(&self) -> Vec<OsString> {
        self.router.enter()
    }

    /// Returns the namespace of the router.
    #[must_use]
    pub fn router(&self) -> &Namespace {
        &self.router
    }

    /// Returns the namespace of a node.
    ///
    /// # Panics
    /// If there is no such node.
    #[must_use]
    pub fn node(&self, node: usize) -> &Namespace {
        &self.nodes[node]
    }

    /// Drops all packets from one node to another from now on.
    ///
    /// # Errors
    /// If `ip` fails.
    pub fn cut(&self, from: usize, to: usize) -> Result<()> {
        if self.lock().insert((from, to)) {
            self.router.ip(&rule("add", from, to))?;
        }
        Ok(())
    }

    /// Forwards the packets from one node to another again.
    ///
    /// # Errors
    /// If `ip` fails.
    pub fn mend(&self, from: usize, to: usize) -> Result<()> {
        if self.lock().remove(&(from, to)) {
            self.router.ip(&rule("del", from, to))?;
        }
        Ok(())
    }

    /// Cuts both directions between a node and all others.
    ///
    /// # Errors
    /// If `ip` fails.
    pub fn isolate(&self, node: usize) -> Result<()> {
        self.cut_between(node, 0..self.nodes.len())
    }

    /// Cuts both directions between a node and some others, all at once.
    ///
    /// # Errors
    /// If `ip` fails.
    pub fn cut_between(&self, node: usize, others: impl Iterator<Item = usize>) -> Result<()> {
        let lines: String = others
            .filter(|other| *other != node)
            .flat_map(|other| [(node, other), (other, node)])
            .filter(|direction| self.lock().insert(*direction))
            .map(|(from, to)| rule("add", from, to))
            .collect();
        self.router.ip(&lines)
    }

    /// Restores all links.
    ///
    /// # Errors
    /// If `ip` fails.
    pub fn mend_all(&self) -> Result<()> {
        let cut = std::mem::take(&mut *self.lock());
        let lines: String = cut
            .iter()
            .map(|(from, to)| rule("del", *from, *to))
            .collect();
        self.router.ip(&lines)
    }

    /// Sends the packets between nodes through a program that can slow them down. At first it does not.
    ///
    /// # Errors
    /// If the program does not start, or `ip` fails.
    pub fn start_slow_links(&self) -> Result<()> {
        let program = SlowLinks::start(self.at_router(), "route")?;
        ensure!(self.slow.set(program).is_ok(), "slow-links runs already");
        // Packets come back from the device with the source addresses of other links.
        let accept = format!(
            "cd /proc/sys/net/ipv4/conf && echo 0 >all/rp_filter && echo 0 >{DEVICE}/rp_filter"
        );
        self.router.run(&["sh", "-c", &accept], "")?;
        let mut lines = format!("link set {DEVICE} up\nroute add default dev {DEVICE} table 100\n");
        for (from, to) in self.pairs() {
            let (source, target) = (Self::address(from), Self::address(to));
            lines +=
                &format!("rule add from {source} to {target} iif node{from} prio 20 lookup 100\n");
        }
        self.router.ip(&lines)
    }

    /// Sets the properties of every direction of every link.
    ///
    /// # Errors
    /// Without [`Namespaces::start_slow_links`].
    pub fn slow_down(&self, pace: Pace) -> Result<()> {
        (0..self.nodes.len()).try_for_each(|node| self.slow_down_at(node, pace))
    }

    /// Sets the properties of both directions of a node's links.
    ///
    /// # Errors
    /// Without [`Namespaces::start_slow_links`].
    pub fn slow_down_at(&self, node: usize, pace: Pace) -> Result<()> {
        let program = self.slow.get().context("slow-links does not run")?;
        let pairs = self.pairs().into_iter();
        pairs
            .filter(|(from, to)| [from, to].contains(&&node))
            .try_for_each(|(from, to)| program.set((Self::address(from), Self::address(to)), pace))
    }

    /// Returns the size of all packets that a node has received, in bytes.
    ///
    /// # Errors
    /// If the kernel's statistics cannot be read.
    pub fn received_bytes(&self, node: usize) -> Result<u64> {
        let text = std::fs::read_to_string(format!("/proc/{}/net/dev", self.nodes[node].pid()))?;
        let (_, figures) = text.split_once("eth0:").context("no statistics")?;
        Ok(figures.split_whitespace().next().unwrap_or("").parse()?)
    }

    /// Copies `bytes` bytes from one node to another on a new TCP connection. Returns the time until all have arrived.
    ///
    /// # Errors
    /// If the copy fails.
    pub fn time_copy(&self, from: usize, to: usize, bytes: u64) -> Result<Duration> {
        let mut sink = SlowLinks::start(self.at_node(to), "sink")?;
        let (start, to) = (Instant::now(), Self::address(to));
        let script = format!("head -c {bytes} /dev/zero >/dev/tcp/{to}/{SINK_PORT}");
        self.nodes[from].run(&["bash", "-c", &script], "")?;
        sink.wait_for_line()?;
        Ok(start.elapsed())
    }

    fn pairs(&self) -> Vec<(usize, usize)> {
        let all = 0..self.nodes.len();
        all.clone()
            .flat_map(|from| all.clone().map(move |to| (from, to)))
            .filter(|(from, to)| from != to)
            .collect()
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeSet<(usize, usize)>> {
        self.cut
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}

fn gateway(node: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 77, node as u8 + 1, 254)
}

fn rule(verb: &str, from: usize, to: usize) -> String {
    let (from, to) = (Namespaces::address(from), Namespaces::address(to));
    format!("rule {verb} from {from} to {to} prio 10 blackhole\n")
}
