//! Limits the rows of the interconnection to one transit switch.

use ic_view::lookup::find_switch;
use ic_view::text::Text;

use crate::interconnection::Interconnection;

impl Interconnection {
    /// Leaves out the ports and routes of all other switches. Returns the name of this one.
    ///
    /// # Errors
    /// If there is no such switch: a sentence with the nearest names.
    pub fn select_switch<'a>(&mut self, typed: &'a str) -> Result<&'a str, Text> {
        let all = || {
            let mut names = Vec::from_iter(self.switch_keys.keys().cloned());
            names.sort();
            names
        };
        let name = find_switch(typed, |name| self.switch_keys.contains_key(name), all)?;
        self.ports.retain(|port| port.switch == name);
        self.offers.retain(|offer| offer.switch == name);
        Ok(name)
    }
}
