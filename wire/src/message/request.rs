//! The requests that have [tagged options](super::tagged). A new option is one more line here.

use super::api::{CountedOutcome, Effect, Outcome, QueryReply, TransactReply, Watched};
use super::condition::Condition;
use super::contain::QueryText;
use super::fragment::{FragmentOptions, FragmentRows};
use super::history::{ApiDifference, ApiRevert, DifferenceReply, RevertReply};
use super::loads::{ApiHistoryRows, HistoryRows, LoadId};
use super::log::LogTail;
use super::log::Place;
use super::open::{ApiBegin, ApiCommit, ApiStep, EditsPiece, Opened, StepReply, TransactionKey};
use super::query::{AdjacencyLists, Piece, QueryPlan, ResultChunk, Traversal, Wanted};
use super::scope::{GraphSet, Scope};
use super::split::Split;
use super::tagged::{Tagged, calls_with_options, options};
use super::view::{CheckpointChunk, LastWrite, TermsChunk, ViewLastWrite};
use super::{Call, Kind};
use crate::fact::Pattern;
use crate::settings::Isolation;
use crate::{
    Epoch, LogIndex, Name, Position, Range, Space, Term, TermId, TransactionId, Version, codec,
};
use bytes::{Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use std::time::Duration;

calls_with_options! {
    ApiEvaluate: ApiEvaluate + QueryOptions -> QueryReply;
    ApiPlan: ApiPlan + QueryOptions -> QueryPlan;
    ApiVersion: VersionRequest + VersionOptions -> Place;
    LogTail: TailRequest + TailOptions -> Version;
    ApiModify: ApiModify + UpdateOptions -> UpdateReply;
    ApiStep: ApiStep + UpdateOptions, items EditsPiece -> StepReply;
    ApiTransact: TransactRequest + TransactOptions -> TransactReply;
    ApiDifference: DifferenceRequest + ChangesOptions -> DifferenceReply;
    ApiBegin: ApiBegin + BeginOptions -> TransactionKey;
    ApiCommit: ApiCommit + CommitOptions -> Version;
    ApiRevert: RevertRequest + RevertOptions -> RevertReply;
    ApiWatchFrom: WatchRequest + WatchOptions -> Watched;
    ViewEvaluate: ViewEvaluate + QueryOptions -> ResultChunk;
    ViewPartial: FragmentRequest + PartialOptions -> FragmentReply;
    ViewTraverse: TraverseRequest + TraverseOptions -> AdjacencyLists;
    ViewTerms: TermsRequest + TermsOptions -> TermsChunk;
    ViewLastWrite: LastWriteRequest + LastWriteOptions -> LastWrite;
    ViewCheckpoint: CheckpointRequest + CheckpointOptions -> CheckpointChunk;
    ApiHistoryRows: ApiHistoryRows + HistoryOptions -> HistoryRows;
}

/// Work that reads one version and streams its result. All kinds of it have the same limits, rights
/// and hedges.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QueryBody {
    /// SPARQL 1.1 Query: SELECT, ASK, CONSTRUCT or DESCRIBE.
    Sparql(String),
    /// The result is a SHACL report.
    Validate(Validation),
    /// This variant only keeps the number of the next one.
    Retired,
    /// The result lists the axioms that inference ignores.
    CheckAxioms,
}

impl QueryBody {
    /// What lists of running and of quarantined queries show.
    pub fn label(&self) -> &str {
        match self {
            QueryBody::Sparql(text) => text,
            QueryBody::Validate(_) => "(validation with SHACL)",
            QueryBody::Retired => "",
            QueryBody::CheckAxioms => "(check of the axioms)",
        }
    }

    /// The part that may be long: the text, or the shapes.
    pub fn content(&self) -> &[u8] {
        match self {
            QueryBody::Sparql(text) => text.as_bytes(),
            QueryBody::Validate(validation) => &validation.shapes,
            QueryBody::Retired | QueryBody::CheckAxioms => &[],
        }
    }
}

/// SHACL shapes, and the graph to validate with them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Validation {
    /// Encoded triples, one after the other. They are decoded only within the memory limit of their
    /// request.
    pub shapes: Bytes,
    /// The IRI of the graph; none for the default graph of the request.
    pub graph: Option<String>,
}

impl Validation {
    /// Encodes the shapes.
    pub fn new(triples: &[[Term; 3]], graph: Option<String>) -> Validation {
        let mut shapes = BytesMut::new();
        triples.iter().for_each(|triple| codec::append(triple, &mut shapes));
        Validation { shapes: shapes.freeze(), graph }
    }

    /// The triples of the shapes, up to the first malformed one.
    pub fn triples(&self) -> impl Iterator<Item = Result<[Term; 3], codec::DecodeError>> {
        let mut rest = &self.shapes[..];
        std::iter::from_fn(move || {
            if rest.is_empty() {
                return None;
            }
            let taken = codec::take(rest);
            rest = taken.as_ref().map_or(&[], |(_, rest)| *rest);
            Some(taken.map(|(triple, _)| triple))
        })
    }
}

options! {
    /// The options of a query. An api node passes them on to a view that runs the whole query.
    pub struct QueryOptions {
        /// The base for relative IRIs.
        1 required base_iri: Option<String>,
        /// What the request sees and may use.
        2 required scope: Scope,
        /// Whether all graphs together are the default graph; none for the setting of the database.
        3 required union_default_graph: Option<bool>,
        /// Whether the request sees inferred facts; none for the setting of the database.
        4 required infer: Option<bool>,
        /// The user for whom the client acts. The requests of one user get only a share of an api
        /// node.
        5 ignorable tenant: Option<Name>,
        /// SERVICE and LOAD may call the URLs that the operator has listed.
        6 required federates: bool,
        /// The replies include the read set.
        7 required in_transaction: bool,
        /// Variables, without `?`, and the terms that stand for them.
        8 required bindings: Vec<(String, Term)>,
        /// The query reads this open transaction, with its changes, and ignores its own position.
        9 required open: Option<Opened>,
        /// A [notice](super::notice) may follow the summary.
        10 ignorable notices: bool,
        /// For a view: the text is an update that has one operation with a WHERE. The result has
        /// the rows that its templates need, and their [`ReadPatterns`].
        11 required solves_update: bool,
        /// What will do instead of the latest version.
        12 ignorable bounded: Option<Bounded>,
        /// For a view: its part in a query that is split over replicas. Only a view that knows this
        /// option gets a range.
        13 ignorable split: Option<Split>,
        /// The api node refuses a binding whose variable the text lacks.
        14 ignorable checks_bindings: bool,
        /// Whether geometries that cannot be used are skipped; none for the setting of the
        /// database. Release 0.3.0 always skips them.
        15 ignorable skips_geometries: Option<bool>,
    }
}

/// The result of an update's WHERE depends only on the facts of these patterns. A view sends them
/// before the end, in the place of rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadPatterns(pub Vec<Pattern>);

impl ReadPatterns {
    /// An empty [`QueryReply::Reads`], which no rows begin with.
    const PREFIX: [u8; 3] = [4, 0, 0];

    /// The content of a [`ResultChunk::Rows`].
    pub fn into_rows(self) -> Bytes {
        [&Self::PREFIX[..], &codec::encode(&self.0)].concat().into()
    }

    /// The patterns in such a chunk; none if it has something else.
    ///
    /// # Errors
    /// If the patterns are malformed.
    pub fn in_rows(rows: &[u8]) -> Result<Option<ReadPatterns>, codec::DecodeError> {
        rows.strip_prefix(&Self::PREFIX)
            .map(|rest| codec::decode(rest).map(ReadPatterns))
            .transpose()
    }
}

/// A position with a greatest age. It goes with a request for [`Position::Latest`], so a node that
/// ignores it still misses no write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bounded {
    /// [`Position::Recent`] or [`Position::AtLeast`].
    pub position: Position,
    /// The version includes every write that was acknowledged more than this long before the
    /// request arrived.
    pub max_age: Duration,
}

options! {
    /// The options of a question for a version.
    pub struct VersionOptions {
        /// What will do instead of the latest version.
        1 ignorable bounded: Option<Bounded>,
        /// The latest version is only read at, so it may be that of a [local
        /// read](TailOptions::trusts_clocks).
        2 ignorable trusts_clocks: bool,
    }
}

/// [`ApiVersion`](super::condition::ApiVersion) with options.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionRequest {
    /// The position.
    pub position: Position,
    /// The options of the request.
    #[serde(skip)]
    pub options: VersionOptions,
}

options! {
    /// The options of a question for the end of the log.
    pub struct TailOptions {
        /// With `[log] local_reads`, a linearizable answer may rest on clocks. A caller must not
        /// set this if an older index would lose a write, or repeat one.
        1 ignorable trusts_clocks: bool,
        /// The leader commits an empty entry first. A node that then reaches the answer has shown
        /// that it takes new entries, also in a cluster without writes.
        2 ignorable appends: bool,
        /// The reply is a [`Tail`](super::age::Tail), which says if newer data exists elsewhere.
        3 ignorable notices: bool,
    }
}

/// Returns the newest index: [`LogTail`] with options.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TailRequest {
    /// The question.
    pub tail: LogTail,
    /// The options of the request.
    #[serde(skip)]
    pub options: TailOptions,
}

impl From<LogTail> for TailRequest {
    fn from(tail: LogTail) -> TailRequest {
        TailRequest { tail, options: TailOptions::default() }
    }
}

/// Runs a query. The first reply is a head; rows or triples follow, then a summary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiEvaluate {
    /// What to run.
    pub body: QueryBody,
    /// The version to read.
    pub position: Position,
    /// The options of the query.
    #[serde(skip)]
    pub options: QueryOptions,
}

/// Asks for the plan of a query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiPlan {
    /// What to plan.
    pub body: QueryBody,
    /// The version to read.
    pub position: Position,
    /// Whether to run and measure the query.
    pub analyze: bool,
    /// The options of the query.
    #[serde(skip)]
    pub options: QueryOptions,
}

/// Runs a whole query on a view that holds all ranges. The replies are the first page of its
/// result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewEvaluate {
    /// What to run.
    pub body: QueryBody,
    /// The version to read.
    pub at: Version,
    /// What is returned.
    pub wanted: Wanted,
    /// Every replica must return the same rows in the same order.
    pub repeatable: bool,
    /// The options of the query.
    #[serde(skip)]
    pub options: QueryOptions,
}

options! {
    /// The options of an update.
    pub struct UpdateOptions {
        /// The base for relative IRIs.
        1 required base_iri: Option<String>,
        /// What the request sees and may use.
        2 required scope: Scope,
        /// Whether all graphs together are the default graph; none for the setting of the database.
        3 required union_default_graph: Option<bool>,
        /// Whether the request sees inferred facts; none for the setting of the database.
        4 required infer: Option<bool>,
        /// The user for whom the client acts. The requests of one user get only a share of an api
        /// node.
        5 ignorable tenant: Option<Name>,
        /// SERVICE and LOAD may call the URLs that the operator has listed.
        6 required federates: bool,
        /// The update reads this version or a newer one.
        7 required at_least: Option<Version>,
        /// The reply says how many facts have changed.
        8 ignorable counted: bool,
        /// The update may not write the settings or the shapes, even if the client is an admin.
        9 required protects_settings: bool,
        /// What must be unchanged for the update to be committed.
        10 required condition: Option<Condition>,
        /// Variables, without `?`, and the terms that stand for them.
        11 required bindings: Vec<(String, Term)>,
        /// A delete that names no graph deletes its facts from all graphs.
        12 required deletes_from_all_graphs: bool,
        /// The graphs of the triples that name none. They take precedence over
        /// `deletes_from_all_graphs`.
        13 required template_graphs: TemplateGraphs,
        /// A step of an open transaction fails if the shapes refuse the changes so far.
        14 ignorable validates: bool,
        /// A [notice](super::notice) may follow the reply.
        15 ignorable notices: bool,
        /// The api node refuses a binding whose variable the text lacks.
        16 ignorable checks_bindings: bool,
        /// The reply may have [ignored keys](super::notice::Omissions::ignored_keys).
        17 ignorable reports_keys: bool,
        /// Whether geometries that cannot be used are skipped; none for the setting of the
        /// database. Release 0.3.0 always skips them.
        18 ignorable skips_geometries: Option<bool>,
    }
}

/// The graphs that an update changes where its text names none, by their IRIs. The default changes
/// nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TemplateGraphs {
    /// The graph into which it inserts.
    pub insert: Option<String>,
    /// The graphs from which it deletes.
    pub delete: Vec<String>,
}

/// A SPARQL update: one transaction, however many operations it has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiModify {
    /// SPARQL 1.1 Update.
    pub sparql: String,
    /// The idempotency key: however often the call is sent, the update is committed at most once.
    pub id: TransactionId,
    /// The options of the update.
    #[serde(skip)]
    pub options: UpdateOptions,
}

/// The result of an [`ApiModify`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpdateReply {
    /// The outcome.
    pub outcome: Outcome,
    /// As in [`CountedOutcome`].
    pub effect: Option<Effect>,
    /// A named graph that keeps a triple which the update deletes without naming a graph. Only api
    /// nodes of 0.3.0 commit such an update.
    pub kept_in: Option<Term>,
}

impl From<CountedOutcome> for UpdateReply {
    fn from(CountedOutcome { outcome, effect }: CountedOutcome) -> UpdateReply {
        UpdateReply { outcome, effect, kept_in: None }
    }
}

impl From<UpdateReply> for CountedOutcome {
    fn from(UpdateReply { outcome, effect, .. }: UpdateReply) -> CountedOutcome {
        CountedOutcome { outcome, effect }
    }
}

options! {
    /// The options of an encoded transaction.
    pub struct TransactOptions {
        /// The user whom the history names as the writer.
        1 ignorable user: Option<Name>,
        /// That user may change shapes, if the client may.
        2 ignorable is_user_admin: bool,
        /// The command is a piece of a part that inserts nothing, or commits only such parts, so it
        /// needs no room. The commit checks that.
        3 ignorable only_deletes: bool,
        /// The commit is not validated with the shapes, which stay in force for all other writes.
        /// Only an admin may ask for that, and must then validate the stored data. A node that
        /// ignores this validates the commit, or refuses it as too large.
        4 ignorable skips_validation: bool,
    }
}

/// A transaction that the client has encoded, or a part of one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactRequest {
    /// The encoded command.
    pub command: Bytes,
    /// Whether to wait for the verdict even if it is known in advance.
    pub wait: bool,
    /// The options of the transaction.
    #[serde(skip)]
    pub options: TransactOptions,
}

options! {
    /// Which of the changes between two versions are meant.
    pub struct ChangesOptions {
        /// Only those that the transactions of this load have made.
        1 required load: Option<LoadId>,
    }
}

/// Streams the facts that only one of two versions has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DifferenceRequest {
    /// The versions and the facts.
    pub difference: ApiDifference,
    /// The options of the request.
    #[serde(skip)]
    pub options: ChangesOptions,
}

options! {
    /// The options of a revert.
    pub struct RevertOptions {
        /// Undoes only the changes that the transactions of this load have made.
        1 required load: Option<LoadId>,
        /// Whether the user of the revert may change shapes, if the client may.
        2 ignorable is_user_admin: bool,
    }
}

options! {
    /// The options of an open transaction.
    pub struct BeginOptions {
        /// The isolation level; none for the setting of the database. A node that does not know
        /// this option makes the transaction serializable.
        1 ignorable isolation: Option<Isolation>,
    }
}

options! {
    /// The rights of a user at the commit of an open transaction. Its steps must be within them,
    /// too.
    pub struct CommitOptions {
        /// The graphs that may be read and written.
        1 ignorable scope: Scope,
        /// The settings and the shapes may not be written.
        2 ignorable protects_settings: bool,
    }
}

/// Plans a revert, or commits it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevertRequest {
    /// What to undo.
    pub revert: ApiRevert,
    /// The options of the revert.
    #[serde(skip)]
    pub options: RevertOptions,
}

options! {
    /// Which changes a watcher gets, and how it begins.
    pub struct WatchOptions {
        /// Only those of these graphs; none for all.
        1 required graphs: Option<GraphSet>,
        /// Leaves out the changes in the graphs of settings and shapes.
        2 required only_data: bool,
        /// The first change set, which is sent even if it is empty.
        3 required catch_up: Option<CatchUp>,
        /// The api node reports at once when it has passed this entry, and not with its next
        /// heartbeat.
        4 ignorable reports_at: Option<LogIndex>,
    }
}

/// A change set that views compute, for a watcher that cannot read the log up to there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CatchUp {
    /// All facts that exist at the watcher's place, as inserts.
    Snapshot,
    /// The difference between the watcher's place and the latest version.
    Difference,
}

/// Streams every change of facts after a place, in commit order, without end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchRequest {
    /// Start after this entry.
    pub place: Place,
    /// The options of the request.
    #[serde(skip)]
    pub options: WatchOptions,
}

/// Runs a fragment of a query on a range of subjects or objects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FragmentRequest {
    /// The version to read.
    pub at: Version,
    /// Only centres at these points.
    pub range: Range,
    /// What to run.
    pub fragment: Piece,
    /// The request that the view holds responsible if it ends.
    pub query: QueryText,
    /// That request's limit of memory, which binds each of its fragments.
    pub memory_bytes: u64,
    /// Which rows are wanted.
    pub wanted: FragmentOptions,
    /// The options of the request.
    #[serde(skip)]
    pub options: PartialOptions,
}

impl FragmentRequest {
    /// The spaces in which a view must hold the range.
    pub fn spaces(&self) -> &[Space] {
        match self.options.centre {
            Some(_) => &[Space::Subject, Space::Object],
            None => std::slice::from_ref(&self.wanted.space),
        }
    }
}

options! {
    /// How the rows of a fragment are partitioned, and how much of the work a view does.
    pub struct PartialOptions {
        /// The variable whose terms are at the points of the range. A pattern that has it only as
        /// its object is read from the object space, and any other from the subject space. The view
        /// must hold the range in both.
        1 required centre: Option<String>,
        /// The text is a whole SELECT, which the view evaluates with all its modifiers. No row is
        /// undecided.
        2 required is_select: bool,
        /// Unless this is empty, it has all ranges of the view, and the fragment is for all of them
        /// instead of its one range.
        3 required ranges: Vec<Range>,
        /// The user whose share of the view's memory and disk it takes.
        4 ignorable tenant: Option<Name>,
        /// The caller ignores how often a row comes, so the view may leave out repeated rows, and
        /// its counts may be wrong.
        5 ignorable is_set: bool,
    }
}

impl PartialOptions {
    /// Whether a view can run the fragment without holding its subjects as objects, too.
    pub fn reads_only_subjects(&self) -> bool {
        *self
            == PartialOptions {
                tenant: self.tenant.clone(),
                is_set: self.is_set,
                ..PartialOptions::default()
            }
    }
}

/// A part of the answer to a [`FragmentRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FragmentReply {
    /// Some rows. Without any, it only shows that the view is computing.
    Rows(FragmentRows),
    /// Encoded terms that a SELECT has computed, for the rows that follow.
    Terms(Vec<(TermId, Bytes)>),
    /// The answer has no rows with these centres, because they are frequent objects. The caller
    /// must find those.
    LeftOut(Vec<TermId>),
    /// The SELECT needs a term that the view lacks. Its earlier replies do not count.
    LacksTerm,
}

options! {
    /// The options of a traversal.
    pub struct TraverseOptions {
        /// These graphs are merged, and replace the graph of the traversal. The id of the union
        /// stands for all named ones.
        1 required graphs: Option<Vec<TermId>>,
    }
}

/// Follows facts from node to node, as far as the view holds the nodes that it reaches. The view
/// may stop at any node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TraverseRequest {
    /// The version to read.
    pub at: Version,
    /// The first nodes are at these points of the subject and the object space.
    pub range: Range,
    /// What is followed.
    pub traversal: Traversal,
    /// The options of the request.
    #[serde(skip)]
    pub options: TraverseOptions,
}

options! {
    /// The options of a look-up of terms.
    pub struct TermsOptions {
        /// In place of each term comes its language, as a string. That is empty if the term has
        /// none.
        1 required languages_only: bool,
    }
}

/// Looks up terms by their ids.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TermsRequest {
    /// The view waits until it has applied this version.
    pub at: Version,
    /// At most [`KEYS_MAX`](super::view::KEYS_MAX).
    pub ids: Vec<TermId>,
    /// The options of the request.
    #[serde(skip)]
    pub options: TermsOptions,
}

options! {
    /// The options of a question for the last write.
    pub struct LastWriteOptions {
        /// The clear of a graph counts as no write. A view that counts it only makes the caller
        /// read again.
        1 ignorable ignores_clears: bool,
    }
}

/// Tells whether what an api node has read at one version still holds at another: [`ViewLastWrite`]
/// with options.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastWriteRequest {
    /// The question.
    pub read: ViewLastWrite,
    /// The options of the request.
    #[serde(skip)]
    pub options: LastWriteOptions,
}

options! {
    /// The options of the copy of a checkpoint.
    pub struct CheckpointOptions {
        /// Each piece is packed as in a view's files.
        1 required is_packed: bool,
    }
}

/// Returns the newest verdict checkpoint of a view: [`ViewCheckpoint`](super::view::ViewCheckpoint)
/// with options.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckpointRequest {
    /// The epoch of the caller, if it has one.
    pub epoch: Option<Epoch>,
    /// The options of the request.
    #[serde(skip)]
    pub options: CheckpointOptions,
}

options! {
    /// The options of a page of the history.
    pub struct HistoryOptions {
        /// Each transaction has a row of its own, also if it belongs to a load.
        1 required splits_loads: bool,
    }
}
