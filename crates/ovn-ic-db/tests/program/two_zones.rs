//! A server with two connected zones.

use std::ops::{Deref, DerefMut};

use anyhow::Result;
use serde_json::json;
use test_harness::fixtures::zones::insert_zone;
use test_harness::node::Node;
use test_harness::ovn_ic::MockOvnIc;

/// A server whose zones stay connected, however long a test takes.
pub struct WithZones {
    program: Node,
    _daemons: [MockOvnIc; 2],
}

impl Deref for WithZones {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.program
    }
}

impl DerefMut for WithZones {
    fn deref_mut(&mut self) -> &mut Node {
        &mut self.program
    }
}

/// Starts a server with the zones az1 and az2 on the transit switch ts.
pub fn with_two_zones() -> Result<WithZones> {
    let mut program = Node::new()?.set("TS_NAME", "ts");
    program.start()?;
    let daemon = |name, number| {
        let mut daemon = MockOvnIc::new(program.client("nb")?, program.client("sb")?)?;
        insert_zone(&mut daemon.southbound, name, number)?;
        // The comment names the session, even if the server does not see whose the commit was.
        let nothing = json!({"op": "delete", "table": "Route", "where": [false]});
        daemon.transact(name, &[nothing])?;
        anyhow::Ok(daemon)
    };
    let _daemons = [daemon("az1", 1)?, daemon("az2", 2)?];
    program.wait("both zones in the view", |program| {
        let (_, shown) = program.cli().run("zone list")?;
        Ok((shown.contains("\naz1 ") && shown.contains("\naz2 ")).then_some(()))
    })?;
    Ok(WithZones { program, _daemons })
}
