//! Tests of the program with its own disks, host names, network or process IDs.

mod client_hosts;
mod cluster_names;
mod disks;
mod http_clients;
mod listeners;
mod node_file;
mod nonlocal_bind;
mod orphans;
mod shut_out;
