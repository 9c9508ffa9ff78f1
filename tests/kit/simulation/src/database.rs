//! The database of the simulated members.

/// The name of the members' database.
pub const DATABASE: &str = "Story";

/// Returns a schema of the members' database, whose table `Row` has the given number of unused columns.
pub fn schema(version: &str, unused: usize) -> String {
    let unused = (0..unused).map(|number| format!(r#","unused_{number}":{{"type":"integer"}}"#));
    let unused: String = unused.collect();
    format!(
        r#"{{"name":"Story","version":"{version}","tables":{{
"Row":{{"isRoot":true,"columns":{{"number":{{"type":"integer"}},"text":{{"type":"string"}}{unused}}}}},
"Account":{{"isRoot":true,"columns":{{"name":{{"type":"string"}},"value":{{"type":"integer"}}}},"indexes":[["name"]]}}}}}}"#
    )
}
