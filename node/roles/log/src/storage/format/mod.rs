//! The encoding of the log's values on disk. openraft may rename or change its types; these bytes
//! stay. Each module specifies its bytes, and golden bytes in the tests hold them.

pub mod entry;
pub mod raft_state;
pub mod record;
pub mod run;
