//! The Rust SDK of Beam.
//!
//! ```no_run
//! use beam_client::{Client, Position};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let client = Client::open("topology.toml").await?;
//! client.update("INSERT DATA { <urn:alice> <urn:knows> <urn:bob> }").await?;
//!
//! let mut answer =
//!     client.query("SELECT ?who { <urn:alice> <urn:knows> ?who }", Position::Latest).await?;
//! while let Some(row) = answer.next().await? {
//!     println!("{row:?}");
//! }
//! # Ok(())
//! # }
//! ```
//!
//! [`Client::open`] reads the certificate from `beam-data/certs`, as the `beam` command does;
//! [`ClientBuilder`] has the other settings. The client discovers the api nodes by DNS, or from the
//! topology ([`TopologyDns`]). It uses those of the preferred datacenter, and retries on others
//! when one fails. Both sides authenticate by certificates.
//!
//! # Which call to use
//!
//! | to | use |
//! | --- | --- |
//! | query | [`Client::query`] for a stream, [`Client::query_all`] for a complete [`QueryResult`] |
//! | update with SPARQL | [`Client::update`] |
//! | insert and delete facts | [`Client::write`]; [`Client::load`] for many; [`Client::bulk`] for many at one version |
//! | read, decide and write atomically | [`Client::transaction`] |
//! | read your own writes | [`Client::session`], or [`Position::Latest`] |
//! | read a whole graph | [`Client::graph`] |
//! | run SPARQL with rights on some graphs only | [`Statement`] |
//! | query the union of all graphs | [`Statement::union_default_graph`], [`Client::set_union_default_graph`] |
//! | see inferred facts | [`Statement::infer`], [`Client::set_inference`] |
//! | validate with SHACL | [`Client::validate`], [`ClientError::Violation`] |
//! | read settings and prefixes | [`Client::settings`] |
//! | follow changes | [`Client::watch`] |
//! | read the database as it was at a time | [`Client::version_at`], and [`Position::Exact`] |
//! | use another database than `default` | [`Client::database`] |
//! | list, create, drop and copy databases | [`Client::databases`], [`Client::create_database`], [`Client::drop_database`], [`Client::copy_database`] |
//! | see who changed what, and undo it | [`Client::history`], [`Client::difference`], [`Client::revert`] |
//!
//! # Guarantees
//!
//! - Writes are committed at most once, through all retries. If the response is lost, the error is
//!   [`ClientError::OutcomeUnknown`]. To repeat a write safely, also after a crash, use an
//!   idempotency key: [`Client::new_id`], [`Client::update_as`], [`Client::transaction_as`].
//! - [`Client::transaction`] is strictly serializable.
//! - Each query result is of one version of the database. A [`Session`] never reads an older
//!   version than it has read or written before.
//! - Results are streamed with backpressure. Queries are only retried before the first row, so that
//!   no row is returned twice.
//! - [`Client::watch`] returns every change exactly once, in commit order, and can be resumed.
//! - If an api node exceeds the hedge delay, the request is also sent to another one, and the first
//!   response counts. Retries and hedged requests have a budget, so that clients do not prolong an
//!   overload.
//! - A client may be newer than some api nodes: its calls go to those that support them. If there
//!   is none, the error is [`ClientError::NodeTooOld`].
//! - No call takes longer than its timeout ([`ClientOptions::timeout`], [`Client::within`]), except
//!   for [`Watch::next`], which waits for changes.
//!
//! Runnable examples are in `client/examples/`: `read_your_write`, `stream_large`, `transfer`,
//! `watch_changes`, `load_many` and `deadlines_and_errors`.

#![deny(missing_docs)]

// The code is in `beam-client-core` and `beam-wire`, where Beam's own programs find further items.

pub mod wire;

pub use beam_client_core::{
    After, Answer, BulkTransaction, ChangeEvent, ChangePart, ChangeSet, ChangeSetKind,
    ChangeStream, Client, ClientBuilder, ClientConfig, ClientError, ClientOptions, Committed,
    ConfigError, Copied, CopyOptions, Database, DatabaseList, Difference, Done, ErrorKind,
    FACTS_PER_TRANSACTION, FactsElsewhere, FeedOptions, IndexKind, IndexList, IndexStatus,
    LOADS_IN_FLIGHT, LoadError, LoadEvent, LoadOptions, LoadProgress, NodeQueries, NotUndone,
    Notice, OpenTransaction, QueryResult, RequestOptions, Row, Session, Settings, Statement,
    Summary, Transaction, TransactionOutcome, UpdateReport, Watch, batches, config, is_serving,
};

pub use beam_wire::command::{Builder, TooLarge, Writer};
pub use beam_wire::database::DatabaseName;
pub use beam_wire::ids::{Epoch, LogIndex, Position, TransactionId, Version};
pub use beam_wire::message::api::{
    ApiLoadReply, ApiStatusReply, Effect, FactChange, Outcome, Shape, TransactReply,
};
pub use beam_wire::message::backup::BackupStatus;
pub use beam_wire::message::condition::{Condition, Receipt};
pub use beam_wire::message::contain::{Incident, QueryText, Suspect};
pub use beam_wire::message::health::ApiHealthReply;
pub use beam_wire::message::history::{
    History, OnConflict, Past, Revert, Reverted, Subset, TransactionRecord,
};
pub use beam_wire::message::log::Place;
pub use beam_wire::message::open::{Edit, Graphs, TransactionKey, TransactionKeyError};
pub use beam_wire::message::query::{Operator, QueryPlan, Traffic};
pub use beam_wire::message::scope::{Dataset, GraphSet, Scope};
pub use beam_wire::message::search::{IndexProgress, Indexes};
pub use beam_wire::quic::TraceContext;
pub use beam_wire::settings::{Analyzer, Isolation};
pub use beam_wire::settings::{
    DEFAULT_GRAPH, Inference, LanguageTags, PrefixError, Ruleset, SETTINGS_GRAPH, SHAPES_GRAPH,
    UNION_GRAPH,
};
pub use beam_wire::shacl::{ValidationReport, ValidationResult, Violation};
pub use beam_wire::term::Term;
pub use beam_wire::text::{TEXT_BYTES_MAX, TextTooLong};
pub use beam_wire::time::{Timestamp, When};
pub use beam_wire::topology::TopologyDns;
