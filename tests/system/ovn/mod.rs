//! Tests that need installed programs, above all those of Open vSwitch and OVN. They run on loopback, as any user.

pub mod bad_input;
pub mod certificates;
pub mod cluster;
pub mod control_socket;
pub mod crash;
pub mod differential;
pub mod files;
pub mod greedy_clients;
pub mod helm_chart;
pub mod help;
pub mod interconnection;
pub mod make_test;
pub mod metrics;
pub mod node_files;
pub mod page_layout;
pub mod printed_commands;
pub mod program;
pub mod python_idl;
pub mod raft;
pub mod replication;
pub mod roles;
pub mod schemas;
pub mod server_command;
pub mod switch_order;
pub mod tls;
pub mod world;
