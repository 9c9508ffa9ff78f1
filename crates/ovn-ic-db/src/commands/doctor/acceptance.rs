//! `ovn-ic-db doctor accept` and `doctor revoke`: accepts a finding so that it no longer counts, or revokes the
//! acceptance.

use std::process::ExitCode;

use anyhow::{Context, ensure};
use ic_client::flags::OutputFormat;
use ic_client::view_query::{ViewQuery, user_name};
use ic_client::{GlobalExternalIds, exit};
use ic_schemas::IcDatabase;
use ic_terminal::paragraph;
use ic_view::acceptance::{KEY_PREFIX, MAX_ACCEPTANCES, StoredAcceptance, is_outage};
use ic_view::format::short_name;
use ic_view::view::{Acceptance, Finding, View};
use ic_zones::is_from_zones;
use ovsdb_util::text::{line, shell_word};
use serde_json::json;

use super::{keys, zones};
use crate::command_line::{AcceptFlags, RevokeFlags};
use crate::screen_output::{print_json, print_screen, print_unchanged};

/// The error for a key without an acceptance.
#[derive(Debug, thiserror::Error)]
#[error("{key}: is not accepted; {hint}")]
struct NotAccepted {
    key: String,
    hint: String,
}

/// Accepts a finding. Returns the exit status.
pub fn accept(flags: &AcceptFlags) -> Result<ExitCode, ExitCode> {
    let query = ViewQuery::for_change(&flags.query)?;
    let view = zones::view(&query, &flags.zones)?.0.view;
    let finding = find_finding(&view, &flags.key).map_err(exit::failure)?;
    let key = finding.key.as_str();
    let former = view.accepted.iter().find(|it| it.key == key);
    // A reason belongs to the trouble that it was given for.
    let former = former.filter(|former| former.finding.is_some());
    let reason = flags.reason.as_ref().or(former.map(|it| &it.reason));
    let stored = StoredAcceptance {
        reason: reason.cloned().unwrap_or_default(),
        user: short_name(&user_name().unwrap_or_default()),
        time: view.time,
        fingerprint: finding.fingerprint.clone(),
        until: flags
            .time
            .map(|it| view.time.saturating_add(it.as_millis() as u64)),
        lapses: Some(is_outage(finding) && !is_from_zones(finding)),
    };
    let acceptance = Acceptance {
        ending: stored.ending(),
        until: stored.until,
        ..Acceptance::default()
    };
    exit::block_on(async {
        let decide = |keys: &[&str]| {
            ensure!(
                keys.len() < MAX_ACCEPTANCES || keys.contains(&key),
                "limit of {MAX_ACCEPTANCES} acceptances reached: remove one with ovn-ic-db doctor revoke"
            );
            Ok((key.to_owned(), Some(stored.to_value())))
        };
        store(&query, decide).await?;
        let is_shown = |view: &View| {
            let mut accepted = view.accepted.iter();
            accepted.any(|it| it.key == key && it.time == Some(stored.time))
        };
        query.wait(is_shown).await;
        Ok(())
    })?;
    Ok(match flags.query.format {
        OutputFormat::Text => {
            let what = paragraph(&format!("Accepted: {}.", line(&finding.what.to_string())));
            let effect = format!(
                "The acceptance keeps it out of the verdict, exit status and alerts. {} To revoke it, run:",
                acceptance.end(view.time)
            );
            let command = format!("ovn-ic-db doctor revoke {}", shell_word(key));
            print_screen(&format!("{what}{}  {command}\n", paragraph(&effect)))
        }
        OutputFormat::Json => print_json(
            &json!({"accepted": key, "reason": stored.reason, "finding": finding,
                "ending": acceptance.ending, "until": acceptance.until}),
        ),
    })
}

/// Takes an acceptance back. Returns the exit status.
pub fn revoke(flags: &RevokeFlags) -> Result<ExitCode, ExitCode> {
    let query = ViewQuery::for_change(&flags.query)?;
    let typed = &flags.key;
    let decide = |keys: &[&str]| {
        let key = keys::find(keys, typed).ok_or_else(|| NotAccepted {
            key: line(keys::clean(typed)).into_owned(),
            hint: keys::hint(keys, typed, "acceptance"),
        })?;
        Ok((key.to_owned(), None))
    };
    let revoked = exit::block_on(async {
        let key = match store(&query, decide).await {
            Err(error) if flags.if_exists && error.is::<NotAccepted>() => return Ok(Err(error)),
            result => result?,
        };
        let is_shown = |view: &View| view.accepted.iter().all(|it| it.key != key);
        query.wait(is_shown).await;
        Ok(Ok(key))
    })?;
    Ok(match (flags.query.format, revoked) {
        (OutputFormat::Text, Ok(key)) => print_screen(&paragraph(&format!(
            "{} is no longer accepted.",
            line(&key)
        ))),
        (OutputFormat::Text, Err(absence)) => print_unchanged(&absence.to_string()),
        (OutputFormat::Json, key) => print_json(&json!({"revoked": key.ok()})),
    })
}

/// Stores or removes the acceptance that `decide` picks, given the keys of all accepted findings. Returns its key.
async fn store(
    query: &ViewQuery,
    decide: impl Fn(&[&str]) -> anyhow::Result<(String, Option<String>)>,
) -> anyhow::Result<String> {
    let database = IcDatabase::Southbound;
    let ids = GlobalExternalIds::read(query.servers.of(database), database, query.limit).await;
    let mut ids = ids.context("nothing was changed")?;
    let changes = ids.change("ovn-ic-db doctor", |ids| {
        let keys = ids.pairs().filter_map(|it| it.0.strip_prefix(KEY_PREFIX));
        let (key, value) = decide(&Vec::from_iter(keys))?;
        Ok([(format!("{KEY_PREFIX}{key}"), value)].into())
    });
    let (key, _) = changes.await?.pop_first().unwrap_or_default();
    Ok(key.replacen(KEY_PREFIX, "", 1))
}

/// Returns the finding with a key, which may be accepted already.
fn find_finding<'a>(view: &'a View, typed: &str) -> Result<&'a Finding, String> {
    if view.is_removed() {
        return Err("this node was removed from its cluster: run this on a member".to_owned());
    }
    let mut findings = view.findings.iter().chain(view.accepted_findings());
    let all: Vec<&str> = findings.clone().map(|it| it.key.as_str()).collect();
    let key = keys::find(&all, typed);
    let found = findings.find(|finding| Some(finding.key.as_str()) == key);
    found.ok_or_else(|| keys::no_finding(view, &all, typed))
}
