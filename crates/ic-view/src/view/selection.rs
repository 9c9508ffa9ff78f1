//! Views that show only a part of the interconnection.

use serde::{Deserialize, Serialize};

use super::View;
use crate::text::{Text, text};

/// The transit switch that a view is limited to.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Selection {
    pub switch: String,
    /// If no switch has that name: the sentence with the nearest names. The view then has no zones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unknown: Option<Text>,
    /// The number of findings that are left out.
    pub other_findings: usize,
}

impl Selection {
    /// Returns the sentences that say what is shown.
    pub fn text(&self) -> Text {
        let shown = text!("Only the transit switch {:name} is shown.", self.switch);
        match self.other_findings {
            0 => shown,
            1 => text!("{} 1 finding is about others.", shown),
            count => text!("{} {} findings are about others.", shown, count),
        }
    }
}

impl View {
    /// Returns why the selected switch cannot be shown. A server that does not serve may lack switches that exist.
    pub fn selection_error(&self) -> Option<&Text> {
        let unknown = self.selection.as_ref()?.unknown.as_ref();
        unknown.filter(|_| self.is_served())
    }
}
