//! Fetches new events. Stays with one server for as long as it replies, and then fails over to the next one.

use ic_client::view_query::{NoReply, ViewConnection, ViewQuery};
use ic_client::within;
use ic_protocol::methods::{EVENTS, ExcerptKind};
use ic_view::view::{Event, View};
use ovsdb_net::client::CallError;
use serde_json::json;

use crate::command_line::Since;

/// The events of the best server.
pub struct EventFeed {
    query: ViewQuery,
    /// The oldest events to return at first. `None` for all.
    since: Option<Since>,
    /// The name that events must have. `None` for all.
    name: Option<String>,
    connection: Option<ViewConnection>,
    /// The number of the last event that was returned. It is the time at which the server noticed the event, so that
    /// another server can go on from it.
    last_number: u64,
}

impl EventFeed {
    /// Creates the feed of the events since a time that have a name.
    pub fn new(query: ViewQuery, since: Option<Since>, name: Option<String>) -> EventFeed {
        EventFeed {
            query,
            since,
            name,
            connection: None,
            last_number: 0,
        }
    }

    /// Returns the events since the last call, oldest first.
    ///
    /// # Errors
    /// If no server replies.
    pub async fn next(&mut self) -> Result<Vec<Event>, NoReply> {
        if let Some(mut connection) = self.connection.take()
            && let Ok(events) = self.fetch(&mut connection).await
        {
            self.connection = Some(connection);
            return Ok(events);
        }
        let no_events = |why: String| NoReply::Rows(format!("events: {why}"));
        let Some((reply, mut connection)) = self.query.choose(&ExcerptKind::Choice.into()).await?
        else {
            let why = "only ovn-ic-db servers have them, from this version on";
            return Err(no_events(why.to_owned()));
        };
        self.query.name_server(&reply);
        let events = self.fetch(&mut connection).await;
        let mut events = events.map_err(|error| no_events(error.to_string()))?;
        self.connection = Some(connection);
        // The limit applies to what happened before the command.
        if let Some(since) = self.since.take() {
            let oldest = since.start(reply.view.time);
            events.retain(|event| event.time >= oldest);
        }
        Ok(events)
    }

    /// Returns a view of the events' server that has the names of all members, zones and switches. `None` if that
    /// server does not reply.
    pub async fn names(&mut self) -> Option<View> {
        let (connection, part) = (self.connection.as_mut()?, ExcerptKind::Names.into());
        within(self.query.limit, connection.view(&part))
            .await
            .ok()?
            .ok()
    }

    async fn fetch(&mut self, connection: &mut ViewConnection) -> Result<Vec<Event>, CallError> {
        let call = connection.call(EVENTS, json!({"after": self.last_number}));
        let reply = within(self.query.limit, call).await??;
        let mut events: Vec<Event> = serde_json::from_slice(&reply)
            .map_err(|error| CallError::Protocol(error.to_string()))?;
        // The end of a connection is reported late, with the time at which it happened.
        events.sort_by_key(|event| event.time);
        let last = events.iter().map(|event| event.number).max();
        self.last_number = self.last_number.max(last.unwrap_or(0));
        if let Some(name) = &self.name {
            events.retain(|it| it.subject == *name || mentions(&it.what.to_string(), name));
        }
        Ok(events)
    }
}

/// Returns whether a text has a name as a whole, and not only within a longer one.
fn mentions(text: &str, name: &str) -> bool {
    let is_in_name = |c: char| c.is_alphanumeric() || "-_.".contains(c);
    text.match_indices(name).any(|(start, _)| {
        let after = text[start + name.len()..].trim_start_matches('.');
        !text[..start].ends_with(is_in_name) && !after.starts_with(is_in_name)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_names_are_mentions() {
        for text in ["removed zone az1", "az1, az2", "of az10 and az1. Then"] {
            assert!(mentions(text, "az1"), "{text}");
        }
        for text in ["az10", "port ts-az1", "az1-west", "az1.example", "AZ1"] {
            assert!(!mentions(text, "az1"), "{text}");
        }
    }
}
