//! A zone that advertises routes and then changes them, one per transaction. Each step is a function of its own.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Result, bail};
use ovsdb::json::Document;
use ovsdb::{Schema, Uuid};
use ovsdb_engine::{Changes, ExecutionContext, Outcome, Transaction, Version, record};
use ovsdb_file::{Appender, Disk, Lock, Magic, RecordBuffer};

const SCHEMA: &[u8] = include_bytes!("../../schemas/ovn-ic-sb.ovsschema");
const ROUTES: u64 = 2000;
/// Number of transactions of the workload.
pub const TRANSACTIONS: u64 = 1 + 2 * ROUTES;

/// Commits all transactions to a new file in a directory.
pub fn run(directory: &Path) -> Result<()> {
    let schema = Arc::new(Schema::from_text(SCHEMA)?);
    let lock = Lock::acquire(&directory.join("db"))?;
    let mut file = Appender::create(Arc::new(Disk), lock, Magic::Json, |writer| {
        writer.record(|out| schema.write_json(out))
    })?;
    let (mut text, mut buffer) = (Vec::new(), RecordBuffer::new(Magic::Json));
    let mut version = Version::empty(schema.clone());
    for operation in operations() {
        let transaction = parse(&format!(r#"["OVN_IC_Southbound",{operation}]"#), &schema)?;
        encode(&execute(&transaction, &mut version)?, &mut text);
        append(&text, &mut buffer, &mut file)?;
    }
    Ok(())
}

fn operations() -> impl Iterator<Item = String> {
    let zone = Uuid::from_u128(1);
    let key = move |route| format!("10.{}.{}.0/24", route / 256, route % 256);
    let inserts = (0..ROUTES).map(key).map(move |prefix| {
        format!(
            r#"{{"op":"insert","table":"Route","row":{{"transit_switch":"ts","availability_zone":["uuid","{zone}"],"ip_prefix":"{prefix}","nexthop":"169.254.100.1","origin":"connected"}}}}"#
        )
    });
    let updates = (0..ROUTES).map(key).map(move |prefix| {
        format!(
            r#"{{"op":"update","table":"Route","where":[["transit_switch","==","ts"],["availability_zone","==",["uuid","{zone}"]],["route_table","==",""],["ip_prefix","==","{prefix}"],["nexthop","==","169.254.100.1"]],"row":{{"external_ids":["map",[["ic-route-tag","blue"]]]}}}}"#
        )
    });
    let first = format!(
        r#"{{"op":"insert","table":"Availability_Zone","uuid":"{zone}","row":{{"name":"east"}}}}"#
    );
    std::iter::once(first).chain(inserts).chain(updates)
}

#[inline(never)]
fn parse(params: &str, schema: &Arc<Schema>) -> Result<Transaction> {
    let document = Document::parse(params)?;
    Ok(Transaction::parse(document.root(), schema, Uuid::new_v4))
}

#[inline(never)]
fn execute(transaction: &Transaction, head: &mut Version) -> Result<Changes> {
    let mut context = ExecutionContext {
        read_only: false,
        role: None,
        elapsed: 0,
        owns_lock: &|_| false,
        new_uuid: &mut Uuid::new_v4,
    };
    match transaction.execute(head, &mut context) {
        Outcome::Done {
            version, changes, ..
        } if changes.row_count() == 1 => {
            *head = version;
            Ok(changes)
        }
        _ => bail!("a transaction has not changed its row"),
    }
}

#[inline(never)]
fn encode(changes: &Changes, text: &mut Vec<u8>) {
    text.clear();
    record::write_changes(text, changes, 1_700_000_000_000, None);
}

#[inline(never)]
fn append(text: &[u8], buffer: &mut RecordBuffer, file: &mut Appender) -> Result<()> {
    buffer.clear();
    buffer.record(|out| out.extend_from_slice(text));
    Ok(file.append(buffer)?)
}
