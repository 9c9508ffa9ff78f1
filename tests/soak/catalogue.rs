//! The whole catalogue, and random pairs of its entries. `docs/dev/packets.md` has the variables.

use anyhow::{Context, Result};
use test_harness::packets::{Options, Ovn};

use crate::root::packets::catalogue::{Round, play};
use crate::root::packets::entry::{Class, Entry, Manager, catalogue};

/// Returns the words of a variable, which are separated by commas or spaces.
pub fn setting(name: &str, default: &str) -> Vec<String> {
    let value = std::env::var(name).ok().filter(|value| !value.is_empty());
    let words = value.as_deref().unwrap_or(default).split([',', ' ']);
    let words = words.filter(|word| !word.is_empty());
    words.map(str::to_owned).collect()
}

pub fn number(name: &str, default: u64) -> Result<u64> {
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
    if only == ["production"] {
        let chosen = entries.iter().filter(|it| it.class == Class::Production);
        return Ok(chosen.map(|entry| vec![entry]).collect());
    }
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
        for release in setting("CATALOGUE_OVN", "23.03,25.03,26.03,26.09") {
            let options = Options {
                ovn: Ovn::parse(&release)?,
                nodes: nodes.parse().context("CATALOGUE_NODES")?,
                ..Options::default()
            };
            rounds.extend(chosen.iter().flat_map(|it| Round::all(it, &options)));
        }
    }
    rounds.retain(|round| {
        let mut releases = round.entries.iter().map(|entry| &entry.releases);
        releases.all(|it| it.is_empty() || it.contains(&round.options.ovn))
    });
    play(&rounds, number("CATALOGUE_JOBS", 2)?.max(1).try_into()?)
}
