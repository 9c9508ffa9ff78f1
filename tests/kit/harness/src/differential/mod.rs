//! Comparison of two servers: the same requests must get the same replies.
//!
//! [`schema`] creates a random schema, and [`requests`] the actions of several clients. Their parts are [`operations`]
//! (transactions), [`value`] (values) and [`damage`] (errors).
//!
//! [`side`] controls one server, [`symbols`] replaces the random UUIDs in its messages, [`compare`] converts the
//! messages into a common form, and [`replica`] collects the rows of the monitors. [`player`] does all that with two
//! servers in lockstep.
//!
//! [`known`] lists the differences that are accepted, with reasons. [`shrink`] removes the actions that a difference
//! does not need.
//!
//! [`pipelined`] has clients that do not take turns. Their replies cannot be compared, so invariants judge them.

pub mod compare;
pub mod damage;
pub mod known;
pub mod operations;
pub mod pipelined;
pub mod player;
pub mod replica;
pub mod requests;
pub mod schema;
pub mod shrink;
pub mod side;
pub mod symbols;
pub mod value;

use std::fmt;

use anyhow::Result;
use fastrand::Rng;

use crate::programs::Program;
use player::Player;
use requests::{Action, Generator};
use schema::Schema;

/// A difference between two servers.
#[derive(Debug)]
pub struct Difference {
    /// The schema at the start.
    pub schema: Schema,
    /// All actions. The replies to the last one differ.
    pub actions: Vec<Action>,
    /// The replies, or the end of a server's log.
    pub answers: String,
    /// Whether a server ended or stopped replying.
    pub ended: bool,
    /// Whether the server that ended is `ovsdb-server`. It sometimes uses freed memory, after a conversion or a monitor
    /// request that fails halfway. The consequences vary.
    pub reference_ended: bool,
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "schema {}", self.schema.json())?;
        for action in &self.actions {
            match action {
                Action::Leave { client } => writeln!(f, "client {client} disconnects")?,
                Action::Send { client, messages } => {
                    for message in messages {
                        writeln!(f, "client {client} sends {}", message.text)?;
                    }
                }
            }
        }
        write!(f, "{}", self.answers)
    }
}

/// Runs random actions with a random schema on two servers, and returns the first difference, or `None` if there is
/// none. At the end the rows are compared, and once more after a restart of both servers.
///
/// # Errors
/// If a server cannot be started.
pub fn run(programs: [Program; 2], seed: u64, steps: usize) -> Result<Option<Difference>> {
    let mut random = Rng::with_seed(seed);
    let schema = Schema::random(&mut random);
    let mut generator = Generator::new(random);
    let mut left = steps;
    play_all(programs, &schema, |player| {
        for (client, messages) in player.sides[0].received.iter().enumerate() {
            for message in messages {
                generator.learn(client, message);
            }
        }
        left = left.checked_sub(1)?;
        Some(generator.next(&player.schema))
    })
}

/// Runs a list of actions, and returns the first difference. It has the actions up to the one that shows it.
///
/// # Errors
/// If a server cannot be started.
pub fn replay(
    programs: [Program; 2],
    schema: &Schema,
    actions: &[Action],
) -> Result<Option<Difference>> {
    let mut rest = actions.iter();
    play_all(programs, schema, |_| rest.next().cloned())
}

/// Runs the actions that `next` returns, then compares the rows.
fn play_all(
    programs: [Program; 2],
    schema: &Schema,
    mut next: impl FnMut(&Player) -> Option<Action>,
) -> Result<Option<Difference>> {
    let mut player = Player::start(programs, schema)?;
    let mut actions = Vec::new();
    let mut found = Ok(None);
    while matches!(found, Ok(None))
        && let Some(action) = next(&player)
    {
        actions.push(action.clone());
        found = player.play(&action);
    }
    if matches!(found, Ok(None)) {
        found = player.compare_at_the_end();
    }
    let (answers, ended) = match found {
        Ok(None) => return Ok(None),
        Ok(Some(answers)) => (answers, false),
        Err(error) => (format!("{error:#}"), true),
    };
    let mut reference_ended = false;
    for side in &mut player.sides {
        reference_ended |= side.is_reference() && side.has_ended()?;
    }
    Ok(Some(Difference {
        schema: schema.clone(),
        actions,
        answers,
        ended,
        reference_ended,
    }))
}
