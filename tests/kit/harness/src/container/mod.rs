//! Real containers of the image, with Docker and with containerd.
//!
//! [`artifacts`] builds the images and the package once for all tests. [`Sandbox`] provides directories, a network and
//! names for containers, and removes the containers. [`Container`] is a running container.

pub mod artifacts;
pub mod compose;
pub mod containerd;
pub mod debian_host;
pub mod docker;
pub mod host_network;
pub mod node;
pub mod nodes;
pub mod old;
mod owner;
pub mod sandbox;
mod shell;
pub mod writers;

pub use docker::Container;
pub use host_network::HostNetwork;
pub use node::Place;
pub use nodes::Nodes;
pub use sandbox::Sandbox;
