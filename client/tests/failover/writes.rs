//! Writes are committed at most once, or the error says that the outcome is unknown.

use crate::stage::*;
use beam_client::{Builder, ClientError, Position, Term, TooLarge};
use beam_wire::{Code, Epoch, LogIndex, TransactionId, Version};
use std::sync::Mutex;
use std::time::Duration;

#[test]
fn a_retried_write_keeps_its_id() {
    play(|stage| async move {
        stage.query().await.unwrap();
        stage.will("api-va", &[Hangs]);
        let (world, client) = (stage.world.clone(), stage.client.clone());
        let killer = async {
            client.env().sleep(Duration::from_millis(500)).await;
            world.kill("api-va");
        };
        let (outcome, ()) = futures::join!(stage.client.update("INSERT DATA {}"), killer);
        assert_eq!(outcome.unwrap().version, AT);
        let ids = stage.ids();
        assert_eq!(ids, [ids[0]; 3]);
        assert_eq!(ids[0].born, AT.index, "created at an index that the client has seen");
        assert_eq!(
            stage.asked(),
            "api-va api-va api-or api-or",
            "the last call asks which copy was the first"
        );
    });
}

/// If the response of one node is lost, the write may be committed, even if another node rejects it
/// for a reason that only concerns its own attempt.
#[test]
fn a_rejection_does_not_cover_other_attempts() {
    play(|stage| async move {
        for (refusal, known) in [(Code::QueryTooLarge, false), (Code::Invalid, true)] {
            stage.query().await.unwrap();
            stage.will("api-va", &[Fails(Code::Unavailable)]);
            stage.will("api-or", &[Fails(refusal)]);
            let error = stage.client.update("INSERT DATA {}").await.unwrap_err();
            assert_eq!(matches!(error, ClientError::Refused { .. }), known, "{error}");
            assert_eq!(matches!(error, ClientError::OutcomeUnknown { .. }), !known, "{error}");
            stage.client.env().sleep(Duration::from_secs(60)).await;
        }
    });
}

/// A transaction may fail because of data that an earlier attempt of the same call has committed.
#[test]
fn a_transaction_that_may_be_committed_has_an_unknown_outcome() {
    play(|stage| async move {
        let impatient = stage.client.within(Duration::from_millis(700));
        let (outcomes, id) = ([Fails(Code::Unavailable); 100], TransactionId::new(AT.index, 7));
        let taken = || Err::<(), _>(ClientError::Over);
        let known = impatient.transaction_as(id, |_| async { taken() }).await.unwrap_err();
        assert!(matches!(known, ClientError::Over), "{known}");
        let claimed = impatient.transaction_as(id, |_| {
            ["api-va", "api-or"].iter().for_each(|node| stage.will(node, &outcomes));
            async { taken() }
        });
        let error = claimed.await.unwrap_err();
        assert!(matches!(error, ClientError::OutcomeUnknown { .. }), "{error}");
    });
}

/// An earlier call with the same idempotency key may have succeeded.
#[test]
fn with_an_idempotency_key_a_timeout_means_an_unknown_outcome() {
    play(|stage| async move {
        let impatient = stage.client.within(Duration::from_millis(700));
        let id = TransactionId::new(AT.index, 7);
        ["api-va", "api-or"]
            .iter()
            .for_each(|node| stage.will(node, &[Fails(Code::Unavailable); 100]));
        let update = impatient.update_as(id, "INSERT DATA {}").await.unwrap_err();
        let transaction =
            impatient.transaction_as(id, async |_| Ok::<_, ClientError>(())).await.unwrap_err();
        for error in [update, transaction] {
            assert!(
                matches!(error, ClientError::OutcomeUnknown { id: of, .. } if of == id),
                "{error}"
            );
        }
    });
}

#[test]
fn a_time_limit_is_the_same_error_if_the_node_notices_it_first() {
    play(|stage| async move {
        stage.query().await.unwrap();
        stage.will("api-va", &[Fails(Code::Deadline); 2]);
        let query = stage.query().await.unwrap_err();
        let update = stage.client.update("INSERT DATA {}").await.unwrap_err();
        for error in [query, update] {
            assert!(error.is_retryable() && error.is_time_limit(), "{error:?}");
        }

        // The first call asks whether the key is committed.
        stage.will("api-va", &[Answers(1), Fails(Code::Deadline)]);
        let id = TransactionId::new(AT.index, 7);
        let keyed = stage.client.update_as(id, "INSERT DATA {}").await.unwrap_err();
        assert!(keyed.may_be_known_later() && keyed.is_time_limit(), "{keyed:?}");
    });
}

#[test]
fn a_transaction_that_is_too_large_is_not_sent() {
    play(|stage| async move {
        stage.query().await.unwrap();
        stage.asked();
        let text = "x".repeat(49 << 20);
        let mut facts = Builder::new();
        let iri = |text: &str| Term::Iri(text.to_owned());
        facts.insert([iri("urn:a"), iri("urn:b"), Term::string(text)], None).unwrap();
        let error = stage.client.write(facts.clone()).await.unwrap_err();
        assert!(
            matches!(error, ClientError::TooLarge(TooLarge { what: "bytes in one fact", .. })),
            "{error}"
        );
        assert_eq!((error.code(), error.is_retryable()), (Some(Code::TooLarge), false));
        // The writes of a failed attempt are not sent, and it cannot be used after its end.
        let kept = Mutex::new(None);
        let failed = stage.client.transaction(|tx| {
            tx.insert([iri("urn:a"), iri("urn:b"), Term::string("c")], None).unwrap();
            *kept.lock().unwrap() = Some(tx);
            async {
                Err::<(), _>(ClientError::Command(beam_wire::command::CommandError::Malformed(
                    "as asked".into(),
                )))
            }
        });
        assert!(
            matches!(failed.await, Err(ClientError::Command(_))),
            "the error of the attempt is returned"
        );
        let kept = kept.into_inner().unwrap().unwrap();
        let late = kept.insert([iri("urn:a"), iri("urn:b"), Term::string("c")], None);
        assert!(matches!(late, Err(ClientError::Over)), "{late:?}");
        assert_eq!(stage.asked(), "");
    });
}

/// The response of the first node is lost, and the next node is already in a new epoch. If the
/// first request was committed and retained, its value is returned; otherwise it can never be
/// committed, and the transaction is attempted again.
#[test]
fn a_transaction_during_a_recovery_is_committed_once() {
    play(|stage| async move {
        let tries = Mutex::new(0);
        let transaction = || {
            stage.client.transaction(|tx| {
                let mut tries = tries.lock().unwrap();
                *tries += 1;
                let iri = |text: String| Term::Iri(text);
                let fact = [iri("urn:a".into()), iri("urn:b".into()), iri(format!("urn:{tries}"))];
                tx.insert(fact, None).unwrap();
                let tried = *tries;
                async move { Ok::<_, ClientError>(tried) }
            })
        };
        for kept in [Some(LogIndex(650)), None] {
            *tries.lock().unwrap() = 0;
            stage.shared.lock().unwrap().committed = kept;
            stage.will("api-va", &[Answers(1), Fails(Code::Disconnected)]);
            stage.will("api-or", &[Recovers]);
            let done = transaction().await.unwrap();
            let (ids, now) = (stage.ids(), stage.shared.lock().unwrap().now.unwrap());
            match kept {
                Some(index) => {
                    assert_eq!(
                        (done.value, done.attempts, done.version),
                        (1, 1, Version { index, ..now })
                    );
                    assert!(ids.len() == 2 && ids[0] == ids[1], "{ids:?}");
                }
                None => {
                    assert_eq!((done.value, done.attempts, done.version), (2, 2, now));
                    assert!(ids.len() == 3 && ids[0] == ids[1] && ids[1] != ids[2], "{ids:?}");
                }
            }
            stage.client.env().sleep(Duration::from_secs(60)).await;
        }
        // A provided id is not replaced.
        let id = stage.client.new_id().await.unwrap().1;
        // The call first checks for an earlier commit.
        stage.will("api-va", &[Answers(1), Recovers, Answers(1), Answers(1)]);
        let iri = |text: &str| Term::Iri(text.to_owned());
        let fact = [iri("urn:a"), iri("urn:b"), iri("urn:c")];
        let done = stage.client.transaction_as(id, async |tx| tx.insert(fact.clone(), None));
        done.await.unwrap();
        assert_eq!(stage.ids(), [id, id]);
    });
}

/// One node is in a new epoch, but the old majority still runs and answers the check. It may yet
/// commit the first request.
#[test]
fn a_request_that_an_old_epoch_may_still_commit_is_not_made_again() {
    for is_transaction in [false, true] {
        play(|stage| async move {
            stage.query().await.unwrap();
            stage.will("api-va", &[Fails(Code::Disconnected)]);
            stage.will("api-or", &[Fails(Code::WrongEpoch)]);
            let fact = ["urn:a", "urn:b", "urn:c"].map(|iri| Term::Iri(iri.into()));
            let mut facts = Builder::new();
            facts.insert(fact.clone(), None).unwrap();
            let error = match is_transaction {
                true => stage
                    .client
                    .transaction(async |tx| tx.insert(fact.clone(), None))
                    .await
                    .unwrap_err(),
                false => stage.client.write(facts).await.unwrap_err(),
            };
            assert!(error.may_be_known_later());
            let ClientError::OutcomeUnknown { id, last: Some(last) } = error else {
                panic!("{error}")
            };
            assert_eq!((last.0.as_str(), last.1.code), ("api-or", Code::WrongEpoch));
            assert_eq!(stage.ids(), [id, id]);
        });
    }
}

/// The result of such a transaction does not depend on the cluster.
#[test]
fn a_transaction_without_reads_and_writes_sends_nothing() {
    play(|stage| async move {
        let read = stage.query().await.unwrap().version;
        stage.asked();
        let done = stage.client.transaction(async |_| Ok::<_, ClientError>(7)).await.unwrap();
        assert_eq!((done.value, done.version, done.attempts), (7, read, 1));
        assert_eq!((stage.asked(), stage.ids()), (String::new(), vec![]));
    });
}

/// One api node is still processing an update, and another one finds nothing to change. The first
/// one must not commit after the caller has received the result.
#[test]
fn an_update_without_effect_claims_its_id() {
    play(|stage| async move {
        for first in [None, Some(LogIndex(650))] {
            stage.query().await.unwrap();
            stage.asked();
            stage.shared.lock().unwrap().committed = first;
            stage.will("api-va", &[Hangs]);
            stage.will("api-or", &[Answers(0)]);
            let outcome = stage.client.update("DELETE WHERE { ?s ?p ?o }").await.unwrap();
            assert_eq!(stage.asked(), "api-va api-or api-or");
            let version = first.map_or(AT, |index| Version { index, ..AT });
            assert_eq!((outcome.version, outcome.attempts), (version, 1));
            let (ids, taken) = (stage.ids(), stage.transacts());
            assert!(ids.len() == 3 && ids.iter().all(|id| *id == ids[0]), "{ids:?}");
            assert!(
                taken.len() == 1 && taken[0].inserts.is_empty() && taken[0].reads.is_empty(),
                "{taken:?}"
            );
            stage.rest().await;
        }

        // If the id cannot be claimed, the outcome is unknown.
        stage.query().await.unwrap();
        stage.will("api-va", &[Hangs; 9]);
        stage.will("api-or", &[Answers(0), Fails(Code::Denied)]);
        let error = stage.client.update("DELETE WHERE { ?s ?p ?o }").await.unwrap_err();
        assert!(
            matches!(error, ClientError::OutcomeUnknown { id, .. } if id == stage.ids()[0]),
            "{error}"
        );
        assert!(error.may_be_known_later());
        stage.rest().await;

        // Not necessary if only one node received the update.
        stage.query().await.unwrap();
        stage.asked();
        stage.will("api-va", &[Answers(0)]);
        stage.client.update("DELETE WHERE { ?s ?p ?o }").await.unwrap();
        assert_eq!(stage.asked(), "api-va");
    });
}

/// Another process may use the same idempotency key, such as one that was considered dead.
#[test]
fn with_an_idempotency_key_the_id_is_always_claimed() {
    play(|stage| async move {
        let id = TransactionId::new(AT.index, 7);
        stage.will("api-va", &[Answers(1), Answers(0)]);
        stage.client.update_as(id, "DELETE WHERE { ?s ?p ?o }").await.unwrap();
        assert_eq!(stage.asked(), "api-va api-va api-va");
        let taken = stage.transacts();
        assert!(taken.len() == 1 && taken[0].id == id && taken[0].deletes.is_empty(), "{taken:?}");

        stage.client.transaction_as(id, async |_| Ok::<_, ClientError>(())).await.unwrap();
        let taken = stage.transacts();
        assert!(taken.len() == 1 && taken[0].id == id && taken[0].inserts.is_empty(), "{taken:?}");
    });
}

/// A request from before a recovery may have been committed and retained. Until that is checked,
/// the outcome is unknown.
#[test]
fn after_a_recovery_the_outcome_is_checked() {
    play(|stage| async move {
        let fact = || [Term::Iri("urn:a".into()), Term::Iri("urn:b".into()), Term::string("c")];
        for call in ["write", "transaction", "update"] {
            stage.query().await.unwrap();
            stage.ids();
            stage.will("api-va", &[Fails(Code::WrongEpoch), Hangs, Hangs]);
            stage.will("api-or", &[Hangs; 9]);
            let client = stage.client.within(Duration::from_secs(3));
            let error = match call {
                "write" => {
                    let mut facts = Builder::new();
                    facts.insert(fact(), None).unwrap();
                    client.write(facts).await.unwrap_err()
                }
                "transaction" => {
                    client.transaction(async |tx| tx.insert(fact(), None)).await.unwrap_err()
                }
                _ => client.update("INSERT DATA {}").await.unwrap_err(),
            };
            assert!(
                matches!(error, ClientError::OutcomeUnknown { id, .. } if id == stage.ids()[0]),
                "{call}: {error}"
            );
            assert!(!error.is_retryable() && error.may_be_known_later(), "{call}: {error}");
            stage.rest().await;
        }

        // One node may have committed an update before, or may plan it again: the error of the
        // other does not cover that.
        stage.query().await.unwrap();
        stage.will("api-va", &[Fails(Code::Unavailable)]);
        stage.will("api-or", &[Fails(Code::WrongEpoch)]);
        let error = stage.client.update("INSERT DATA {}").await.unwrap_err();
        assert!(matches!(error, ClientError::OutcomeUnknown { .. }), "{error}");
    });
}

/// A recovery has removed the index at which an id was created. Views reject the id until the log
/// has reached that index again.
#[test]
fn a_generated_id_ahead_of_the_log_is_replaced_and_a_provided_one_is_not() {
    play(|stage| async move {
        let now = Version { epoch: Epoch(2), index: LogIndex(453) };
        let fact = || [Term::Iri("urn:a".into()), Term::Iri("urn:b".into()), Term::string("c")];
        let mut facts = Builder::new();
        facts.insert(fact(), None).unwrap();
        for call in ["write", "transaction", "update"] {
            stage.shared.lock().unwrap().now = None;
            // A new client, which has not seen the new epoch.
            let client = stage.new_client().await;
            client.query_all("ASK {}", Position::Latest).await.unwrap();
            stage.ids();
            stage.shared.lock().unwrap().now = Some(now);
            stage.will("api-va", &[Fails(Code::WrongEpoch)]);
            let version = match call {
                "write" => client.write(facts.clone()).await.unwrap(),
                "transaction" => {
                    client.transaction(async |tx| tx.insert(fact(), None)).await.unwrap().version
                }
                _ => client.update("INSERT DATA {}").await.unwrap().version,
            };
            client.close().await;
            assert_eq!(version, now, "{call}");
            let born: Vec<LogIndex> = stage.ids().iter().map(|id| id.born).collect();
            assert_eq!(born, [AT.index, now.index], "{call}");
            let last = stage.transacts().pop();
            assert!(
                last.is_none_or(|last| last.epoch == now.epoch && last.read_index == now.index),
                "{call}"
            );
        }

        let id = TransactionId::new(AT.index, 7);
        let update = stage.client.update_as(id, "INSERT DATA {}").await.unwrap_err();
        let transaction =
            stage.client.transaction_as(id, async |tx| tx.insert(fact(), None)).await.unwrap_err();
        for error in [update, transaction] {
            assert!(
                matches!(
                    error,
                    ClientError::BornAhead { id: told, now: at }
                        if (told, at) == (id, now)
                ),
                "{error}"
            );
            assert!(error.is_retryable());
        }
        assert_eq!(stage.ids(), [], "nothing was sent with this id");
        stage.shared.lock().unwrap().now = Some(Version { index: AT.index, ..now });
        stage.client.update_as(id, "INSERT DATA {}").await.unwrap();
        assert_eq!(stage.ids(), [id]);
    });
}

/// An id that is created at an old version expires soon.
#[test]
fn reading_an_old_version_does_not_affect_new_ids() {
    play(|stage| async move {
        stage.query().await.unwrap();
        stage.client.env().sleep(Duration::from_secs(4)).await;
        let old = Version { index: LogIndex(3), ..AT };
        stage.shared.lock().unwrap().now = Some(old);
        let exactly = async |version| {
            stage.client.query_all("ASK {}", Position::Exact(version)).await.unwrap()
        };
        exactly(old).await;
        stage.shared.lock().unwrap().now = None;
        exactly(AT).await;
        stage.client.env().sleep(Duration::from_secs(4)).await;
        stage.asked();
        stage.client.update("INSERT DATA {}").await.unwrap();
        assert_eq!(stage.asked(), "api-va api-va", "the newest version is 8 s old");

        // Also if the client has seen no other version.
        let client = stage.new_client().await;
        stage.shared.lock().unwrap().now = Some(old);
        client.query_all("ASK {}", Position::Exact(old)).await.unwrap();
        stage.shared.lock().unwrap().now = None;
        stage.ids();
        client.update("INSERT DATA {}").await.unwrap();
        assert_eq!(stage.ids()[0].born, AT.index);
    });
}
