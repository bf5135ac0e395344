//! Looks into the bucket, and moves the head of a standby.
//!
//! Stores bill each request. So the bucket is polled at the full pace only while it changes, and
//! the goal, whose search may read a chunk, is sought only when the outcome can differ.

use super::head::Head;
use super::{Limit, StandbyLog};
use crate::continuous::catalog::{EpochRecord, Goal, Point};
use crate::continuous::names::EntryHash;
use crate::continuous::watch::Watch;
use crate::continuous::{ContinuousError, Result, chunks};
use beam_remote::view::Views;
use beam_wire::Timestamp;
use beam_wire::message::log::shared_up_to;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The pause between polls of an idle or failing bucket. In S3, those cost less than $3 a month.
pub const IDLE_PAUSE: Duration = Duration::from_secs(5);
/// A bucket counts as idle after this time without new entries.
const IDLE_AFTER: Duration = Duration::from_secs(5);

const START_AGAIN: &str =
    "To follow the backup as it is now, start the standby with empty directories";

/// Follows the bucket for ever.
pub async fn follow(log: Arc<StandbyLog>) -> Result<()> {
    let env = &log.env;
    let mut follower = Follower {
        log: &log,
        watch: Watch::default(),
        poll_at: env.now(),
        busy_until: None,
        heard_at: env.now(),
        search: None,
        saved: None,
    };
    loop {
        log.state.update_silently(|state| state.looking_since = Some(env.now()));
        let problem = follower.step().await.err().map(|error| error.to_string());
        let before = log.state.update_silently(|state| {
            state.looking_since = None;
            std::mem::replace(&mut state.problem, problem.clone())
        });
        if let Some(why) = problem.as_ref().filter(|_| problem != before) {
            tracing::warn!("this standby does not advance, and tries again: {why}");
        }

        match problem {
            Some(_) => env.sleep(IDLE_PAUSE.max(log.bucket.poll_every())).await,
            None => env.sleep(follower.pause()).await,
        }
    }
}

struct Follower<'a> {
    log: &'a StandbyLog,
    watch: Watch,
    poll_at: Instant,
    /// Until when the bucket is polled at the full pace; none before the first poll.
    busy_until: Option<Instant>,
    /// When a poll last found something new of the writer.
    heard_at: Instant,
    /// The last search for the goal, unless the catalog has changed since.
    search: Option<Search>,
    /// The head that is on the disk.
    saved: Option<Arc<Head>>,
}

#[derive(Clone)]
struct Search {
    /// The point of the goal, or why the backup does not have it.
    outcome: std::result::Result<Arc<Point>, String>,
    /// The earliest later time whose search may have another outcome.
    holds_until: Option<Timestamp>,
}

impl Follower<'_> {
    async fn step(&mut self) -> Result<()> {
        if self.log.env.now() >= self.poll_at {
            self.poll().await?;
        }

        let goal = match self.log.limit {
            Limit::Delay(delay) => Goal::Time(self.now().before(delay)),
            Limit::Until(goal) => goal,
        };
        let holds = |search: &Search| {
            !matches!(
                (goal, search.holds_until),
                (Goal::Time(time), Some(end))
                    if time >= end
            )
        };
        let search = match self.search.take().filter(holds) {
            Some(search) => search,
            None => self.search_for(goal).await?,
        };
        self.search = Some(search.clone());
        self.move_to(search.outcome.map_err(ContinuousError::NotRestorable)?, goal).await
    }

    async fn poll(&mut self) -> Result<()> {
        let StandbyLog { env, bucket, node, state, .. } = self.log;
        let extent = |watch: &Watch| (watch.catalog().chunks.len(), watch.catalog().bases.clone());
        let extent_before = extent(&self.watch);
        let heartbeat_before = self.watch.complete_at();

        // A poll that fails may have changed the catalog, too.
        let search = self.search.take();
        let has_news = self.watch.poll(env, bucket, &node.cluster).await?;
        self.search = search.filter(|_| !has_news && extent(&self.watch) == extent_before);

        // The first poll finds everything new, which says nothing of the pace of the writer.
        let now = env.now();
        self.busy_until = Some(
            self.busy_until.map_or(now, |until| if has_news { now + IDLE_AFTER } else { until }),
        );
        let idle_pause = if Some(now) < self.busy_until { Duration::ZERO } else { IDLE_PAUSE };
        self.poll_at = now + self.log.pace().max(idle_pause);

        // The writer's clock may be ahead, so the time since its last heartbeat was seen counts,
        // too.
        let heartbeat = self.watch.complete_at();
        if has_news || heartbeat != heartbeat_before {
            self.heard_at = now;
        }
        let silence = heartbeat
            .map(|heartbeat| self.now().since(heartbeat))
            .unwrap_or_default()
            .max(now - self.heard_at);
        state.update_silently(|state| state.silence = silence);
        Ok(())
    }

    async fn search_for(&self, goal: Goal) -> Result<Search> {
        let outcome = match self.watch.catalog().locate(&self.log.env, &self.log.bucket, goal).await
        {
            Ok(point) => Ok(Arc::new(point)),
            Err(ContinuousError::NotRestorable(why)) => Err(why),
            Err(error) => return Err(error),
        };
        let holds_until = match (self.log.limit, goal) {
            (Limit::Delay(_), Goal::Time(time)) => {
                self.next_event(time, outcome.as_deref().ok()).await?
            }
            _ => None,
        };
        Ok(Search { outcome, holds_until })
    }

    /// The first time after another one at which the backup has a write, a base or a new epoch.
    async fn next_event(
        &self,
        after: Timestamp,
        point: Option<&Point>,
    ) -> Result<Option<Timestamp>> {
        let catalog = self.watch.catalog();
        let mut times: Vec<Timestamp> =
            catalog.chunks.keys().filter_map(|chunk| chunk.time).collect();
        times.extend(catalog.bases.iter().map(|base| base.time));
        times.extend(catalog.epochs.values().map(|record| catalog.began(record)));

        // The name of a chunk has only the time of its last write.
        if let Some(point) = point
            && let Some(span) = point.run.span_from(point.index.next())
        {
            let entries =
                chunks::read(&self.log.env, &self.log.bucket, point.record.log, &span).await?;
            times.extend(entries.iter().filter_map(chunks::time_of));
        }
        Ok(times.into_iter().filter(|time| *time > after).min())
    }

    async fn move_to(&mut self, point: Arc<Point>, goal: Goal) -> Result<()> {
        let StandbyLog { env, node, state, .. } = self.log;
        let mut head = self.head_at(&point, goal);
        let (earlier, has_served) = state.read(|state| (state.head.clone(), state.point.is_some()));
        if let Some(earlier) = earlier {
            self.check_continues(&earlier, &point, goal)?;
            if !has_served {
                self.check_history(&earlier, &point).await?;
            }
            // A clock that is set back takes nothing away. Only a start with an earlier goal does.
            if has_served && head.version() < earlier.version() {
                return Ok(());
            }
            head.keep_times_of(&earlier, self.log.applied(&head));
        }

        // The head is saved first, so that no view is beyond the saved one. A failing disk does not
        // stop the views.
        let head = Arc::new(head);
        let saving = if self.saved.as_ref() == Some(&head) {
            Ok(())
        } else {
            head.save(env, &node.disk).await
        };
        state.update(|state| {
            state.head = Some(head.clone());
            state.point = Some(point);
        });
        saving?;
        self.saved = Some(head);

        if goal == Goal::Latest { self.watch.catalog().check_newest() } else { Ok(()) }
    }

    fn head_at(&self, point: &Point, goal: Goal) -> Head {
        let whole_chunks = point.run.spans.iter().filter(|span| span.chunk.last <= point.index);
        let written_at =
            whole_chunks.filter_map(|span| span.chunk.time).fold(point.base.time, Ord::max);
        let backed_up_at = self.watch.complete_at().unwrap_or(written_at);

        let catalog = self.watch.catalog();
        let is_newest =
            || catalog.current() == Some(&point.record) && catalog.check_newest().is_ok();
        let (complete_at, is_goal) = match goal {
            Goal::Latest if is_newest() => (backed_up_at, false),
            Goal::Latest => (written_at, false),
            Goal::Index(..) => (written_at, true),
            Goal::Time(time) => {
                (time.min(backed_up_at), self.log.limit.goal() == goal && time <= backed_up_at)
            }
        };
        Head::at(point, complete_at, self.log.limit.goal(), is_goal)
    }

    /// Fails if the views cannot get from the head to a point. They may then be the only copy of
    /// their data.
    fn check_continues(&self, head: &Head, point: &Point, goal: Goal) -> Result<()> {
        let current = self.watch.catalog().current().filter(|_| !head.is_goal);
        let views = self.log.node.views.table();
        let is_other_branch = |record: &&EpochRecord| {
            let has = |epoch| shared_up_to(&record.epochs, epoch).is_some();
            // A later epoch may skip the head's, if no view has reached that.
            let suits_views =
                !views.is_empty() && views.iter().all(|view| view.status.epoch.is_none_or(has));
            !(has(head.epoch()) || (record.epoch() > head.epoch() && suits_views))
        };
        let what = match current.into_iter().chain([&point.record]).find(is_other_branch) {
            _ if point.record.log != head.log => "now holds another database".to_owned(),
            Some(record) => format!(
                "is at epoch {}, which does not continue epoch {}",
                record.epoch(),
                head.epoch()
            ),
            None if goal == Goal::Latest && point.version() < head.version() => {
                format!("has lost entries, and now ends at version {}", point.version())
            }
            None => return Ok(()),
        };
        Err(self.refusal(head, &what))
    }

    /// Fails if the entries of a saved head were those of a clone. While the standby runs,
    /// [`Watch`] checks that.
    async fn check_history(&self, head: &Head, point: &Point) -> Result<()> {
        let kept = shared_up_to(&point.record.epochs, head.epoch());
        let Some((index, mark)) = head.mark.filter(|(index, _)| Some(*index) <= kept) else {
            return Ok(());
        };

        let timeline = self.watch.catalog().timeline(&point.record.epochs);
        let found =
            chunks::mark_at(&self.log.env, &self.log.bucket, head.log, &timeline, index).await?;
        match found.contradicts(EntryHash(mark)) {
            true => {
                Err(self.refusal(head, "goes on with other entries than this standby has applied"))
            }
            false => Ok(()),
        }
    }

    fn refusal(&self, head: &Head, what: &str) -> ContinuousError {
        ContinuousError::NotRestorable(format!(
            "{} {what}. The standby keeps its data of version {}, which `beam export --at \
             recent` can save. {START_AGAIN}",
            self.log.bucket.url(),
            head.version()
        ))
    }

    /// The time until the next poll, or until the delay of the next write has passed.
    fn pause(&self) -> Duration {
        let until_poll = self.poll_at.saturating_duration_since(self.log.env.now());
        match (self.log.limit, self.search.as_ref().and_then(|search| search.holds_until)) {
            (Limit::Delay(delay), Some(time)) => {
                time.after(delay).since(self.now()).max(self.log.pace()).min(until_poll)
            }
            _ => until_poll,
        }
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_unix(self.log.env.unix_time())
    }
}
