//! Adds to a trace what only time shows: since when a link is missing, and which zones are gone.

use super::Observer;
use crate::text::Text;
use crate::view::{Connection, Timestamp, Trace};

impl Observer {
    /// Returns the paths between two addresses, subnets or zones, as of the last commit.
    ///
    /// # Errors
    /// A sentence that says why the two cannot be traced.
    pub fn trace(&mut self, now: Timestamp, from: &str, to: &str) -> Result<Trace, Text> {
        let mut trace = self.contents.trace(from, to)?;
        trace.time = now;
        let mut findings = self.tracker.findings().iter();
        let finding = findings.find(|finding| Some(&finding.key) == trace.finding.as_ref());
        let legs = trace.ways.iter_mut().flat_map(|way| &mut way.legs);
        if let Some(link) = legs.flat_map(|leg| &mut leg.links).find(|it| it.is_missing) {
            link.since = finding.map(|finding| finding.since);
        }
        let gone = self.zones.iter();
        for zone in gone.filter(|zone| matches!(zone.connection, Connection::Gone { .. })) {
            let mut ways = trace.ways.iter_mut();
            if let Some(way) = ways
                .find(|way| way.from == zone.name || way.legs.iter().any(|leg| leg.to == zone.name))
            {
                let note = " is not connected: its rows may be old, and it learns no changes.";
                way.notes.push(Text::new().name(&zone.name).plain(note));
            }
        }
        Ok(trace)
    }
}
