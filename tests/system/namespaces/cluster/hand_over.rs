//! Sessions that a follower has handed over before it is paused or cut off.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;
use test_harness::cluster::{Options, Wiring, run};
use test_harness::wait::wait_for;

use crate::ovn::cluster::enforcement::wait_until_closed;
use crate::ovn::cluster::enforcement::zones::{DATABASE, commit};
use crate::ovn::cluster::hand_over::endings::acquire;
use crate::ovn::cluster::hand_over::{at_leader, open, roles, unix, zone, zone_names};

#[test]
fn write_that_a_paused_or_cut_off_follower_holds_does_not_return() -> Result<()> {
    let options = Options {
        wiring: Wiring::Namespaces,
        ..Options::steady()
    };
    run(&options, |cluster| {
        let [leader, follower, _] = roles(cluster)?;
        let mut client = at_leader(unix(cluster, follower)?)?;
        cluster.node_mut(follower).freeze()?;
        client.request("transact", json!([DATABASE, zone("paused")]))?;
        drop(client);
        // Only a pause of a second counts as one.
        std::thread::sleep(Duration::from_millis(1500));
        cluster.node_mut(follower).thaw()?;
        cluster.wait_until_whole()?;

        let mut client = at_leader(unix(cluster, follower)?)?;
        assert_eq!(client.call("lock", json!(["held"]))?["locked"], true);
        cluster.network().links()?.isolate(follower)?;
        client.request("transact", json!([DATABASE, zone("cut off")]))?;
        wait_until_closed(&mut client)?;
        wait_for("the follower to say that it is cut off", || {
            let row = open(&mut unix(cluster, follower)?)?;
            ensure!(row["leader"] == false, "{row}");
            Ok((row["connected"] == false).then_some(()))
        })?;
        cluster.network().links()?.mend_all()?;
        // The leader's session ends when it has handled all that it will ever get.
        let mut client = unix(cluster, leader)?;
        acquire(&mut client, "held")?;
        commit(&mut client, &[zone("last")])?;
        assert_eq!(zone_names(&mut client)?, json!([{"name": "last"}]));
        Ok(())
    })
}
