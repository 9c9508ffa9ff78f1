//! Collects the information that `ping` needs about the local host.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::path::PathBuf;

use ic_ping::host::{Host, Vswitch};
use ic_tunnels::causes::Bypass;

/// Drivers that hand a PCI device to a program.
const USER_SPACE_DRIVERS: [&str; 3] = ["vfio-pci", "igb_uio", "uio_pci_generic"];

/// Returns this host, without its flows.
pub fn this_host(vswitch: Result<Vswitch, String>) -> Host<'static> {
    Host {
        has_address: &has_address,
        source_for: &source_for,
        vswitch,
        output_ports: Default::default(),
    }
}

/// Returns whether this host has an address.
///
/// Binding alone would not tell, as hosts with virtual addresses permit it for any address. But IPv4 has no route from a
/// foreign address, and IPv6 picks an own address as the source for itself.
fn has_address(address: IpAddr) -> bool {
    let source = match address {
        IpAddr::V4(_) => look_up_route(address, address),
        IpAddr::V6(_) => source_for(address),
    };
    source == Some(address)
}

/// Returns the source address that the route to a target selects, or `None` if there is no route.
fn source_for(target: IpAddr) -> Option<IpAddr> {
    match target {
        IpAddr::V4(_) => look_up_route(Ipv4Addr::UNSPECIFIED.into(), target),
        IpAddr::V6(_) => look_up_route(Ipv6Addr::UNSPECIFIED.into(), target),
    }
}

/// Returns the address of a socket between two addresses. No packet is sent.
fn look_up_route(from: IpAddr, to: IpAddr) -> Option<IpAddr> {
    let socket = UdpSocket::bind((from, 0)).ok()?;
    socket.connect((to, 9)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// Returns what may take tunnel packets before the kernel sees them. `None` if there is no sign of such a thing.
pub fn bypass() -> Option<Bypass> {
    let entries = |folder: String| {
        fs::read_dir(folder)
            .into_iter()
            .flatten()
            .flatten()
            .map(|it| it.path())
    };
    let read = |path: PathBuf| fs::read_to_string(path).unwrap_or_default();
    let mut devices = USER_SPACE_DRIVERS
        .iter()
        .flat_map(|it| entries(format!("/sys/bus/pci/drivers/{it}")));
    // This is the class of network controllers.
    if devices.any(|it| read(it.join("class")).starts_with("0x02")) {
        return Some(Bypass::Dpdk);
    }
    // A card that switches by itself has ports such as pf0vf1, which represent its virtual functions.
    let mut ports = entries("/sys/class/net".to_owned()).map(|it| read(it.join("phys_port_name")));
    ports.any(|it| it.contains("vf")).then_some(Bypass::Offload)
}
