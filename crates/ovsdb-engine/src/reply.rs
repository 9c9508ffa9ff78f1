//! The result of a `transact` request.

use ovsdb::Error;

/// A writer for the JSON array of the operations' results (RFC 7047 section 4.1.3).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reply {
    json: Vec<u8>,
    results: usize,
}

impl Default for Reply {
    fn default() -> Self {
        Reply::new()
    }
}

impl Reply {
    /// Creates a reply without results.
    pub fn new() -> Self {
        let mut json = Vec::with_capacity(64);
        json.push(b'[');
        Reply { json, results: 0 }
    }

    /// Begins a result. The caller appends its JSON to the returned buffer.
    pub(crate) fn begin_result(&mut self) -> &mut Vec<u8> {
        if self.results > 0 {
            self.json.push(b',');
        }
        self.results += 1;
        &mut self.json
    }

    /// Returns the length of the results so far in bytes.
    pub(crate) fn length(&self) -> usize {
        self.json.len()
    }

    /// Returns the current end of the reply, for [`Reply::truncate`].
    pub(crate) fn mark(&self) -> (usize, usize) {
        (self.json.len(), self.results)
    }

    /// Removes everything after a position from [`Reply::mark`].
    pub(crate) fn truncate(&mut self, (length, results): (usize, usize)) {
        self.json.truncate(length);
        self.results = results;
    }

    /// Adds an error as the next result. After the results of all operations, it is the error of the commit.
    pub fn error(&mut self, error: &Error) {
        error.write_json(self.begin_result());
    }

    /// Adds `null` for the operations that were not executed. `operations` is the number of all operations.
    pub(crate) fn fill(&mut self, operations: usize) {
        while self.results < operations {
            self.begin_result().extend_from_slice(b"null");
        }
    }

    /// Returns the JSON array.
    pub fn finish(mut self) -> Vec<u8> {
        self.json.push(b']');
        self.json
    }
}
