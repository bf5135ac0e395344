//! A running view that reads its log from memory.

use super::*;
use crate::lifecycle::instance::Instance;
use crate::lifecycle::log_entries::Follower;
use crate::refusal::Refusal;
use crate::{ViewError, ViewOptions};
use beam_eventually::eventually;
use beam_store::Progress;
use beam_wire::env::sim::SimDns;
use beam_wire::env::{Env, Sizes};
use beam_wire::message::log::Entries;
use beam_wire::message::view::ViewState;
use beam_wire::{CallError, Epoch, Version};
use futures::stream::{self, Stream};
use futures::{FutureExt, StreamExt};
use std::sync::Arc;
use tokio::sync::mpsc;

fn env() -> Env {
    Env::real(Arc::new(SimDns::default()))
}

fn options(directory: &Path) -> ViewOptions {
    let options = ViewOptions::new(model::cluster(), all(Range::partition(0, 2)), directory);
    ViewOptions { store: StoreOptions { sizes: Sizes::tiny(), ..options.store.clone() }, ..options }
}

async fn until_it_answers(view: &Instance) {
    let status = view.shared_status();
    while let (version, false) = (status.version(), status.state().answers()) {
        status.changed_since(version).await;
    }
}

fn frame(model: &Model, first: u64, until: u64) -> Result<Entries, CallError> {
    Ok(Entries {
        epoch: Epoch(1),
        committed: LogIndex(model.entries.len() as u64),
        first: LogIndex(first),
        entries: model.entries[first as usize - 1..until as usize].to_vec(),
    })
}

type Frames = mpsc::UnboundedSender<Result<Entries, CallError>>;

fn log() -> (Frames, impl Stream<Item = Result<Entries, CallError>> + Send + Unpin) {
    let (send, receive) = mpsc::unbounded_channel();
    (
        send,
        stream::unfold(
            receive,
            |mut receive| async move { Some((receive.recv().await?, receive)) },
        )
        .boxed(),
    )
}

#[tokio::test]
async fn a_view_bootstraps_serves_drains_and_continues_after_a_restart() {
    let (env, directory, model) = (env(), tempfile::tempdir().unwrap(), Model::random(7, 100));
    let (send, frames) = log();
    let mut frames = Some(frames);
    let view = Instance::start_with(
        &env,
        options(directory.path()),
        None,
        move |view: Follower, from, _| {
            assert_eq!((view.place.map(|place| place.version.epoch), from), (None, LogIndex(1)));
            frames.take().unwrap()
        },
    );
    let view = view.await.unwrap();
    assert_eq!(view.status().state, ViewState::Booting);
    send.send(frame(&model, 1, 60)).unwrap();
    view.shared_status().applied(&env, LogIndex(60), None).await.unwrap();
    assert_eq!(
        view.status().state,
        ViewState::Booting,
        "the log had 100 entries when the view started"
    );
    assert_eq!(view.status().committed, LogIndex(100));
    send.send(frame(&model, 61, 100)).unwrap();
    until_it_answers(&view).await;
    assert_eq!((view.status().state, view.status().applied), (ViewState::Serving, LogIndex(100)));
    while view.status().durable < LogIndex(100) {
        let version = view.shared_status().version();
        view.shared_status().changed_since(version).await;
    }
    view.drain();
    assert_eq!(view.status().state, ViewState::Draining);
    view.stop(std::time::Duration::from_secs(1)).await.unwrap();
    drop(view);

    let (_send, frames) = log();
    let mut frames = Some(frames);
    let view = Instance::start_with(
        &env,
        options(directory.path()),
        None,
        move |view: Follower, from, _| {
            assert_eq!(
                (view.place.map(|place| place.version.epoch), from),
                (Some(Epoch(1)), LogIndex(1)),
                "there is no checkpoint yet"
            );
            frames.take().unwrap()
        },
    );
    assert_eq!(view.await.unwrap().status().applied, LogIndex(100));
}

/// Checksums of copied data are computed before the view answers, which may take minutes. Starting
/// the view does not wait for that.
#[tokio::test]
async fn missing_checksums_are_computed_after_the_start() {
    let (env, directory, model) = (env(), tempfile::tempdir().unwrap(), Model::random(7, 100));
    let serves = all(Range::partition(0, 2));
    let (store, mut applier) = open(directory.path(), &serves, 30);
    applier.apply(&run(&model.entries, LogIndex(1), 100)).unwrap();
    let facts = applier.applied().progress.facts;
    store.finish_copy(&Progress { facts: 0, ..applier.applied().progress }).unwrap();
    drop((store, applier));

    let view =
        Instance::start_with(&env, options(directory.path()), None, |_, _, _| stream::pending())
            .await
            .unwrap();
    assert!(view.service().is_none(), "starting the view has waited");
    assert_eq!(
        (view.status().checkpoint, view.status().applied),
        (LogIndex(100), LogIndex(0)),
        "the position from which it reads the log"
    );
    let before = view.shared_status().version();
    view.shared_status().applied(&env, LogIndex(100), None).await.unwrap();
    assert_eq!((view.status().facts, view.copied()), (facts, None));
    assert!(view.shared_status().version() > before + facts / 7, "the progress was not reported");
}

/// Otherwise calls that wait for entries that may never come would keep the files open, and the
/// view could not be rebuilt.
#[tokio::test]
async fn stopping_a_view_ends_waiting_calls() {
    let (env, directory) = (env(), tempfile::tempdir().unwrap());
    let view =
        Instance::start_with(&env, options(directory.path()), None, |_, _, _| stream::pending())
            .await
            .unwrap();
    let service = view.service().expect("the view is open");
    let mut waiting = Box::pin(async move {
        let reached = async { service.status.applied(&service.env, LogIndex(9), None).await };
        service.while_open(reached).await
    });
    assert!(futures::poll!(&mut waiting).is_pending(), "entry 9 is not applied");
    view.stop(std::time::Duration::ZERO).await.unwrap();
    drop(view);
    let ended = waiting.await.expect_err("the view has stopped");
    assert!(matches!(ended, Refusal::Closed), "{ended}");
    Instance::start_with(&env, options(directory.path()), None, |_, _, _| stream::pending())
        .await
        .unwrap();
}

/// The old epoch may have committed other entries at their indexes.
#[tokio::test]
async fn entries_from_a_recovered_log_are_no_versions_of_the_old_epoch() {
    let (env, directory, model) = (env(), tempfile::tempdir().unwrap(), Model::random(7, 100));
    let (send, frames) = log();
    let mut frames = Some(frames);
    let view = Instance::start_with(&env, options(directory.path()), None, move |_, _, _| {
        frames.take().unwrap()
    });
    let view = view.await.unwrap();
    let service = view.service().expect("the view is open");
    let old = |index| Version { epoch: Epoch(1), index: LogIndex(index) };
    send.send(frame(&model, 1, 60)).unwrap();
    service.wait_for(old(60), None).await.unwrap();

    let mut waiting = Box::pin(service.wait_for(old(62), None));
    assert!(futures::poll!(&mut waiting).is_pending());
    // The entry that begins epoch 9 is still to come.
    send.send(frame(&model, 61, 62).map(|entries| Entries { epoch: Epoch(9), ..entries })).unwrap();
    let refused = waiting.await.expect_err("entry 62 is of the recovered log");
    assert!(matches!(refused, Refusal::OtherEpoch { epoch: Epoch(9), .. }), "{refused}");
    service.wait_for(old(61), None).await.expect_err("so is entry 61");
    service.wait_for(old(60), None).await.unwrap();
}

#[tokio::test]
async fn the_directory_of_another_view_is_refused() {
    let (env, directory) = (env(), tempfile::tempdir().unwrap());
    let start = |options| Instance::start_with(&env, options, None, |_, _, _| stream::pending());
    drop(start(options(directory.path())).await.unwrap());
    let other = |change: fn(&mut ViewOptions)| {
        let mut options = options(directory.path());
        change(&mut options);
        options
    };
    let ranges = other(|options| options.serves = all(Range::partition(1, 2)));
    let spaces = other(|options| options.serves.truncate(2));
    let cluster = other(|options| options.cluster = "other".parse().unwrap());
    for options in [ranges, spaces, cluster] {
        let refused =
            start(options).await.err().expect("the directory holds another view").to_string();
        assert!(refused.contains("empty directory"), "{refused}");
    }
    let no_ranges = other(|options| options.serves.clear());
    assert!(matches!(start(no_ranges).await, Err(ViewError::NoRanges)));
    start(options(directory.path())).await.unwrap();
}

/// The view still reports that its disk is full, but there is free space again.
#[tokio::test]
async fn a_view_serves_again_once_its_disk_has_room() {
    let (env, directory, (send, log)) = (env(), tempfile::tempdir().unwrap(), log());
    let mut log = Some(log);
    let entries = move |_, _, _| log.take().unwrap();
    let view = Instance::start_with(&env, options(directory.path()), None, entries).await.unwrap();
    view.shared_status().set_disk_full(true);
    let entries = vec![model::genesis(10)];
    send.send(Ok(Entries { epoch: Epoch(1), committed: LogIndex(1), first: LogIndex(1), entries }))
        .unwrap();
    until_it_answers(&view).await;
    assert_eq!(view.status().state, ViewState::Serving);
    view.shared_status().set_disk_full(true);
    assert_eq!(view.status().state, ViewState::Draining, "clients should prefer its replicas");
}

#[tokio::test]
async fn a_view_that_cannot_follow_the_log_reports_the_reason() {
    let discarded =
        || Err(CallError::never(Code::Discarded, "entry 1 was discarded, the log begins at 9"));
    let genesis = || vec![model::genesis(10)];
    let other_cluster = || {
        let genesis = beam_wire::command::Genesis {
            cluster: "other".parse().unwrap(),
            epoch: Epoch(1),
            format: 1,
            slots_log2: 10,
            window: 10,
        };
        vec![model::command(beam_wire::command::Command::Genesis(genesis))]
    };
    let of = |epoch, first, entries| {
        Ok(Entries { epoch: Epoch(epoch), committed: LogIndex(9), first: LogIndex(first), entries })
    };
    let cases = [
        (vec![discarded()], "entry 1 was discarded"),
        (vec![of(1, 1, other_cluster())], "cluster other"),
        (
            vec![of(1, 1, genesis()), of(3, 2, vec![model::begin(3, 1)]), of(2, 3, Vec::new())],
            "epoch 2",
        ),
    ];
    for (frames, reason) in cases {
        let (env, directory, (send, log)) = (env(), tempfile::tempdir().unwrap(), log());
        let mut log = Some(log);
        let entries = move |_, _, _| log.take().unwrap();
        let view =
            Instance::start_with(&env, options(directory.path()), None, entries).await.unwrap();
        let status = view.shared_status();
        for frame in frames {
            let next = frame.as_ref().map_or(1, |entries| entries.first.0);
            status.applied(&env, LogIndex(next - 1), None).await.unwrap();
            send.send(frame).unwrap();
        }
        let problem = loop {
            let version = status.version();
            match status.problem() {
                Some(problem) => break format!("{problem:?}"),
                None => status.changed_since(version).await,
            }
        };
        assert!(problem.contains(reason), "{problem} does not contain {reason}");
        assert_eq!(env.tasks().ended().now_or_never(), None);
    }
}

#[tokio::test]
async fn a_resting_view_writes_a_checkpoint() {
    let (env, directory, model) = (env(), tempfile::tempdir().unwrap(), Model::random(7, 1000));
    let (send, frames) = log();
    let mut frames = Some(frames);
    let view = Instance::start_with(&env, options(directory.path()), None, move |_, _, _| {
        frames.take().unwrap()
    });
    let view = view.await.unwrap();
    for (first, last) in [(1, 50), (51, 1000)] {
        send.send(frame(&model, first, last)).unwrap();
        view.shared_status().applied(&env, LogIndex(last), None).await.unwrap();
    }
    let status = async || Ok(view.status());
    eventually("a checkpoint is written")
        .sees(status, |status| status.checkpoint >= LogIndex(1000))
        .await
        .unwrap();
    let (verdicts, _) =
        crate::verdicts::checkpoint::load(&view.service().unwrap().store.snapshot()).unwrap();
    assert_eq!(verdicts.judged(), LogIndex(1000));
}
