//! One lock that many clients want: each owner releases it at once, and requests it again.

use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use memchr::memmem;

use super::{Run, is_notification};
use crate::connection::Event;
use crate::figure::Measurement;
use crate::process_stat::Busy;
use crate::reply::{self, Expect};
use crate::swarm::Swarm;

const CLIENTS: usize = 20;
const LOCK: &[u8] = br#"{"method":"lock","params":["bench"],"id":1}"#;
const UNLOCK: &[u8] = br#"{"method":"unlock","params":["bench"],"id":2}"#;

/// Measures how often the lock changes its owner.
pub fn run(run: &mut Run<'_>) -> Result<()> {
    let (server, mut swarm) = run.start(0)?;
    swarm.add_many(CLIENTS)?;
    for client in 0..CLIENTS {
        swarm.send(client, LOCK)?;
    }
    count_owners(&mut swarm, run.span.warm_up)?;
    let (busy, since) = (Busy::start(&[server.pid()])?, Instant::now());
    let owners = f64::from(count_owners(&mut swarm, run.span.counted)?);
    let (used, elapsed) = (busy.used()?, since.elapsed());
    let measured = Measurement::new(owners / elapsed.as_secs_f64())
        .server_time(used.server.as_secs_f64() / owners)
        .generator(used.generator_share(elapsed));
    run.rate(format!("one lock, {CLIENTS} clients"), "owners/s", measured);
    Ok(())
}

/// Runs the load for a time. Returns how often a client has acquired the lock.
fn count_owners(swarm: &mut Swarm, time: Duration) -> Result<u32> {
    let (begun, mut owners) = (Instant::now(), 0);
    while owners == 0 || begun.elapsed() < time {
        swarm.turn(None, |from, event, out| {
            let Event::Message(message) = event else {
                bail!("the server closed connection {from}");
            };
            if !is_notification(message) {
                reply::check(message, Expect::Anything)?;
            }
            if is_notification(message) || memmem::find(message, b"true").is_some() {
                owners += 1;
                out.extend_from_slice(UNLOCK);
                out.extend_from_slice(LOCK);
            }
            Ok(())
        })?;
    }
    Ok(owners)
}
