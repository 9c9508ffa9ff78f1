//! Plays an entry of `catalogue/production.txt` line by line. `docs/dev/packets.md` explains the lines.

use anyhow::{Context, Result, bail, ensure};
use test_harness::packets::{Options, World};
use test_harness::wait::eventually;

use crate::root::packets::entry::{Entry, Step};

/// Number of further runs for `each time`.
const REPEATS: usize = 6;

enum Action {
    Run(Step),
    Tcp {
        share: &'static str,
        pod: &'static str,
        address: &'static str,
    },
    Expect(Expectation),
}

/// A command, and the answer that it must come to give.
struct Expectation {
    step: Step,
    statuses: Vec<i32>,
    /// Phrases, each with whether the output must have it or lack it.
    phrases: Vec<(&'static str, bool)>,
    repeats: usize,
}

impl Expectation {
    fn check(&self, world: &World) -> Result<()> {
        let output = world.output(&self.step.host, &self.step.line)?;
        ensure!(
            output.status.is_some_and(|it| self.statuses.contains(&it)),
            "wrong exit status:\n{output}"
        );
        let text = output
            .to_string()
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
        for &(phrase, is_wanted) in &self.phrases {
            let verb = if is_wanted { "lacks" } else { "has" };
            ensure!(
                text.contains(phrase) == is_wanted,
                "the output {verb} {phrase:?}:\n{output}"
            );
        }
        Ok(())
    }
}

impl Action {
    fn play(&self, world: &World) -> Result<()> {
        match self {
            Self::Run(step) => world.run(&step.host, &step.line).map(drop),
            Self::Tcp {
                share,
                pod,
                address,
            } => eventually(|| world.check_connections(pod, address, share)),
            Self::Expect(expectation) => {
                eventually(|| expectation.check(world))?;
                (0..expectation.repeats).try_for_each(|_| expectation.check(world))
            }
        }
    }
}

/// The actions of an entry, each with its first line.
pub struct Scenario(Vec<(&'static str, Action)>);

impl Scenario {
    pub fn of(entry: &Entry) -> Result<Self> {
        let mut scenario = Self(Vec::new());
        for line in &entry.lines {
            scenario
                .add(line)
                .with_context(|| format!("{}: {line}", entry.name))?;
        }
        let has_tcp = scenario
            .0
            .iter()
            .any(|it| matches!(it.1, Action::Tcp { .. }));
        ensure!(has_tcp, "{} is not judged by TCP", entry.name);
        Ok(scenario)
    }

    fn add(&mut self, line: &'static str) -> Result<()> {
        if let (Some(detail), Some((_, Action::Expect(last)))) =
            (line.strip_prefix("  "), self.0.last_mut())
        {
            match detail.split_once(' ') {
                Some(("says", phrase)) => last.phrases.push((phrase, true)),
                Some(("omits", phrase)) => last.phrases.push((phrase, false)),
                Some(("each", "time")) => last.repeats = REPEATS,
                _ => bail!("expected says, omits or each time"),
            }
            return Ok(());
        }
        let action = match line.splitn(3, ' ').collect::<Vec<_>>()[..] {
            ["tcp", share @ ("all" | "some" | "none"), ends] => {
                let (pod, address) = ends.split_once(' ').context("too few words")?;
                Action::Tcp {
                    share,
                    pod,
                    address,
                }
            }
            ["exits", statuses, step] => Action::Expect(Expectation {
                step: Step::parse(step)?,
                statuses: statuses
                    .split(',')
                    .map(str::parse)
                    .collect::<Result<_, _>>()?,
                phrases: Vec::new(),
                repeats: 0,
            }),
            _ => Action::Run(Step::parse(line)?),
        };
        self.0.push((line, action));
        Ok(())
    }

    /// Plays the actions in a new world.
    pub fn play(&self, options: &Options) -> Result<()> {
        World::start_production(options)?.with_logs(|world| {
            self.0
                .iter()
                .try_for_each(|(line, action)| action.play(world).context(*line))
        })
    }
}
