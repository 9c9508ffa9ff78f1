//! Reads the local flows of a transit switch over OpenFlow 1.3, to find the port that they select for each MAC address.
//!
//! Echoes bypass these flows, and they are the ones that OVN before 24.03.2 leaves stale when a tunnel key changes.
//! Flows of any other form are ignored, so that another release of OVN cannot cause a false alarm.

use std::collections::HashMap;

use ic_addresses::Mac;

/// Length of a message's header in bytes. Its third and fourth byte have the length of the message.
pub const HEADER: usize = 8;
const VERSION: u8 = 4;
/// The message that opens a connection.
pub const HELLO: [u8; HEADER] = [VERSION, 0, 0, 8, 0, 0, 0, 0];
/// Message types.
const ERROR: u8 = 1;
const MULTIPART_REQUEST: u8 = 18;
const MULTIPART_REPLY: u8 = 19;
const ALL_TABLES: u8 = 0xff;
/// Length of a flow's counters and other fields before its match, in bytes.
const STATISTICS: usize = 48;
/// Headers of match fields. OVN keeps the key of the switch in `metadata`.
const METADATA: [u8; 4] = [0x80, 0, 4, 8];
const ETH_DST: [u8; 4] = [0x80, 0, 6, 6];
/// The action that sets register 15, OVN's output port, without the last two bytes of the value.
const SET_OUTPUT_PORT: [u8; 10] = [0, 25, 0, 16, 0, 1, 30, 4, 0, 0];

/// The key of the output port, by the key of the switch and the destination MAC address.
pub type OutputPorts = HashMap<(i64, Mac), u16>;

/// What the replies have shown so far.
#[derive(Debug, Default)]
pub struct Flows {
    pub ports: OutputPorts,
    /// The first table that selects an output port. `None` until one was seen.
    table: Option<u8>,
}

/// Returns the request for the flows of a switch. Open vSwitch goes through all flows of the tables that it is asked for,
/// so with many switches it matters that only the first request is for all tables.
pub fn request(switch_key: i64, known: &Flows) -> Vec<u8> {
    let header = [VERSION, MULTIPART_REQUEST, 0, 64, 0, 0, 0, 1];
    let of_flows = [0, 1, 0, 0, 0, 0, 0, 0];
    let table = [known.table.unwrap_or(ALL_TABLES), 0, 0, 0];
    let (any_port_and_group, any_cookie) = ([0xff; 8], [0; 20]);
    let one_field = [0, 1, 0, 16];
    [
        &header[..],
        &of_flows,
        &table,
        &any_port_and_group,
        &any_cookie,
        &one_field,
        &METADATA,
        &switch_key.to_be_bytes(),
    ]
    .concat()
}

/// Adds the flows of a message to `known`. Returns whether it ends the reply, or `None` if it is an error or malformed.
pub fn read_message(message: &[u8], known: &mut Flows) -> Option<bool> {
    match *message.get(1)? {
        ERROR => return None,
        MULTIPART_REPLY => {}
        _ => return Some(false),
    }
    let (headers, mut flows) = message.split_first_chunk::<16>()?;
    while let Some(length) = flows.first_chunk() {
        let (flow, rest) = flows.split_at_checked(u16::from_be_bytes(*length).into())?;
        if let Some((destination, port)) = read_flow(flow.get(STATISTICS..)?) {
            known.ports.insert(destination, port);
            known.table = Some(flow[2].min(known.table.unwrap_or(ALL_TABLES)));
        }
        flows = rest;
    }
    let has_more = headers[11] & 1 == 1;
    Some(!has_more)
}

/// Reads a flow that matches only a MAC address and a switch, and first sets the output port.
fn read_flow(flow: &[u8]) -> Option<((i64, Mac), u16)> {
    let (two_fields, padding_and_apply_actions) = ([0, 1, 0, 26], [0, 0, 0, 0, 0, 0, 0, 4]);
    let fields = flow.strip_prefix(&two_fields)?;
    let (mac, rest) = fields.strip_prefix(&ETH_DST)?.split_first_chunk()?;
    let (switch, rest) = rest.strip_prefix(&METADATA)?.split_first_chunk()?;
    let actions = rest.strip_prefix(&padding_and_apply_actions)?.get(6..)?;
    let port = u16::from_be_bytes(*actions.strip_prefix(&SET_OUTPUT_PORT)?.first_chunk()?);
    // Larger keys are multicast groups.
    (port < 0x8000).then_some(((i64::from_be_bytes(*switch), *mac), port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_port_is_read_and_damage_is_survived() {
        let mut message = vec![0; 16 + STATISTICS];
        (message[1], message[17]) = (MULTIPART_REPLY, 104);
        message.extend(
            b"\0\x01\0\x1a\x80\0\x06\x06ABCDEF\x80\0\x04\x08\0\0\0\0\0\xff\0\x02\0\0\0\0\0\0",
        );
        message.extend(b"\0\x04\0\x18\0\0\0\0\0\x19\0\x10\0\x01\x1e\x04\0\0\0\x09\0\0\0\0");
        message[18] = 35;
        let mut ports = Flows::default();
        assert_eq!(request(7, &ports)[16], ALL_TABLES);
        assert_eq!(read_message(&message, &mut ports), Some(true));
        assert_eq!(ports.ports, [((0xff_0002, *b"ABCDEF"), 9)].into());
        assert_eq!(request(7, &ports)[16], 35);
        for place in 0..message.len() {
            read_message(&message[..place], &mut ports);
            for byte in 0..=u8::MAX {
                let mut damaged = message.clone();
                damaged[place] = byte;
                read_message(&damaged, &mut ports);
            }
        }
    }
}
