//! Schema conversions in a cluster. The new schema and the converted data are one entry of the log.
//!
//! A client can request a conversion from any member. The leader converts its data. A follower forwards the request, or
//! sends the converted data if the leader is an `ovsdb-server`. The follower repeats this until its own data has the
//! schema. That is safe, as data that has the schema already stays unchanged.

use std::time::{Duration, Instant};

use ovsdb::{Error, Tag, Uuid};

/// Maximum duration of a conversion, with all attempts. After it, the client receives an error.
const CONVERSION_TIMEOUT: Duration = Duration::from_secs(600);
/// Time to wait for a committed conversion to arrive from the leader. After that, the client gets its reply anyway.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(30);
/// Interval between attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// Time to wait for a reply from the leader. After it, the request is sent again.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// The server that can convert the data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Converter {
    ThisServer,
    Leader(Uuid),
    /// A leader that is an `ovsdb-server`.
    LegacyLeader(Uuid),
}

/// A step of a conversion. Each one ends with a [`ConversionEvent`].
#[derive(Debug, Clone)]
pub enum ConversionStep {
    /// Have the data converted. A follower first checks that its own data fits the schema.
    Attempt(Converter),
    /// Wait for the leader's reply.
    AwaitReply(Duration),
    /// Wait until the data of this server has the schema, or has had it.
    AwaitSchema(Duration),
    /// Wait for the transaction after the one with this ID.
    AwaitCommit(Uuid, Duration),
    /// Wait for a change of the leadership.
    AwaitLeader(Duration),
    /// Reply to the client.
    Finish(Result<(), Error>),
}

/// The outcome of a step.
#[derive(Debug)]
pub enum ConversionEvent {
    /// The next attempt is due: at the start, after a leadership change, or after waiting for one.
    Ready,
    /// The request was sent to the leader.
    RequestSent,
    /// The converted data was sent. The leader accepts it only directly after the transaction with this ID.
    DataSent(Uuid),
    /// The leader reports that the conversion is committed.
    Committed,
    /// The conversion is committed, and this server has applied it.
    Applied,
    /// The data does not fit the schema.
    Failed(Error),
    /// The outcome is unknown, or no server could convert the data.
    Inconclusive,
}

/// A conversion for a client of this server.
#[derive(Debug)]
pub struct Conversion {
    deadline: Instant,
    /// Whether another server may have converted the data.
    was_forwarded: bool,
    /// Whether a leader has reported the commit.
    is_committed: bool,
}

impl Conversion {
    /// Starts a conversion. Its first event is [`ConversionEvent::Ready`].
    pub fn new(now: Instant) -> Conversion {
        Conversion {
            deadline: now + CONVERSION_TIMEOUT,
            was_forwarded: false,
            is_committed: false,
        }
    }

    /// Returns the step after an event. `converter` is `None` without a leader. `has_schema` is whether the data of this
    /// server has the new schema.
    pub fn step(
        &mut self,
        event: ConversionEvent,
        converter: Option<Converter>,
        has_schema: bool,
        now: Instant,
    ) -> ConversionStep {
        match event {
            ConversionEvent::Applied => ConversionStep::Finish(Ok(())),
            ConversionEvent::Failed(error) => ConversionStep::Finish(Err(error)),
            ConversionEvent::RequestSent => ConversionStep::AwaitReply(REPLY_TIMEOUT),
            ConversionEvent::DataSent(after) => ConversionStep::AwaitCommit(after, REPLY_TIMEOUT),
            _ if self.was_forwarded && has_schema => ConversionStep::Finish(Ok(())),
            ConversionEvent::Committed => {
                self.is_committed = true;
                ConversionStep::AwaitSchema(ARRIVAL_TIMEOUT)
            }
            // The conversion is committed, even if this follower lags and has not seen the schema in time.
            ConversionEvent::Inconclusive if self.is_committed => ConversionStep::Finish(Ok(())),
            _ if now >= self.deadline => ConversionStep::Finish(Err(Error::new(
                Tag::TimedOut,
                "schema conversion timed out",
            ))),
            ConversionEvent::Inconclusive => ConversionStep::AwaitLeader(RETRY_INTERVAL),
            ConversionEvent::Ready => {
                self.is_committed = false;
                let Some(converter) = converter else {
                    return ConversionStep::AwaitLeader(self.deadline - now);
                };
                self.was_forwarded |= converter != Converter::ThisServer;
                ConversionStep::Attempt(converter)
            }
        }
    }
}

/// The conversions in progress. A second conversion of the same kind is rejected.
#[derive(Debug, Default)]
pub struct Conversions {
    /// ID of the conversion for a client of this server.
    pub own: Option<Uuid>,
    /// The member for which this leader converts the data, and the ID of its request.
    pub for_member: Option<(Uuid, Uuid)>,
}
