//! The client of a cluster: all that the SDK `beam-client` exports, and the calls that only Beam's
//! own programs make.

#![deny(missing_docs)]

mod answer;
mod backup;
mod bulk;
mod client;
mod condition;
pub mod config;
mod contexts;
mod copies;
mod copy;
mod databases;
mod empty_result;
mod error;
mod exposure;
mod history;
mod indexes;
mod load;
mod named_load;
mod nodes;
mod not_undone;
mod open;
mod pace;
mod proof;
mod query;
mod reach;
mod report;
mod request;
mod revert;
mod rows;
mod running;
mod session;
mod settings;
mod shapes;
mod source;
mod statement;
mod transaction;
mod watch;
mod write;

pub use answer::{Answer, QueryResult, Row, Summary};
pub use beam_wire::message::search::{IndexProgress, Indexes};
pub use beam_wire::settings::Analyzer;
pub use bulk::BulkTransaction;
pub use client::{Client, ClientOptions};
pub use config::{ClientBuilder, ClientConfig};
pub use copy::{Copied, CopyOptions};
pub use databases::{Database, DatabaseList};
pub use empty_result::FactsElsewhere;
pub use error::{ClientError, ConfigError, ErrorKind};
pub use history::Difference;
pub use indexes::{IndexKind, IndexList, IndexStatus};
pub use load::{
    FACTS_PER_TRANSACTION, LOADS_IN_FLIGHT, LoadError, LoadEvent, LoadOptions, LoadProgress,
    batches,
};
pub use named_load::NamedLoad;
pub use not_undone::NotUndone;
pub use open::OpenTransaction;
pub use proof::Proof;
pub use report::{Notice, UpdateReport};
pub use running::NodeQueries;
pub use session::Session;
pub use settings::Settings;
pub use source::Advance;
pub use statement::Statement;
pub use transaction::{Committed, Done, Transaction, TransactionOutcome};
pub use watch::{
    After, ChangeEvent, ChangePart, ChangeSet, ChangeSetKind, ChangeStream, FeedOptions, Watch,
};

pub use beam_wire::command::{Builder, TooLarge, Writer};
pub use beam_wire::database::DatabaseName;
pub use beam_wire::ids::{Epoch, LogIndex, Position, TransactionId, Version};
pub use beam_wire::message::api::{
    ApiLoadReply, ApiStatusReply, Effect, FactChange, Outcome, Shape, TransactReply,
};
pub use beam_wire::message::backup::BackupStatus;
pub use beam_wire::message::condition::{Condition, Receipt};
pub use beam_wire::message::config::ConfigReport;
pub use beam_wire::message::contain::{Incident, QueryText, Suspect};
pub use beam_wire::message::health::ApiHealthReply;
pub use beam_wire::message::history::{
    History, OnConflict, Past, Revert, Reverted, Subset, TransactionRecord,
};
pub use beam_wire::message::loads::{
    HistoryPage, HistoryRow, HistoryRows, LoadId, LoadRecord, LoadSpan,
};
pub use beam_wire::message::log::Place;
pub use beam_wire::message::open::OpenRecord;
pub use beam_wire::message::open::{Edit, Graphs, TransactionKey, TransactionKeyError};
pub use beam_wire::message::ownership::BackupDetails;
pub use beam_wire::message::query::{Operator, QueryPlan, Traffic};
pub use beam_wire::message::scope::{Dataset, GraphSet, Scope};
pub use beam_wire::quic::TraceContext;
pub use beam_wire::settings::Isolation;
pub use beam_wire::settings::{
    DEFAULT_GRAPH, Inference, LanguageTags, PrefixError, Ruleset, SETTINGS_GRAPH, SHAPES_GRAPH,
    UNION_GRAPH,
};
pub use beam_wire::shacl::{ValidationReport, ValidationResult, Violation};
pub use beam_wire::term::Term;
pub use beam_wire::text::{TEXT_BYTES_MAX, TextTooLong};
pub use beam_wire::time::{Timestamp, When};
pub use beam_wire::topology::TopologyDns;
pub use statement::RequestOptions;

use beam_wire::message::view::{ViewState, ViewStatusReply};

/// Whether a view answers queries and is not about to stop.
pub fn is_serving(view: &ViewStatusReply) -> bool {
    view.state == ViewState::Serving
}
