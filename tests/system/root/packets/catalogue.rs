//! Which entries of the catalogue are played, and in which worlds.

use std::sync::Mutex;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use test_harness::packets::{Options, Ovn, World, in_parallel};

use crate::root::packets::entry::{Class, Entry, Manager, Script, catalogue};
use crate::root::packets::judge;

/// One entry or a pair, and its world.
struct Round<'a> {
    entries: Vec<&'a Entry>,
    manager: Manager,
    options: Options,
}

impl<'a> Round<'a> {
    /// Returns a round for each manager that all entries are played with.
    fn all(entries: &[&'a Entry], options: &Options) -> Vec<Self> {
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
        let result = Script::of(&self.entries, self.manager).and_then(|script| {
            World::start(&self.options)?.with_logs(|world| {
                let keys = judge::play(world, &script)?;
                crate::root::packets::evidence::check(world, &script)?;
                Ok(keys)
            })
        });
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
fn play(rounds: &[Round<'_>], jobs: usize) -> Result<()> {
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
    let quick = (entries.iter()).filter(|entry| entry.is_quick && is_chosen(entry.class));
    let round = |(entry, ovn)| {
        let options = Options {
            ovn,
            ..Options::default()
        };
        Round::all(&[entry], &options).swap_remove(0)
    };
    let releases = [Ovn::Installed, Ovn::Newer].into_iter().cycle();
    play(&quick.zip(releases).map(round).collect::<Vec<_>>(), 1)
}

#[test]
fn mistakes_are_found_and_their_remedies_help() -> Result<()> {
    play_quick(|class| class == Class::Mistake)
}

#[test]
fn nothing_false_is_found() -> Result<()> {
    play_quick(|class| class != Class::Mistake)
}

/// Returns the words of a variable, which are separated by commas or spaces.
fn setting(name: &str, default: &str) -> Vec<String> {
    let value = std::env::var(name).ok().filter(|value| !value.is_empty());
    let words = value.as_deref().unwrap_or(default).split([',', ' ']);
    let words = words.filter(|word| !word.is_empty());
    words.map(str::to_owned).collect()
}

fn number(name: &str, default: u64) -> Result<u64> {
    let text = setting(name, &default.to_string()).concat();
    text.parse().with_context(|| format!("{name}={text}"))
}

/// Returns the entries and pairs that `CATALOGUE_ONLY` names, or else all entries and seeded pairs.
fn choose(entries: &[Entry]) -> Result<Vec<Vec<&Entry>>> {
    let find = |name: &str| {
        let entry = entries.iter().find(|entry| entry.name == name);
        entry.with_context(|| format!("the catalogue has no entry {name}"))
    };
    let only = setting("CATALOGUE_ONLY", "");
    if !only.is_empty() && only != ["pairs"] {
        let pair = |names: &String| names.splitn(2, '+').map(find).collect();
        return only.iter().map(pair).collect();
    }
    let singles = entries.iter().filter(|_| only.is_empty());
    let mut chosen: Vec<_> = singles.map(|entry| vec![entry]).collect();
    let mut random = fastrand::Rng::with_seed(number("CATALOGUE_SEED", 1)?);
    let mut pairable: Vec<&Entry> = entries.iter().filter(|entry| !entry.is_alone).collect();
    pairable.retain(|entry| entry.managers.contains(&Manager::Operator));
    for _ in 0..number("CATALOGUE_PAIRS", 20)? {
        random.shuffle(&mut pairable);
        chosen.push(pairable[..2].to_vec());
    }
    Ok(chosen)
}

#[test]
#[ignore = "takes long: make catalogue"]
fn whole() -> Result<()> {
    let entries = catalogue()?;
    let chosen = choose(&entries)?;
    let mut rounds = Vec::new();
    for nodes in setting("CATALOGUE_NODES", "1,3") {
        for release in setting("CATALOGUE_OVN", "23.03,25.03") {
            let options = Options {
                ovn: Ovn::parse(&release)?,
                nodes: nodes.parse().context("CATALOGUE_NODES")?,
                ..Options::default()
            };
            rounds.extend(chosen.iter().flat_map(|it| Round::all(it, &options)));
        }
    }
    rounds.retain(|round| {
        let mut releases = round.entries.iter().filter_map(|entry| entry.release);
        releases.all(|release| release == round.options.ovn)
    });
    play(&rounds, number("CATALOGUE_JOBS", 2)?.max(1).try_into()?)
}
