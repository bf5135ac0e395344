//! Batches the requests for the tail of the log, so that one request serves many readers.
//!
//! A reader may use only the answer to a request that was sent after the reader came: an older
//! answer may lack what was acknowledged in between. So readers gather for the next request, and
//! never join one that is in flight. The next request is sent as soon as the previous one is
//! answered, and at most a few milliseconds after the previous one was sent. So a request that
//! waits for a lost leader delays no later reader.
//!
//! A `watch` channel with the newest version would not do: readers must wait for a request that
//! began after them, and several requests are in flight at once.

use beam_wire::env::Env;
use beam_wire::message::age::Tail;
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{CallError, Code, Retry};
use futures::FutureExt;
use futures::future::{BoxFuture, Shared, WeakShared};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::Instant;

/// The longest time between the starts of two requests. An answer takes a round trip between
/// datacenters, tens of milliseconds, so 5 ms more are not noticed. A log that is so far away gets
/// at most 200 requests a second.
const SEND_WITHIN: Duration = Duration::from_millis(5);

/// Asks the log where it ends.
type Ask = dyn Fn() -> BoxFuture<'static, Result<Tail, CallError>> + Send + Sync;

/// Lets concurrent readers use one request for the tail of the log.
pub struct TailBatcher {
    env: Env,
    ask: Arc<Ask>,
    state: Arc<Mutex<State>>,
    /// The error of the last request that has ended, if it failed.
    error: Arc<Mutex<Option<CallError>>>,
}

#[derive(Default)]
struct State {
    /// The request that is not sent yet, if a reader waits for one.
    next: Option<Shared<BoxFuture<'static, Result<Tail, CallError>>>>,
    /// The newest request, for as long as a reader waits for it.
    last: Option<WeakShared<BoxFuture<'static, Result<Tail, CallError>>>>,
    last_sent: Option<Instant>,
}

impl TailBatcher {
    /// `ask` returns the end of the log, including everything that was acknowledged before it was
    /// called.
    pub fn new(
        env: &Env,
        ask: impl Fn() -> BoxFuture<'static, Result<Tail, CallError>> + Send + Sync + 'static,
    ) -> TailBatcher {
        TailBatcher {
            env: env.clone(),
            ask: Arc::new(ask),
            state: Arc::default(),
            error: Arc::default(),
        }
    }

    /// Makes this batcher and `other` record their last error together, so that each reports a
    /// failure of the other.
    pub fn sharing_errors_with(mut self, other: &TailBatcher) -> TailBatcher {
        self.error = other.error.clone();
        self
    }

    /// A version that includes everything that was acknowledged before this call.
    pub async fn version(&self, deadline: Instant) -> Result<Tail, CallError> {
        let next = self.join();
        self.env.timeout_at(deadline, next).await.unwrap_or_else(|_| Err(self.timed_out()))
    }

    /// Whether the last request that has ended has failed.
    pub fn has_failed(&self) -> bool {
        lock(&self.error).is_some()
    }

    /// A reader's deadline may pass before the log reports what is wrong. Then the error of the
    /// last request explains the delay.
    fn timed_out(&self) -> CallError {
        let message = "the log did not report its newest version before the deadline";
        match &*lock(&self.error) {
            Some(error) if error.code == Code::NoQuorum => error.clone(),
            Some(error) => CallError {
                message: format!("{message}; the last attempt failed: {error}"),
                retry: Retry::Later { after_ms: 500 },
                ..error.clone()
            },
            None => CallError::later(Code::Deadline, 500, message),
        }
    }

    /// Returns the request that is sent next, and creates it if no reader waits yet.
    fn join(&self) -> Shared<BoxFuture<'static, Result<Tail, CallError>>> {
        let mut state = lock(&self.state);
        if let Some(next) = &state.next {
            return next.clone();
        }
        let send_at = state.last_sent.map_or(self.env.now(), |last| last + SEND_WITHIN);
        let env = self.env.clone();
        let ask = self.ask.clone();
        let shared = self.state.clone();
        let error = self.error.clone();
        let previous = state.last.take().and_then(|last| last.upgrade());
        let next = async move {
            if let Some(previous) = previous {
                // The answer of the previous request is for its own readers. Only its end matters
                // here.
                drop(env.timeout_at(send_at, previous).await);
            }
            {
                // From here on, new readers join the next request.
                let mut state = lock(&shared);
                if !is_planted(Bug::ReadIndexReused) {
                    state.next = None;
                }
                state.last_sent = Some(env.now());
            }
            let answer = ask().await;
            if is_planted(Bug::ReadIndexReused) {
                lock(&shared).next = None;
            }
            *lock(&error) = answer.as_ref().err().cloned();
            answer
        };
        let next = next.boxed().shared();
        state.last = next.downgrade();
        state.next = Some(next.clone());
        next
    }
}

/// Breaks the reference cycle between the state and a request that was never sent. The cycle would
/// keep the node's socket open.
impl Drop for TailBatcher {
    fn drop(&mut self) {
        let _unsent = lock(&self.state).next.take();
    }
}

fn lock<T>(state: &Mutex<T>) -> MutexGuard<'_, T> {
    state.lock().expect("no holder panics")
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::env::sim::SimWorld;
    use beam_wire::{Epoch, LogIndex, Version};
    use std::sync::atomic::{AtomicU64, Ordering};

    const ROUND_TRIP: Duration = Duration::from_millis(60);

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// A log whose end is the number of milliseconds from the start to the request.
    fn log(env: &Env) -> (TailBatcher, Arc<AtomicU64>) {
        let (started, requests) = (env.now(), Arc::new(AtomicU64::new(0)));
        let (counted, clock) = (requests.clone(), env.clone());
        let latest = TailBatcher::new(env, move || {
            counted.fetch_add(1, Ordering::Relaxed);
            let index = LogIndex((clock.now() - started).as_millis() as u64);
            let env = clock.clone();
            Box::pin(async move {
                env.sleep(ROUND_TRIP).await;
                Ok(Tail { reply: Version { epoch: Epoch(1), index }, notice: None })
            })
        });
        (latest, requests)
    }

    #[test]
    fn a_request_that_was_never_sent_keeps_nothing_alive() {
        SimWorld::run(1, |world| async move {
            let (latest, _) = log(&world.env("api"));
            let connections = Arc::downgrade(&latest.ask);
            drop(latest.join());
            drop(latest);
            assert_eq!(connections.strong_count(), 0);
        });
    }

    #[test]
    fn no_reader_receives_an_answer_to_an_older_request() {
        SimWorld::run(1, |world| async move {
            let env = world.env("api");
            let (latest, requests) = log(&env);
            let started = env.now();
            let ask = |at: u64| {
                let (env, latest) = (&env, &latest);
                async move {
                    env.sleep_until(started + ms(at)).await;
                    let found = latest.version(env.now() + ms(1000)).await.unwrap().reply.index.0;
                    (at, found, (env.now() - started).as_millis() as u64)
                }
            };
            // The first request is sent at once. Readers that come while it is in flight share the
            // next.
            let answers = futures::future::join_all([0, 1, 2, 4, 30, 30, 31, 500].map(ask)).await;
            for (asked, found, answered) in &answers {
                assert!(found >= asked, "asked at {asked}, and answered with the end at {found}");
                assert!(answered - asked <= 60 + 7, "asked at {asked}, answered at {answered}");
            }
            let found: Vec<u64> = answers.iter().map(|a| a.1).collect();
            assert_eq!(
                (found[0], found[1] == found[2], found[2] == found[3]),
                (0, true, true),
                "{answers:?}"
            );
            assert_eq!(requests.load(Ordering::Relaxed), 5, "{answers:?}");
        });
    }

    #[test]
    fn readers_wait_no_longer_than_a_near_log_takes() {
        SimWorld::run(1, |world| async move {
            let (env, clock) = (world.env("api"), world.env("api"));
            let latest = TailBatcher::new(&env, move || {
                let env = clock.clone();
                Box::pin(async move {
                    env.sleep(ms(1)).await;
                    Ok(Tail {
                        reply: Version { epoch: Epoch(1), index: LogIndex(0) },
                        notice: None,
                    })
                })
            });
            let started = env.now();
            let read_ten_times = async || {
                for _ in 0..10 {
                    latest.version(env.now() + ms(1000)).await.unwrap();
                }
            };
            futures::join!(read_ten_times(), read_ten_times());
            assert!(env.now() - started <= ms(25), "{:?}", env.now() - started);
        });
    }

    #[test]
    fn a_reader_that_leaves_cancels_no_request_of_others() {
        SimWorld::run(2, |world| async move {
            let env = world.env("api");
            let (latest, requests) = log(&env);
            let first = latest.version(env.now() + ms(1000));
            // Both wait for the second request; the reader that came first leaves before it is
            // sent.
            let short = async {
                env.sleep(ms(1)).await;
                env.timeout(ms(2), latest.version(env.now() + ms(1000))).await.is_err()
            };
            let long = async {
                env.sleep(ms(2)).await;
                latest.version(env.now() + ms(1000)).await
            };
            let (first, left, found) = futures::join!(first, short, long);
            assert!(first.is_ok() && left && found.is_ok());
            assert_eq!(requests.load(Ordering::Relaxed), 2);
            // A reader waits no longer than until its own deadline.
            let error = latest.version(env.now() + ms(10)).await.unwrap_err();
            assert_eq!((error.code, error.is_retryable()), (Code::Deadline, true));
        });
    }

    #[test]
    fn readers_with_short_deadlines_receive_the_error_of_others() {
        SimWorld::run(3, |world| async move {
            let env = world.env("api");
            let (clock, down) = (env.clone(), Arc::new(AtomicU64::new(1)));
            let is_down = down.clone();
            let latest = TailBatcher::new(&env, move || {
                let (env, down) = (clock.clone(), is_down.load(Ordering::Relaxed) == 1);
                Box::pin(async move {
                    env.sleep(ROUND_TRIP).await;
                    match down {
                        true => Err(CallError::later(Code::NoQuorum, 500, "no quorum")),
                        false => Ok(Tail {
                            reply: Version { epoch: Epoch(1), index: LogIndex(1) },
                            notice: None,
                        }),
                    }
                })
            });
            let short = async || {
                let error = latest.version(env.now() + ms(10)).await.unwrap_err();
                (error.code, error.message)
            };
            let timed_out = "the log did not report its newest version before the deadline";
            assert_eq!(short().await, (Code::Deadline, timed_out.to_owned()));
            latest.version(env.now() + ms(1000)).await.unwrap_err();
            assert_eq!(short().await, (Code::NoQuorum, "no quorum".to_owned()));
            down.store(0, Ordering::Relaxed);
            latest.version(env.now() + ms(1000)).await.unwrap();
            assert_eq!(
                short().await,
                (Code::Deadline, timed_out.to_owned()),
                "the log has recovered"
            );
        });
    }
}
