//! Selects the catalogue entries to run, and the worlds to run them in.

use std::sync::Mutex;
use std::time::Instant;

use anyhow::{Result, ensure};
use test_harness::packets::{Options, Ovn, World, in_parallel};

use crate::root::packets::entry::{Class, Entry, Manager, Script, catalogue};
use crate::root::packets::production::Scenario;
use crate::root::packets::{evidence, judge, tunnels};

/// One entry or a pair, and its world.
pub struct Round<'a> {
    pub entries: Vec<&'a Entry>,
    manager: Manager,
    pub options: Options,
}

impl<'a> Round<'a> {
    /// Returns a round for each manager that all entries are played with.
    pub fn all(entries: &[&'a Entry], options: &Options) -> Vec<Self> {
        let managers = entries[0].managers.iter();
        let managers =
            managers.filter(|it| entries.iter().all(|entry| entry.managers.contains(it)));
        let round = |&manager| {
            let mut options = options.clone();
            if entries.iter().any(|entry| entry.needs_cluster) {
                options.nodes = 3;
            }
            if manager != Manager::Operator {
                options.variables.push(("TS_NAME", "ts".to_owned()));
            }
            Self {
                entries: entries.to_vec(),
                manager,
                options,
            }
        };
        managers.map(round).collect()
    }

    /// Starts the world, plays the entries, and returns the keys of the findings that were judged.
    fn judge(&self) -> Result<Vec<String>> {
        if let [entry] = self.entries[..]
            && entry.class == Class::Production
        {
            Scenario::of(entry)?.play(&self.options)?;
            return Ok(Vec::new());
        }
        let script = Script::of(&self.entries, self.manager)?;
        World::start(&self.options)?.with_logs(|world| {
            // Publishers go through the changes of a healthy entry. Of the others, the rows are judged alone.
            let is_healthy = self.entries.iter().all(|it| it.class == Class::Healthy);
            if is_healthy {
                world.run("internet", "start_publishers")?;
            }
            let keys = judge::play(world, &script)?;
            evidence::check(world, &script)?;
            match &script.publishers_see[..] {
                [] if is_healthy => {
                    tunnels::wait_seen(world, "nothing")?;
                    // A machine that stalls would cause a true alarm, so only the slow tests ask.
                    if self.options.is_guarded {
                        tunnels::check_no_past_alarm(world)?;
                    }
                }
                [kind] if !script.has_finding() => tunnels::wait_seen(world, kind)?,
                _ => ensure!(
                    self.entries.len() > 1 || script.has_finding(),
                    "the entry lacks publishers-see"
                ),
            }
            Ok(keys)
        })
    }

    /// Plays the round in a new world, so that nothing of an earlier round can decide it. Prints the result.
    fn play(&self) -> bool {
        let names: Vec<&str> = self.entries.iter().map(|entry| entry.name).collect();
        let Options { ovn, nodes, .. } = self.options;
        let name = format!(
            "{} ({:?}, OVN {ovn}, nodes: {nodes})",
            names.join("+"),
            self.manager
        );
        let start = Instant::now();
        let result = self.judge();
        let seconds = start.elapsed().as_secs();
        match &result {
            Ok(keys) => println!("ok    {name}, {seconds} s: [{}]", keys.join(", ")),
            Err(error) => {
                let error = format!("{error:#}").replace('\n', "\n      ");
                println!("FAIL  {name}, {seconds} s: {error}");
            }
        }
        result.is_ok()
    }
}

/// Plays all rounds, `jobs` at a time.
pub fn play(rounds: &[Round<'_>], jobs: usize) -> Result<()> {
    ensure!(!rounds.is_empty(), "no entry was chosen");
    let queue = Mutex::new(rounds.iter());
    let next = || queue.lock().ok()?.next();
    let work = |(): &()| {
        Ok(std::iter::from_fn(next)
            .filter(|round| !round.play())
            .count())
    };
    let failed: usize = in_parallel(&vec![(); jobs], work)?.iter().sum();
    ensure!(failed == 0, "{failed} of {} rounds failed", rounds.len());
    Ok(())
}

fn play_quick(is_chosen: impl Fn(Class) -> bool) -> Result<()> {
    let entries = catalogue()?;
    let quick = entries
        .iter()
        .filter(|entry| entry.is_quick && is_chosen(entry.class));
    let round = |(entry, ovn)| {
        let options = Options {
            ovn,
            ..Options::default()
        };
        Round::all(&[entry], &options).swap_remove(0)
    };
    let releases = [Ovn::Installed, Ovn::Newer].into_iter().cycle();
    play(&quick.zip(releases).map(round).collect::<Vec<_>>(), 2)
}

#[test]
fn mistakes_are_found_and_their_remedies_help() -> Result<()> {
    play_quick(|class| class == Class::Mistake)
}

#[test]
fn nothing_false_is_found() -> Result<()> {
    play_quick(|class| class != Class::Mistake)
}
