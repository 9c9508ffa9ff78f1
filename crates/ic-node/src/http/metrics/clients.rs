//! Metrics of clients and their transactions.

use ovsdb_server::database::Database;
use ovsdb_server::memory::{ClientMemory, Limit};
use ovsdb_server::service::Service;
use ovsdb_util::counters::CounterLabel;

use super::catalogue::{
    BACKLOG, CLIENT_MEMORY, CLIENT_MEMORY_LIMIT, CLIENT_MEMORY_REFUSALS, ERRORS,
    MEMBER_TRANSACTIONS, REFUSED_CONNECTIONS, SESSIONS, SESSIONS_CLOSED, SESSIONS_OPENED,
    TRANSACTION_DURATION, TRANSACTIONS,
};
use super::exposition::Exposition;

/// Adds the metrics of a database's transactions.
pub fn add_transactions(exposition: &mut Exposition, name: &str, database: &Database) {
    let counters = database.counters();
    for (outcome, number) in counters.here.all() {
        exposition.number(&TRANSACTIONS, &[name, "here", outcome.name()], number);
    }
    // These metrics only exist in a cluster.
    if database.is_replicated() {
        for (outcome, number) in counters.by_leader.all() {
            exposition.number(&TRANSACTIONS, &[name, "leader", outcome.name()], number);
        }
        for (outcome, number) in counters.for_members.all() {
            exposition.number(&MEMBER_TRANSACTIONS, &[name, outcome.name()], number);
        }
    }
    exposition.histogram(&TRANSACTION_DURATION, &[name], &counters.latency);
}

/// Adds the metrics of a database's client connections.
pub fn add_sessions(exposition: &mut Exposition, name: &str, service: &Service) {
    let counters = service.counters();
    let sessions = u64::try_from(service.session_count()).unwrap_or(u64::MAX);
    exposition.number(&SESSIONS, &[name], sessions);
    exposition.number(&SESSIONS_OPENED, &[name], counters.sessions.get());
    for (reason, number) in counters.session_ends.all() {
        exposition.number(&SESSIONS_CLOSED, &[name, reason.name()], number);
    }
    for (reason, number) in counters.rejected_clients.all() {
        exposition.number(&REFUSED_CONNECTIONS, &[name, reason.name()], number);
    }
    for (error, number) in counters.errors.all() {
        exposition.number(&ERRORS, &[name, error.name()], number);
    }
    exposition.number(&BACKLOG, &[name], counters.backlog.get());
}

/// Adds the metrics of the memory that the clients of all databases share.
pub fn add_memory(exposition: &mut Exposition, memory: &ClientMemory) {
    let number = |bytes| u64::try_from(bytes).unwrap_or(u64::MAX);
    exposition.number(&CLIENT_MEMORY, &[], number(memory.used()));
    exposition.number(
        &CLIENT_MEMORY_LIMIT,
        &[],
        number(memory.limit(Limit::Total)),
    );
    for (limit, number) in memory.refusals().all() {
        exposition.number(&CLIENT_MEMORY_REFUSALS, &[limit.name()], number);
    }
}
