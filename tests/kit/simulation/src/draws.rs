//! Random numbers that depend on their purpose, and not on how many numbers were drawn before.

use std::time::Duration;

use ovsdb_file::testing::Random;

/// Returns a generator for one purpose, such as the delay of a connection's tenth message.
///
/// So a step that is removed from a scenario does not change the numbers of the other steps.
pub fn draws(seed: u64, purpose: &[u64]) -> Random {
    let mixed = purpose.iter().fold(seed, |seed, part| {
        let part = part.wrapping_mul(0xd6e8_feb8_6659_fd93);
        Random::new(seed ^ part).number()
    });
    Random::new(mixed)
}

/// Draws a delay of up to `max` microseconds. One delay in fifty is up to twenty times as long.
pub fn delay(random: &mut Random, max: u64) -> Duration {
    let max = match random.below(50) {
        0 => max.saturating_mul(20),
        _ => max,
    };
    Duration::from_micros(50 + random.below(max))
}
