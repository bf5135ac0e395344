//! A change stream that returns each version in parts, and continues on another api node if its own
//! fails.

use super::options::{After, FeedOptions};
use crate::client::{Client, lock};
use crate::error::ClientError;
use crate::reach::Changes;
use beam_wire::env::Env;
use beam_wire::message::Kind;
use beam_wire::message::api::{FactChange, WatchReply, Watched};
use beam_wire::message::database::InDatabase;
use beam_wire::message::log::Place;
use beam_wire::message::request::{CatchUp, WatchOptions, WatchRequest};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::quic::{CallOptions, Caller};
use beam_wire::resilience::Backoff;
use beam_wire::{CallError, Code, Name, Position, Version};
use futures::future::{BoxFuture, FutureExt};
use std::fmt;
use std::time::Duration;
use tokio::time::Instant;

/// Api nodes send a heartbeat every second. Without one for this long, the stream is considered
/// broken.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(4);

/// The pause before a broken stream is opened again. It doubles with each failure, up to the
/// maximum.
const PAUSE_FIRST: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// The changes of a database in commit order, in parts of about 128 KiB. Its memory is bounded,
/// however large a version is.
///
/// Apply a change set when its last part has arrived, and store [`ChangePart::end`] with its
/// effects. If an api node fails before that, the stream returns [`ChangeEvent::Interrupted`], and
/// then begins the change set again.
///
/// ```no_run
/// use beam_client::{After, ChangeEvent, Client, ClientError, FeedOptions};
/// # async fn example(client: Client) -> Result<(), ClientError> {
/// let mut changes = client.changes(After::Start, FeedOptions::default().only_data()).await?;
/// loop {
///     match changes.next().await? {
///         ChangeEvent::Part(part) => {
///             println!("stage {} changes", part.changes.len());
///             part.end.inspect(|place| println!("commit them, with the place {place}"));
///         }
///         ChangeEvent::Interrupted => println!("discard the staged changes"),
///         ChangeEvent::Reached(place) => println!("store the place {place}"),
///         _ => {}
///     }
/// }
/// # }
/// ```
pub struct ChangeStream {
    client: Client,
    options: FeedOptions,
    /// All changes up to this entry were returned, unless a snapshot is due. The log must have it
    /// for the stream to continue.
    after: Place,
    /// What each of its places says of its graphs. A stream that continues one without that hash
    /// cannot vouch for them.
    graphs: Option<u64>,
    /// The kind of the next change set.
    kind: ChangeSetKind,
    /// Some parts of the next change set were returned.
    is_partial: bool,
    open: Option<Open>,
    reconnect: Option<Reconnect>,
    /// The next call, while it is being opened. It is kept if [`ChangeStream::next`] is cancelled.
    opening: Option<BoxFuture<'static, Result<(Open, Place), ClientError>>>,
}

/// An item of a [`ChangeStream`]. A later release may add kinds, which a program can ignore.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ChangeEvent {
    /// Some changes of a change set.
    Part(ChangePart),
    /// The change set that has begun will not end: discard its parts. The stream continues at the
    /// place before it.
    Interrupted,
    /// There are no further changes up to this place. It comes about once a second, and never
    /// within a change set.
    Reached(Place),
}

/// Some changes of a change set.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ChangePart {
    /// The version that the change set leads to.
    pub version: Version,
    /// What the change set stands for.
    pub kind: ChangeSetKind,
    /// Whether this part begins the change set.
    pub is_first: bool,
    /// A change set has each fact once, and all deletes before its first insert. A part may be
    /// empty.
    pub changes: Vec<FactChange>,
    /// In the last part of the change set: the place after it.
    pub end: Option<Place>,
}

/// What a change set stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ChangeSetKind {
    /// One transaction.
    Transaction,
    /// All facts of the version, for [`After::Start`].
    Snapshot,
    /// The net effect of all transactions since the previous place: see
    /// [`FeedOptions::combine_old_versions`].
    Combined,
}

/// The word for it in patches: `transaction`, `snapshot` or `combined`.
impl fmt::Display for ChangeSetKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ChangeSetKind::Transaction => "transaction",
            ChangeSetKind::Snapshot => "snapshot",
            ChangeSetKind::Combined => "combined",
        })
    }
}

struct Open {
    node: Name,
    replies: Caller<InDatabase<WatchRequest>>,
    /// When the stream last showed life, and how much of its next reply had arrived then.
    received: Instant,
    pending_bytes: usize,
}

impl Open {
    /// The next reply. One with a long fact can take many seconds, so its bytes count as
    /// heartbeats.
    async fn next(&mut self, env: &Env) -> Result<Option<Watched>, CallError> {
        loop {
            let reply =
                env.timeout_at(self.received + HEARTBEAT_TIMEOUT, self.replies.next()).await;
            let pending_before =
                std::mem::replace(&mut self.pending_bytes, self.replies.pending_bytes());
            self.received = env.now();
            match reply {
                Ok(reply) => return reply,
                Err(_) if self.pending_bytes > pending_before => {}
                Err(_) => {
                    return Err(CallError::elsewhere(Code::Unavailable, "no heartbeat within 4 s"));
                }
            }
        }
    }
}

/// The state of reconnecting.
struct Reconnect {
    since: Instant,
    backoff: Backoff,
    /// When the next call may be opened.
    until: Instant,
}

impl Client {
    /// Starts a change stream that returns versions in parts.
    ///
    /// # Errors
    /// [`ClientError::EpochChanged`] if a recovery has lost the place, or it is of another log;
    /// [`ClientError::OtherGraphs`] if it is of a stream with other graphs; otherwise as
    /// [`Client::named_version`]. Api nodes of a release without [`After::Start`] or one of the
    /// options fail at [`ChangeStream::next`].
    pub async fn changes(
        &self,
        after: After,
        options: FeedOptions,
    ) -> Result<ChangeStream, ClientError> {
        let own = Some(options.hash_of_graphs());
        let (place, graphs) = match after {
            After::Start => (self.version_of(Position::Latest).await?, own),
            After::Version(when) => (self.version_of(self.position_of(when).await?).await?, own),
            After::Place(place) => (place, place.graphs),
        };
        let place = Place { graphs, ..self.prove_place(place).await? };
        let mut stream = ChangeStream::new(self.clone(), place, options);
        stream.check_graphs()?;
        if after == After::Start {
            stream.kind = ChangeSetKind::Snapshot;
        }
        Ok(stream)
    }
}

impl ChangeStream {
    pub(super) fn new(client: Client, after: Place, options: FeedOptions) -> ChangeStream {
        let kind = ChangeSetKind::Transaction;
        ChangeStream {
            client,
            options,
            after,
            graphs: after.graphs,
            kind,
            is_partial: false,
            open: None,
            reconnect: None,
            opening: None,
        }
    }

    /// Waits for the next event, without a timeout. Cancel-safe: no event is lost or repeated.
    ///
    /// # Errors
    /// As [`Watch::next`](super::Watch::next).
    pub async fn next(&mut self) -> Result<ChangeEvent, ClientError> {
        loop {
            let Some(open) = &mut self.open else {
                if std::mem::take(&mut self.is_partial) {
                    return Ok(ChangeEvent::Interrupted);
                }
                self.reopen().await?;
                match self.reached() {
                    Some(reached) => return Ok(reached),
                    None => continue,
                }
            };

            match open.next(self.client.env()).await {
                Ok(Some(watched)) => {
                    if let Some(event) = self.receive(watched) {
                        return Ok(event);
                    }
                }
                Ok(None) => self.interrupted(CallError::elsewhere(
                    Code::Disconnected,
                    "the change stream ended",
                ))?,
                Err(error) => self.interrupted(error)?,
            }
        }
    }

    /// The place up to which all changes were returned. None until the snapshot of [`After::Start`]
    /// is complete.
    pub fn place(&self) -> Option<Place> {
        (self.kind != ChangeSetKind::Snapshot).then_some(self.after())
    }

    /// The place that a change set will end with, for a caller that must name it before the last
    /// part.
    ///
    /// # Errors
    /// As [`Client::changes`].
    pub fn place_after(&self, version: Version) -> BoxFuture<'static, Result<Place, ClientError>> {
        let client = self.client.clone();
        let place = Place { version, leader: None, ..self.after };
        let graphs = self.graphs;
        Box::pin(async move { Ok(Place { graphs, ..client.prove_place(place).await? }) })
    }

    pub(super) fn after(&self) -> Place {
        Place { graphs: self.graphs, ..self.after }
    }

    fn check_graphs(&self) -> Result<(), ClientError> {
        match self.graphs {
            Some(graphs) if graphs != self.options.hash_of_graphs() => {
                Err(ClientError::OtherGraphs)
            }
            _ => Ok(()),
        }
    }

    async fn reopen(&mut self) -> Result<(), ClientError> {
        self.check_graphs()?;
        if let Some(reconnect) = &self.reconnect {
            self.client.env().sleep_until(reconnect.until).await;
        }
        let request = self.request();
        let opening =
            self.opening.get_or_insert_with(|| begin(self.client.clone(), request).boxed());
        let opened = opening.await;
        self.opening = None;

        let (open, reached) = opened?;
        self.open = Some(open);
        self.after = reached;
        Ok(())
    }

    fn request(&self) -> WatchRequest {
        let FeedOptions { graphs, only_data, reports_at, combines: _ } = self.options.clone();
        let catch_up = match self.kind {
            ChangeSetKind::Transaction => None,
            ChangeSetKind::Snapshot => Some(CatchUp::Snapshot),
            ChangeSetKind::Combined => Some(CatchUp::Difference),
        };
        let reports_at = reports_at.map(|version| version.index);
        WatchRequest {
            place: self.after,
            options: WatchOptions { graphs, only_data, catch_up, reports_at },
        }
    }

    /// Turns a reply into an event. Returns none for a heartbeat within a change set.
    fn receive(&mut self, Watched { reply, place }: Watched) -> Option<ChangeEvent> {
        self.reconnect = None;
        let WatchReply::Changes { version, last, changes } = reply else {
            self.after = place;
            return self.reached();
        };

        let end = last.then_some(Place { graphs: self.graphs, ..place });
        let part =
            ChangePart { version, kind: self.kind, is_first: !self.is_partial, changes, end };
        self.is_partial = !last;
        if last {
            self.after = place;
            self.kind = ChangeSetKind::Transaction;
        }
        Some(ChangeEvent::Part(part))
    }

    fn reached(&self) -> Option<ChangeEvent> {
        self.place().filter(|_| !self.is_partial).map(ChangeEvent::Reached)
    }

    /// Handles a broken call. The next one begins the open change set again.
    fn interrupted(&mut self, error: CallError) -> Result<(), ClientError> {
        if is_planted(Bug::WatchSkips) {
            let reached = self.after.version;
            self.after = Place::of(Version { index: reached.index.next(), ..reached });
        }
        let Some(Open { node, .. }) = self.open.take() else { return Ok(()) };
        if error.code == Code::TooOld
            && self.options.combines
            && self.kind == ChangeSetKind::Transaction
        {
            self.kind = ChangeSetKind::Combined;
            return Ok(());
        }
        if !error.is_retryable() {
            return Err(match error.code {
                Code::WrongEpoch => ClientError::EpochChanged { node, error },
                _ => ClientError::Refused { node, error },
            });
        }

        let now = self.client.env().now();
        lock(&self.client.inner().nodes).failed(&node, now);
        let backoff = Backoff::new(PAUSE_FIRST, PAUSE_MAX);
        let reconnect = self.reconnect.get_or_insert(Reconnect { since: now, backoff, until: now });
        reconnect.until =
            now + reconnect.backoff.jittered(|below| self.client.env().random_below(below));
        if now - reconnect.since > self.client.timeout() {
            self.reconnect = None;
            let last = Some(Box::new((node, error)));
            return Err(ClientError::Unavailable { after: self.client.timeout(), last });
        }
        Ok(())
    }
}

/// Opens a call, and waits until it is served. Returns it with its start, in terms of the newest
/// epoch.
async fn begin(client: Client, request: WatchRequest) -> Result<(Open, Place), ClientError> {
    let request = &client.in_database(request)?;
    let begin = client.anywhere(Kind::ApiWatchFrom, Changes::Nothing, |peer, _| {
        let env = client.env().clone();
        Box::pin(async move {
            let mut replies = peer.call(request, CallOptions::default()).await?;
            match replies.next().await? {
                Some(Watched { reply: WatchReply::Reached(_), place }) => Ok((
                    Open {
                        node: peer.info().hello.name.clone(),
                        replies,
                        received: env.now(),
                        pending_bytes: 0,
                    },
                    place,
                )),
                _ => Err(CallError::elsewhere(
                    Code::Internal,
                    "the change stream has no start version",
                )),
            }
        })
    });
    begin.await
}
