//! How a client handles api nodes that are slow, fail or reject requests.

mod stage;
mod writes;

use beam_client::{ClientError, Position, Term};
use beam_wire::{Code, TransactionId};
use stage::*;
use std::time::Duration;

#[test]
fn the_preferred_datacenter_answers() {
    play(|stage| async move {
        stage.will("api-va", &[Answers(1000)]);
        let answer = stage.query().await.unwrap();
        assert_eq!((answer.rows.len(), answer.version), (1000, AT));
        assert_eq!(answer.rows[999], [Some(Term::string("999"))]);
        assert_eq!(answer.summary.facts_fetched, 3);
        assert_eq!(stage.asked(), "api-va");
    });
}

#[test]
fn a_query_that_fails_before_its_first_row_is_retried_on_another_node() {
    play(|stage| async move {
        for step in
            [Fails(Code::Unavailable), Fails(Code::Overloaded), Fails(Code::NoQuorum), Breaks(0)]
        {
            stage.will("api-va", &[step]);
            assert_eq!(stage.query().await.unwrap().rows.len(), 1, "{step:?}");
            assert_eq!(stage.asked(), "api-va api-or", "{step:?}");
            stage.client.env().sleep(Duration::from_secs(60)).await;
        }
        stage.will("api-va", &[Fails(Code::Unavailable)]);
        stage.query().await.unwrap();
        stage.query().await.unwrap();
        assert_eq!(stage.asked(), "api-va api-or api-or", "the failed node is avoided for a while");
    });
}

#[test]
fn rows_are_never_returned_twice() {
    play(|stage| async move {
        stage.will("api-va", &[Breaks(2)]);
        let mut answer = stage.client.query("SELECT ?x {}", Position::Recent).await.unwrap();
        assert!(answer.next().await.unwrap().is_some());
        assert!(answer.next().await.unwrap().is_some());
        let error = answer.next().await.unwrap_err();
        assert!(matches!(error, ClientError::BrokenOff { .. }) && error.is_retryable(), "{error}");
        assert_eq!(stage.asked(), "api-va");
    });
}

/// The caller has not received any row yet.
#[test]
fn complete_results_are_retried_when_interrupted() {
    play(|stage| async move {
        stage.will("api-va", &[Breaks(2), Answers(5)]);
        assert_eq!(stage.query().await.unwrap().rows.len(), 5);
        stage.will("api-va", &[Breaks(2); 3]);
        let error = stage.query().await.unwrap_err();
        assert!(matches!(error, ClientError::BrokenOff { .. }), "{error}");
        assert_eq!(stage.asked(), ["api-va"; 5].join(" "));
    });
}

#[test]
fn permanent_errors_are_not_retried() {
    play(|stage| async move {
        stage.will("api-va", &[Fails(Code::Invalid)]);
        let error = stage.query().await.unwrap_err();
        assert_eq!((error.code(), error.is_retryable()), (Some(Code::Invalid), false));
        assert_eq!(error.to_string(), "Invalid", "every node would say the same");
        assert_eq!(stage.asked(), "api-va");
    });
}

#[test]
fn after_the_timeout_the_outcome_of_a_write_is_unknown() {
    play(|stage| async move {
        stage.query().await.unwrap();
        let started = stage.client.env().now();
        stage.will("api-va", &[Fails(Code::NoQuorum); 100]);
        stage.will("api-or", &[Fails(Code::NoQuorum); 100]);
        let error = stage.client.update("INSERT DATA {}").await.unwrap_err();
        let ids = stage.ids();
        assert!(ids.len() > 2 && ids.iter().all(|id| *id == ids[0]));
        assert!(matches!(error, ClientError::OutcomeUnknown { id, .. } if id == ids[0]), "{error}");
        assert!(!error.is_retryable());
        let error = stage.query().await.unwrap_err();
        assert!(
            matches!(error, ClientError::Unavailable { .. })
                && error.code() == Some(Code::NoQuorum),
            "{error}"
        );
        assert!(stage.client.env().now() - started <= Duration::from_secs(41), "twice the timeout");

        // An overloaded node has not processed the request, so the outcome is known.
        stage.client.env().sleep(Duration::from_secs(60)).await;
        stage.will("api-va", &[Answers(1), Fails(Code::Overloaded)]);
        stage.will("api-or", &[Fails(Code::Overloaded); 100]);
        stage
            .shared
            .lock()
            .unwrap()
            .steps
            .get_mut(&name("api-va"))
            .unwrap()
            .extend([Fails(Code::Overloaded); 100]);
        let error = stage.client.update("INSERT DATA {}").await.unwrap_err();
        assert!(
            matches!(error, ClientError::Unavailable { .. }) && error.is_retryable(),
            "{error}"
        );
    });
}

#[test]
fn a_session_reads_at_least_what_it_has_seen() {
    play(|stage| async move {
        let session = stage.client.session();
        session.query_all("SELECT ?x {}").await.unwrap();
        session.update("INSERT DATA {}").await.unwrap();
        session.query_all("SELECT ?x {}").await.unwrap();
        let positions = stage.shared.lock().unwrap().positions.clone();
        // Ids are created at the end of the log, and not at the version of views that may be
        // isolated.
        assert_eq!(positions, [Position::Recent, Position::Latest, Position::AtLeast(AT)]);
        assert_eq!(stage.client.session_from(AT).seen(), Some(AT));
        assert_eq!(stage.peers.len(), 2);
    });
}

#[test]
fn slow_nodes_are_hedged() {
    play(|stage| async move {
        let env = stage.client.env().clone();
        // The request is also sent to another node, long before the client could detect that the
        // first one is dead.
        for _ in 0..2 {
            stage.will("api-va", &[Hangs]);
            let began = env.now();
            stage.query().await.unwrap();
            assert!(
                env.now() - began < Duration::from_millis(1500),
                "it took {:?}",
                env.now() - began
            );
            assert_eq!(stage.asked(), "api-va api-or");
            stage.query().await.unwrap();
            assert_eq!(stage.asked(), "api-or", "the slow node is avoided for a while");
            env.sleep(Duration::from_secs(60)).await;
        }
        // The last known version is now too old for a new id.
        stage.query().await.unwrap();
        stage.asked();
        stage.will("api-va", &[Hangs]);
        let began = env.now();
        stage.client.update("INSERT DATA {}").await.unwrap();
        assert!(env.now() - began < Duration::from_millis(1500), "it took {:?}", env.now() - began);
        assert_eq!(
            stage.asked(),
            "api-va api-or api-or",
            "the last call asks which copy was the first"
        );
        let ids = stage.ids();
        assert_eq!(ids, [ids[0]; 3], "the same id at both nodes");
    });
}

#[test]
fn a_call_can_have_its_own_timeout() {
    play(|stage| async move {
        let env = stage.client.env().clone();
        stage.will("api-va", &[Hangs; 9]);
        stage.will("api-or", &[Hangs; 9]);
        let began = env.now();
        let impatient = stage.client.within(Duration::from_millis(700));
        let error = impatient.query_all("SELECT ?x {}", Position::Recent).await.unwrap_err();
        assert!(matches!(error, ClientError::Unavailable { .. }), "{error}");
        assert_eq!(env.now() - began, Duration::from_millis(700));
    });
}

/// A slow node that still answers first does not discredit the node that received the hedged
/// request.
#[test]
fn the_target_of_a_hedged_request_is_not_blamed() {
    play_with(&["va", "or", "ie"], |stage| async move {
        stage.will("api-va", &[Late(1000), Fails(Code::Unavailable)]);
        stage.will("api-or", &[Hangs]);
        stage.query().await.unwrap();
        assert_eq!(stage.asked(), "api-va api-or");
        stage.query().await.unwrap();
        assert_eq!(stage.asked(), "api-va api-or", "the second node is not avoided");
        // The first node is avoided if the hedged request wins.
        stage.client.env().sleep(Duration::from_secs(60)).await;
        stage.will("api-va", &[Hangs]);
        stage.query().await.unwrap();
        stage.query().await.unwrap();
        assert_eq!(stage.asked(), "api-va api-or api-or");
    });
}

/// A text that makes nodes hang, or ends them, would do the same to all others.
#[test]
fn a_request_under_which_two_nodes_are_lost_goes_to_no_third() {
    play_with(&["va", "or", "ie"], |stage| async move {
        let env = stage.client.env().clone();
        stage.will("api-va", &[Hangs]);
        stage.will("api-or", &[Hangs]);
        let crashes = async {
            env.sleep(Duration::from_secs(5)).await;
            ["api-va", "api-or"].into_iter().for_each(|node| stage.world.kill(node));
        };
        let error = futures::join!(stage.query(), crashes).0.unwrap_err();
        assert_eq!(stage.asked(), "api-va api-or");
        assert!(
            error.to_string().contains("not sent to another node") && !error.is_retryable(),
            "{error}"
        );
    });
}

#[test]
fn nodes_that_were_dead_before_a_request_do_not_end_it() {
    play_with(&["va", "or", "ie"], |stage| async move {
        // The client has connections to both, and does not know yet that they are gone.
        stage.will("api-va", &[Fails(Code::Overloaded)]);
        stage.query().await.unwrap();
        ["api-va", "api-or"].into_iter().for_each(|node| stage.world.kill(node));
        stage.query().await.unwrap();
        assert_eq!(stage.asked(), "api-va api-or api-ie");
    });
}

/// A call that consists of several requests has one timeout.
#[test]
fn the_timeout_includes_all_requests_of_a_call() {
    play(|stage| async move {
        let env = stage.client.env().clone();
        let impatient = stage.client.within(Duration::from_millis(700));
        // The first request gets a version, or checks for an earlier commit.
        for parts in 1..=2 {
            for node in ["api-va", "api-or"] {
                stage.will(node, &[Late(500), Hangs, Hangs, Hangs]);
            }
            let id = TransactionId::new(AT.index, 7);
            let began = env.now();
            let error = match parts {
                1 => impatient.update("INSERT DATA {}").await.unwrap_err(),
                _ => impatient.update_as(id, "INSERT DATA {}").await.unwrap_err(),
            };
            assert!(matches!(error, ClientError::OutcomeUnknown { .. }), "{error}");
            assert_eq!(env.now() - began, Duration::from_millis(700), "{error}");
            env.sleep(Duration::from_secs(60)).await;
        }
        // The same for a transaction.
        stage.will("api-va", &[Late(500), Hangs, Hangs]);
        stage.will("api-or", &[Hangs; 9]);
        let began = env.now();
        let made = impatient.transaction_as(TransactionId::new(AT.index, 8), |tx| async move {
            tx.insert(
                [Term::Iri("urn:a".into()), Term::Iri("urn:b".into()), Term::string("c")],
                None,
            )?;
            // The commit needs a recent version for the id.
            Ok::<_, ClientError>(())
        });
        assert!(made.await.is_err());
        assert_eq!(env.now() - began, Duration::from_millis(700));
    });
}

/// One node does not respond, and the other one is overloaded by its clients.
#[test]
fn an_unresponsive_node_does_not_prevent_retries_on_others() {
    play(|stage| async move {
        let env = stage.client.env().clone();
        stage.will("api-va", &[Hangs]);
        stage.will("api-or", &[Fails(Code::Overloaded); 2]);
        let began = env.now();
        stage.query().await.unwrap();
        assert!(env.now() - began < Duration::from_secs(2), "it took {:?}", env.now() - began);
        assert_eq!(stage.asked(), "api-va api-or api-or api-or");
    });
}

/// During a rolling upgrade, a client may be newer than some api nodes.
#[test]
fn nodes_that_do_not_support_a_call_are_skipped() {
    play(|stage| async move {
        let env = stage.client.env().clone();
        stage.query().await.unwrap();
        stage.asked();
        stage.will("api-va", &[Fails(Code::UnknownKind); 4]);
        for _ in 0..2 {
            stage.query().await.unwrap();
        }
        stage.client.update("INSERT DATA {}").await.unwrap();
        let asked = "api-va api-or api-or api-va api-or";
        assert_eq!(stage.asked(), asked, "it is skipped for this call only");
        env.sleep(Duration::from_secs(60)).await;

        stage.will("api-or", &[Fails(Code::UnknownKind)]);
        let began = env.now();
        let error = stage.query().await.unwrap_err();
        assert!(env.now() - began < Duration::from_millis(10), "there is no reason to wait");
        assert!(
            matches!(error, ClientError::NodeTooOld { .. }) && !error.is_retryable(),
            "{error}"
        );
        assert_eq!(error.code(), Some(Code::UnknownKind));
        assert!(error.to_string().contains("api-or runs an older release"), "{error}");
        assert_eq!(stage.asked(), "api-va api-or");

        // The node that supports the call is retried; the other one is not.
        stage.will("api-va", &[Fails(Code::UnknownKind); 9]);
        stage.will("api-or", &[Fails(Code::NoQuorum), Fails(Code::NoQuorum)]);
        env.sleep(Duration::from_secs(60)).await;
        stage.query().await.unwrap();
        assert_eq!(stage.asked(), "api-va api-or api-or api-or");
        env.sleep(Duration::from_secs(60)).await;

        // The newer node may have committed the write, although the older one rejects it.
        stage.query().await.unwrap();
        stage.will("api-va", &[Fails(Code::Unavailable), Fails(Code::UnknownKind)]);
        stage.will("api-or", &[Fails(Code::UnknownKind)]);
        let error = stage.client.update("INSERT DATA {}").await.unwrap_err();
        assert!(matches!(error, ClientError::OutcomeUnknown { .. }), "{error}");
    });
}

#[test]
fn retries_are_limited() {
    play(|stage| async move {
        for node in ["api-va", "api-or"] {
            stage.will(node, &[Fails(Code::Overloaded); 10_000]);
        }
        // 100 concurrent calls for 20 s: without a limit, each would send 20 or more requests.
        let calls = (0..100).map(|_| stage.query());
        let answers = futures::future::join_all(calls).await;
        assert!(answers.iter().all(Result::is_err));
        let asked = stage.asked().split(' ').count();
        assert!(
            (200..=200 + 50 + 10 + 20 * 5 + 20).contains(&asked),
            "{asked} requests for 100 calls"
        );
    });
}

/// The error of a node is more informative than a failed connection to another one.
#[test]
fn connection_errors_do_not_hide_other_errors() {
    play_with(&["va", "or", "ie"], |stage| async move {
        for node in ["api-or", "api-ie"] {
            stage.world.kill(node);
        }
        stage.will("api-va", &[Fails(Code::NoQuorum); 100]);
        // Long enough for several rounds, with failed connections in each.
        for seconds in [4, 8, 20] {
            let client = stage.client.within(Duration::from_secs(seconds));
            let error = client.query_all("ASK {}", Position::Latest).await.unwrap_err();
            assert_eq!(error.code(), Some(Code::NoQuorum), "{error}");
            assert!(error.to_string().contains("api-va: NoQuorum"), "{error}");
        }
        // If no node answers, that is the error.
        stage.world.kill("api-va");
        let error = stage.query().await.unwrap_err();
        assert!(matches!(error.code(), Some(Code::Unavailable | Code::Disconnected)), "{error}");
    });
}

#[test]
fn a_client_outlives_its_certificate() {
    play(|stage| async move {
        let directory = tempfile::tempdir().unwrap();
        stage.issue(directory.path(), Duration::from_secs(120));
        let client = stage.watching_client(directory.path()).await;
        let query = || client.query_all("SELECT ?x {}", Position::Latest);
        query().await.unwrap();
        stage.issue(directory.path(), Duration::from_secs(3600));
        for _ in 0..30 {
            client.env().sleep(Duration::from_secs(10)).await;
            query().await.unwrap();
        }
    });
}
