//! Accounts for the memory that a request needs while it is parsed and executed, and while its monitor's updates are
//! encoded.
//!
//! A short request can need any amount of memory, because each of its operations can read or change every row. So the
//! engine reports what it needs before allocating, and stops if that is refused. The caller sets the limits.

use ovsdb::json::Json;
use ovsdb::{Datum, Error};

/// Change of a demand that is not reported, in bytes. Ordinary requests stay below it, and report nothing.
const STEP: usize = 8 << 10;
/// Size from which on a value is measured before it is written as JSON, in bytes. Smaller ones count afterwards.
const LARGE_VALUE: usize = 4 << 10;
/// Upper bound of the memory for parsing one JSON value, without its text, in bytes. Lists are copied as they grow.
const PARSED_VALUE: usize = 72;
/// Upper bound of the copies of a text that is not UTF-8: each invalid byte becomes three, also in an error's details.
const INVALID_TEXT_COPIES: usize = 7;
/// Length of results from which on the copy counts that is made when their buffer grows, in bytes.
const LARGE_RESULTS: usize = 256 << 10;
/// Room that large results have for the next row besides its large values, in bytes.
const ROW_ROOM: usize = 16 << 10;

/// The memory that some work needs, in bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Demand {
    /// Size of parsed operations, new rows and temporary lists.
    pub data: usize,
    /// Length of the results of a transaction, or of a monitor's update.
    pub results: usize,
    /// Length of the record that the changes will become.
    pub record: usize,
    /// Length of the results that exist twice while they move to a larger buffer.
    pub copy: usize,
}

/// A function that grants a demand in place of the previous one, or returns the error for the client.
pub type Grant<'a> = &'a mut dyn FnMut(Demand) -> Result<(), Error>;

/// Reports the demand of one piece of work whenever it has changed noticeably.
pub struct Meter<'a> {
    granted: Demand,
    /// `None` if there is no limit.
    grant: Option<Grant<'a>>,
}

impl<'a> Meter<'a> {
    /// Creates a meter that reports to `grant`.
    pub fn new(grant: Grant<'a>) -> Self {
        Meter {
            granted: Demand::default(),
            grant: Some(grant),
        }
    }

    /// Creates a meter that allows any demand.
    pub fn unlimited() -> Self {
        Meter {
            granted: Demand::default(),
            grant: None,
        }
    }

    /// Returns whether a demand can be refused.
    pub(crate) fn is_limited(&self) -> bool {
        self.grant.is_some()
    }

    /// Requests `demand` in place of the granted memory, unless they differ by less than `STEP`.
    #[inline]
    pub(crate) fn require(&mut self, demand: Demand) -> Result<(), Error> {
        let change = demand.data.abs_diff(self.granted.data)
            + demand.results.abs_diff(self.granted.results)
            + demand.record.abs_diff(self.granted.record)
            + demand.copy.abs_diff(self.granted.copy);
        if change >= STEP
            && let Some(grant) = &mut self.grant
        {
            grant(demand)?;
            self.granted = demand;
        }
        Ok(())
    }

    /// Sets the demand of work that is about to append a row to its results in `out`, and makes room for the row.
    ///
    /// Equal requests of many clients outgrow their buffers at the same time, so the copies can double their memory.
    #[inline]
    pub(crate) fn require_row(&mut self, demand: Demand, out: &mut Vec<u8>) -> Result<(), Error> {
        let (copy, needed) = (out.len(), demand.results + ROW_ROOM);
        if copy >= LARGE_RESULTS && needed > out.capacity() {
            self.require(Demand { copy, ..demand })?;
            out.reserve(needed - copy);
        }
        self.require(demand)
    }

    /// Sets the demand of work that only needs data.
    pub(crate) fn require_data(&mut self, data: usize) -> Result<(), Error> {
        self.require(Demand {
            data,
            ..Demand::default()
        })
    }
}

/// Returns the length of a large value as JSON, and 0 for others. A single value can be as large as a message.
#[inline]
pub(crate) fn large_text_size(value: &Datum) -> usize {
    if value.heap_size() >= LARGE_VALUE {
        value.text_size()
    } else {
        0
    }
}

/// Returns an upper bound of the memory for parsing a part of a request or reporting its error, in bytes.
pub(crate) fn parsing_memory(json: Json<'_>) -> usize {
    let text = json.source();
    let copies = if text.len() < STEP {
        1
    } else if str::from_utf8(text).is_err() {
        INVALID_TEXT_COPIES
    } else {
        // A string with escapes is unescaped into a copy first.
        1 + usize::from(text.contains(&b'\\'))
    };
    text.len() * copies + json.value_count() * PARSED_VALUE
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_buffer_grows_only_after_its_copy_is_granted() {
        const LIMIT: usize = 3 << 20;
        let mut grant = |demand: Demand| {
            if demand.results + demand.copy <= LIMIT {
                Ok(())
            } else {
                Err(Error::new(ovsdb::Tag::ResourcesExhausted, ""))
            }
        };
        let (mut meter, mut out) = (Meter::new(&mut grant), Vec::with_capacity(1 << 20));
        let demand = |out: &[u8]| Demand {
            results: out.len(),
            ..Demand::default()
        };
        while meter.require_row(demand(&out), &mut out).is_ok() {
            out.extend_from_slice(&[0; 1000]);
        }
        assert_eq!(out.capacity(), 2 << 20);
        assert!(out.len() + ROW_ROOM > out.capacity());
    }
}
