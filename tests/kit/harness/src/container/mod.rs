//! Real containers of the image, with Docker and with containerd.
//!
//! [`image`] builds the image once for all tests. [`Sandbox`] provides directories, a network and names for containers,
//! and removes the containers. [`Container`] is a running container.

pub mod compose;
pub mod containerd;
pub mod debian_host;
pub mod docker;
pub mod image;
pub mod node;
pub mod nodes;
pub mod old;
pub mod sandbox;
pub mod writers;

pub use docker::Container;
pub use node::Place;
pub use nodes::Nodes;
pub use sandbox::Sandbox;
