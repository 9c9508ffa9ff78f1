//! The rules for `--guard`, and a client that keeps trying to delete another zone's routes, which the rules must
//! refuse.

use std::collections::BTreeSet;
use std::io::Write;
use std::net::{Ipv4Addr, Shutdown, TcpStream};
use std::thread::JoinHandle;

use anyhow::{Result, anyhow, bail, ensure};
use serde_json::{Deserializer, Value, json};

use super::requests;
use crate::cluster::Cluster;
use crate::connection::socket_at;
use crate::contender::Endpoint;
use crate::dataset::uuid;
use crate::reply::Expect;

/// Returns the address that a zone connects from.
fn host(zone: usize) -> Ipv4Addr {
    super::fleet::host(Ipv4Addr::LOCALHOST, zone)
}

/// Enforces a rule with a host, prefixes and a limit for each zone. `writers` has the zone of each route that will be
/// written, so that none is withheld.
pub fn enforce(
    cluster: &Cluster,
    zones: usize,
    writers: impl Iterator<Item = usize>,
) -> Result<()> {
    let mut prefixes = vec![BTreeSet::new(); zones];
    for (route, zone) in writers.enumerate() {
        let [a, b, _] = requests::octets(route);
        prefixes[zone].insert(format!("10.{a}.{b}.0/24"));
    }
    let mut keys = vec![
        json!(["guard.mode", "enforce"]),
        json!(["guard.operator.127.0.0.1", "from=127.0.0.1"]),
    ];
    for (zone, prefixes) in prefixes.into_iter().enumerate() {
        let (host, prefixes) = (host(zone), Vec::from_iter(prefixes).join(","));
        let rule = format!("from={host} prefixes={prefixes} max-prefixes=1000");
        keys.push(json!([format!("guard.zone.az{zone}"), rule]));
    }
    let insert =
        json!({"op": "insert", "table": "IC_SB_Global", "row": {"external_ids": ["map", keys]}});
    let request = requests::transact(&format!(",{insert}"));
    cluster.ask(cluster.leader()?, request.as_bytes(), Expect::Anything)?;
    Ok(())
}

/// A client on the host of zone 0 that deletes the routes of zone 1, again as soon as that has failed.
pub struct Twin {
    stream: TcpStream,
    thread: JoinHandle<Result<usize>>,
}

impl Twin {
    pub fn start(server: &Endpoint) -> Result<Twin> {
        let Endpoint::Tcp(server) = server else {
            bail!("a twin needs TCP");
        };
        let socket = socket_at(host(0))?;
        socket.connect(&(*server).into())?;
        let stream = TcpStream::from(socket);
        let (mut sending, receiving) = (stream.try_clone()?, stream.try_clone()?);
        let delete = json!({"op": "delete", "table": "Route", "where": [["availability_zone", "==", ["uuid", uuid(1)]]]});
        let request = requests::transact(&format!(",{delete}"));
        sending.write_all(request.as_bytes())?;
        let thread = std::thread::spawn(move || {
            let mut refused = 0;
            for reply in Deserializer::from_reader(receiving).into_iter::<Value>() {
                let reply = reply?;
                ensure!(
                    reply["result"][2]["error"] == "permission error",
                    "the twin got {reply}"
                );
                refused += 1;
                if sending.write_all(request.as_bytes()).is_err() {
                    break;
                }
            }
            Ok(refused)
        });
        Ok(Twin { stream, thread })
    }

    /// Returns how often the twin was refused.
    pub fn stop(self) -> Result<usize> {
        self.stream.shutdown(Shutdown::Write)?;
        self.thread
            .join()
            .map_err(|_| anyhow!("the twin has panicked"))?
    }
}
