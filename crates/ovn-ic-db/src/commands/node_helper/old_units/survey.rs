//! `old-units survey` and `old-units judge`: the questions of the node script about the host's units and containers.
//!
//! The first verb prints a script for the host, and the second reads that script's output.

use anyhow::{Context, Result, bail};

use super::{FUNCTIONS, UNITS, active, operators};
use crate::commands::node_helper::{OTHER_VERSION, ThisHost, old_containers};

/// A unit, a container or a directory, as `survey.sh` describes it.
pub struct SurveyItem<'a> {
    pub name: &'a str,
    pub facts: &'a str,
    /// The files of a unit, or the JSON of a container. It is empty for a unit that is not installed.
    pub text: &'a str,
}

impl<'a> SurveyItem<'a> {
    pub fn all(survey: &'a str) -> Vec<Self> {
        survey.split('\0').filter_map(SurveyItem::parse).collect()
    }

    fn parse(record: &'a str) -> Option<Self> {
        let (heading, text) = record.split_once('\n')?;
        let (name, facts) = heading.split_once(' ')?;
        Some(SurveyItem { name, facts, text })
    }

    pub fn has(&self, fact: &str) -> bool {
        self.facts.split(' ').any(|it| it == fact)
    }

    /// Returns whether the unit runs, or is between two automatic restarts.
    pub fn is_active(&self) -> bool {
        self.has("active") || self.has("activating")
    }
}

/// Returns the script that collects the facts for a question.
pub fn script(question: &str) -> Result<String> {
    let units = UNITS.map(|it| it.0).join(" ");
    let call = match question {
        "active" => format!("describe_old_units {units}"),
        "operators" => format!("describe_blocked_units {units}"),
        "files" | "starters" => "describe_containers; describe_starters".to_owned(),
        "policies" | "targets" => "describe_containers".to_owned(),
        _ => bail!(OTHER_VERSION),
    };
    let functions = [
        FUNCTIONS,
        include_str!("survey.sh"),
        old_containers::FUNCTIONS,
    ]
    .join("\n");
    Ok(format!(
        "{functions}\n{{ {call}; }} 2>/dev/null\nprintf 'survey complete\\n\\0'"
    ))
}

/// Returns the answer to a question, which is empty if there is nothing to say or do.
pub fn judge(host: &ThisHost, question: &str, survey: &[u8]) -> Result<String> {
    let survey = String::from_utf8_lossy(survey);
    let mut records = SurveyItem::all(&survey);
    // The callers pass on the output of a script that has been killed, or could not start.
    let end = records.iter().position(|it| it.has("complete"));
    records.remove(end.context("the survey of this host's units and containers has failed")?);
    match question {
        "active" => Ok(active::objection(&records).unwrap_or_default()),
        "operators" => Ok(operators::unblock(&records)),
        _ => old_containers::judge(host, question, &records),
    }
}
