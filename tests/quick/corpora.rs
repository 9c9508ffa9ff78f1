//! Runs the inputs that the fuzzers have found.

use std::fs;
use std::panic::{self, AssertUnwindSafe};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};

use ovsdb_fuzzing::{TARGETS, certificates};

/// The number of panics in all threads. A panic in a server's task does not end the thread that runs the input.
static PANICS: AtomicUsize = AtomicUsize::new(0);

#[test]
fn no_corpus_input_panics() {
    let default_hook = panic::take_hook();
    panic::set_hook(Box::new(move |information| {
        PANICS.fetch_add(1, Ordering::SeqCst);
        default_hook(information);
    }));
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../fuzz/corpus");
    let mut failed = Vec::new();
    for (name, run) in TARGETS {
        let inputs = fs::read_dir(directory.join(name)).expect("a corpus");
        let mut count = 0;
        for input in inputs {
            let path = input.expect("an input").path();
            let data = fs::read(&path).expect("an input");
            let before = PANICS.load(Ordering::SeqCst);
            let result = panic::catch_unwind(AssertUnwindSafe(|| run(&data)));
            if result.is_err() || PANICS.load(Ordering::SeqCst) > before {
                failed.push(path);
            }
            count += 1;
        }
        assert!(count > 0, "the corpus of {name} is empty");
    }
    assert!(failed.is_empty(), "{failed:#?}");
}

/// Certificates are binary, so a change of one byte reaches most of their rules.
#[test]
fn changed_certificates_do_not_panic() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../fuzz/corpus/certificates");
    let (mut accepted, mut rejected) = (0, 0);
    for input in fs::read_dir(directory).expect("a corpus") {
        let input = input.expect("an input");
        // `minimize.sh` keeps inputs with these names.
        if !input.file_name().to_string_lossy().starts_with("valid-") {
            continue;
        }
        let data = fs::read(input.path()).expect("an input");
        assert_eq!(certificates::check(&data), Some(Ok(())), "{input:?}");
        for index in 0..data.len() {
            let mut changed = data.clone();
            changed[index] ^= 1 << (index % 8);
            match certificates::check(&changed) {
                Some(Ok(())) => accepted += 1,
                Some(Err(_)) => rejected += 1,
                None => {}
            }
        }
    }
    assert!(accepted > 0 && rejected > 0, "{accepted} {rejected}");
}
