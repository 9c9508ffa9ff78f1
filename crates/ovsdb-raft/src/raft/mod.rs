//! Storage and types for openraft.

mod error_text;
mod leader_id;
mod log_store;
pub mod state_machine;
mod types;

pub use error_text::error_text;
pub use leader_id::LeaderId;
pub use log_store::{LogActivity, LogStore, Vote, VoteSave};
pub use state_machine::StateMachine;
pub use types::{
    ApplyResponse, LogId, NoVoters, ProposalCommand, ProposalResponder, RaftEntry, TypeConfig,
    from_raft, log_id, membership_of, position_of, servers_of, to_raft,
};
