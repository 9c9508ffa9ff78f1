//! Transactions that reach a database without a session.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Instant;

use ovsdb::Uuid;
use ovsdb::json::Document;
use ovsdb_engine::Transaction;
use ovsdb_server::database::Database;
use ovsdb_server::job::{Job, JobCallbacks, JobKey};
use parking_lot::Mutex;

/// Returns a job of session 0, which may write everything.
pub fn job(database: &Database, operations: &str, answer: Arc<dyn JobCallbacks>) -> Job {
    static NEXT_NUMBER: AtomicU64 = AtomicU64::new(0);
    let schema = database.committed().version.schema().clone();
    let text = format!(r#"["{}",{operations}]"#, schema.name);
    let document = Document::parse(text.clone()).expect("JSON");
    Job {
        key: JobKey {
            session: 0,
            number: NEXT_NUMBER.fetch_add(1, Ordering::Relaxed),
        },
        transaction: Transaction::parse(document.root(), &schema, Uuid::new_v4),
        read_only: false,
        role: None,
        arrived: Instant::now(),
        owns_lock: Arc::new(|_| false),
        answer,
        text: text.into(),
        id: None,
        order: 0,
        forwarded_in_term: None,
        oversight: Default::default(),
    }
}

/// Records the callbacks of a transaction.
#[derive(Default)]
pub struct Callbacks {
    pub done: Mutex<Vec<String>>,
    pub blocked: AtomicUsize,
}

impl JobCallbacks for Callbacks {
    fn done(&self, results: Vec<u8>) {
        let text = String::from_utf8(results).expect("UTF-8");
        self.done.lock().push(text);
    }

    fn blocked(&self, _: Option<u64>) {
        self.blocked.fetch_add(1, Ordering::SeqCst);
    }

    fn unknown(&self) {
        panic!("only clusters have unknown results");
    }

    fn canceled(&self) {
        self.done.lock().push("canceled".to_owned());
    }
}
