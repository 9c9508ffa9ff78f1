//! What `ping` needs to know of the host that it runs on.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::path::PathBuf;

/// Drivers that hand a PCI device to a program.
const USER_SPACE_DRIVERS: [&str; 3] = ["vfio-pci", "igb_uio", "uio_pci_generic"];

/// Returns whether this host has an address. No packet is sent.
///
/// The kernel picks an own address as the source for itself. Binding would not tell, as hosts with virtual addresses
/// permit it for any address.
pub fn has_address(address: IpAddr) -> bool {
    let any: IpAddr = if address.is_ipv4() {
        Ipv4Addr::UNSPECIFIED.into()
    } else {
        Ipv6Addr::UNSPECIFIED.into()
    };
    let source = UdpSocket::bind((any, 0)).and_then(|socket| {
        socket.connect((address, 9))?;
        socket.local_addr()
    });
    source.is_ok_and(|it| it.ip() == address)
}

/// Returns what may take tunnel packets before the kernel sees them. `None` if there is no sign of such a thing.
pub fn bypass() -> Option<&'static str> {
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
        return Some("DPDK");
    }
    // A card that switches by itself has ports such as pf0vf1, which represent its virtual functions.
    let mut ports = entries("/sys/class/net".to_owned()).map(|it| read(it.join("phys_port_name")));
    ports
        .any(|it| it.contains("vf"))
        .then_some("hardware offload")
}
