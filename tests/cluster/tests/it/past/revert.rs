//! A revert undoes transactions, and keeps later work.

use super::{PATIENCE, facts, run, update};
use anyhow::{Context, Result, ensure};
use beam_client::{Client, OnConflict, Position, Revert, Reverted, Subset, Term, Version};
use beam_disk::sim::Loss;
use beam_fanout::snapshot::content_checksum;
use beam_tests::{ClientExt, SimCluster, amount, before, ms, seconds};
use beam_wire::env::{Size, Sizes};
use beam_wire::{Code, SetHash};
use std::cell::Cell;

fn of(first: Version, until: Version, on_conflict: OnConflict) -> Revert {
    Revert { after: before(first), until, subset: Subset::default(), on_conflict }
}

/// Whether it is committed, and its inserts, deletes and conflicts.
fn summary(reverted: &Reverted) -> (bool, u64, u64, u64) {
    (reverted.version.is_some(), reverted.inserted, reverted.deleted, reverted.conflicts)
}

async fn values(client: &Client) -> Result<String> {
    let rows = client
        .rows("SELECT (CONCAT(STR(?s), '=', STR(?o)) AS ?v) { ?s ?p ?o } ORDER BY ?v")
        .await?;
    let text = |term: &Term| {
        if let Term::Literal { lexical, .. } = term {
            lexical.replace("urn:", "")
        } else {
            String::new()
        }
    };
    Ok(Vec::from_iter(rows.iter().flatten().flatten().map(text)).join(" "))
}

/// More facts than a read set has room for, with blank nodes, long texts and triple terms.
async fn write_many(client: &Client) -> Result<()> {
    let facts = |n| {
        format!(
            ":s{n} :says 'a text that is too long to lie in an id, number {n}'@en ; :has [ :cites \
             <<( :s{n} :p {n} )>> ] . "
        )
    };
    let (default, named) =
        (String::from_iter((0..800).map(facts)), String::from_iter((700..1400).map(facts)));
    update(client, &format!("INSERT DATA {{ {default} GRAPH :g {{ {named} }} }}")).await.map(drop)
}

/// The checksum of the latest version, on which all replicas agree.
async fn checksum(cluster: &mut SimCluster, client: &Client) -> Result<(u64, SetHash)> {
    let operator = cluster.operator().await?;
    operator.ensure_views_agree(4).await?;
    let version = client.version_of(Position::Latest).await?.version;
    Ok(content_checksum(&operator.env, operator.views().clone(), version, PATIENCE).await?)
}

#[test]
fn drop_all_is_undone_while_others_write_and_read() {
    run(Sizes::default().with(Size::PageFacts, 500), async |mut cluster, client| {
        write_many(&client).await?;
        let (original, never_dropped) =
            (facts(&client, Position::Latest).await?, checksum(&mut cluster, &client).await?);
        let dropped = update(&client, "DROP ALL").await?;
        let (written, is_over) = (Cell::new(0), Cell::new(false));
        let working = async {
            while !is_over.get() {
                update(&client, &format!("INSERT DATA {{ :new{} :says 1 }}", written.get()))
                    .await?;
                written.set(written.get() + 1);
                let count = facts(&client, Position::Latest).await?.len() - written.get();
                ensure!(
                    count == 0 || count == original.len(),
                    "a read has found {count} of the dropped facts"
                );
            }
            Ok(())
        };
        let reverting = async {
            client.env().sleep(seconds(1)).await;
            let reverted = client.revert(&of(dropped, dropped, OnConflict::Refuse), drop).await;
            is_over.set(true);
            anyhow::Ok(reverted?)
        };
        let ((), reverted) = futures::try_join!(working, reverting)?;
        assert_eq!(summary(&reverted), (true, original.len() as u64, 0, 0));

        let now = facts(&client, Position::Latest).await?;
        ensure!(
            now.is_superset(&original)
                && now.len() == original.len() + written.get()
                && written.get() > 1
        );
        let again = client.revert(&of(dropped, dropped, OnConflict::Refuse), drop).await?;
        assert_eq!(summary(&again), (false, 0, 0, 0), "a second revert has nothing to do");
        assert_ne!(checksum(&mut cluster, &client).await?.1, never_dropped.1);
        update(&client, "DELETE WHERE { ?s :says 1 }").await?;
        assert_eq!(checksum(&mut cluster, &client).await?, never_dropped);

        let version = reverted.version.context("it is committed")?;
        client.revert(&of(version, version, OnConflict::Refuse), drop).await?;
        ensure!(facts(&client, Position::Latest).await?.is_empty(), "a revert can be reverted");
        Ok(())
    });
}

#[test]
fn conflicts_refuse_a_revert_unless_they_are_skipped_or_forced() {
    run(Sizes::tiny(), async |_cluster, client| {
        update(&client, "INSERT DATA { :ann :age 41 . :bob :age 7 . :cy :age 1 }").await?;
        let mistake = "DELETE { ?s :age ?age } INSERT { ?s :age ?more } WHERE { ?s :age ?age \
                           BIND(?age + 1 AS ?more) }";
        let mistake = update(&client, mistake).await?;
        let later =
            update(&client, "DELETE DATA { :ann :age 42 } ; INSERT DATA { :ann :age 43 }").await?;
        // Another predicate, another graph, a change that was taken back, and a part of the
        // revert itself.
        update(
            &client,
            "INSERT DATA { :bob :size 120 . GRAPH :g { :bob :age 99 } :bob :age 50 . :cy :age \
                 1 }",
        )
        .await?;
        update(&client, "DELETE DATA { :bob :age 50 }").await?;

        let plan = client.plan_revert(&of(mistake, mistake, OnConflict::Refuse)).await?;
        assert_eq!(summary(&plan), (false, 2, 2, 1));
        ensure!(
            matches!(
                &plan.listed[..],
                [(version, change)]
                    if *version == later && change.inserted
            ),
            "{plan:?}"
        );
        let revert = async |on_conflict| {
            anyhow::Ok(summary(&client.revert(&of(mistake, mistake, on_conflict), drop).await?))
        };
        assert_eq!(revert(OnConflict::Refuse).await?, (false, 0, 0, 1));
        assert_eq!(values(&client).await?, "ann=43 bob=120 bob=8 cy=1 cy=2");
        assert_eq!(revert(OnConflict::Skip).await?, (true, 1, 2, 1));
        assert_eq!(values(&client).await?, "ann=43 bob=120 bob=7 cy=1");
        assert_eq!(revert(OnConflict::Force).await?, (true, 1, 0, 1));
        assert_eq!(values(&client).await?, "ann=41 ann=43 bob=120 bob=7 cy=1");
        assert_eq!(
            revert(OnConflict::Refuse).await?,
            (false, 0, 0, 0),
            "nothing is left that could conflict"
        );
        Ok(())
    });
}

#[test]
fn a_range_is_undone_for_one_graph_or_subject() {
    run(Sizes::tiny(), async |_cluster, client| {
        let start =
            update(&client, "INSERT DATA { :a :p 1 . :b :p 1 . GRAPH :g { :a :p 1 } }").await?;
        let original = facts(&client, Position::Latest).await?;
        let first =
            update(&client, "DELETE WHERE { ?s ?p ?o } ; INSERT DATA { :a :p 2 . :b :p 2 }")
                .await?;
        client.set_union_default_graph(false).await?;
        let last =
            update(&client, "DROP GRAPH :g ; DELETE DATA { :a :p 2 } ; INSERT DATA { :a :p 3 }")
                .await?;
        let revert = async |graph: Option<&str>, subject: Option<&str>| {
            let [graph, subject] = [graph, subject].map(|iri| iri.map(|iri| Term::Iri(iri.into())));
            client
                .revert(
                    &Revert {
                        subset: Subset { graph, subject },
                        ..of(first, last, OnConflict::Refuse)
                    },
                    drop,
                )
                .await
        };
        assert_eq!(summary(&revert(Some("urn:g"), None).await?), (true, 1, 0, 0));
        assert_eq!(summary(&revert(None, Some("urn:a")).await?), (true, 1, 1, 0));
        assert_eq!(values(&client).await?, "a=1 b=2");
        assert_eq!(summary(&revert(None, None).await?), (true, 1, 2, 0), "the setting goes, too");
        assert_eq!(facts(&client, Position::Latest).await?, original);

        assert_eq!(summary(&revert(Some("urn:beam:config"), None).await?), (false, 0, 0, 0));
        let backwards = client.revert(&of(last, start, OnConflict::Refuse), drop).await;
        assert_eq!(backwards.unwrap_err().code(), Some(Code::Invalid));
        Ok(())
    });
}

/// The write comes at any moment of the revert.
#[test]
fn a_write_during_a_small_revert_is_never_given_a_second_value() {
    run(Sizes::default(), async |_cluster, client| {
        let mut outcomes = [0, 0];
        for delay_ms in (0..480).step_by(amount(40, 20)) {
            update(&client, "DELETE WHERE { ?s ?p ?o } ; INSERT DATA { :ann :age 41 }").await?;
            let set = |age| {
                format!("DELETE WHERE {{ :ann :age ?age }} ; INSERT DATA {{ :ann :age {age} }}")
            };
            let mistake = update(&client, &set(42)).await?;
            let writing = async {
                client.env().sleep(ms(delay_ms)).await;
                update(&client, &set(43)).await
            };
            let revert = of(mistake, mistake, OnConflict::Refuse);
            let (written, reverted) = futures::join!(writing, client.revert(&revert, drop));
            written?;
            outcomes[usize::from(reverted?.version.is_some())] += 1;
            assert_eq!(values(&client).await?, "ann=43", "after {delay_ms} ms");
        }
        ensure!(outcomes.iter().all(|count| *count > 0), "refused and committed: {outcomes:?}");
        Ok(())
    });
}

#[test]
fn facts_that_were_stated_again_conflict() {
    run(Sizes::default(), async |_cluster, client| {
        let many = String::from_iter((0..9000).map(|n| format!(":other :p {n} . ")));
        let statements = [
            "INSERT DATA { :a :p 1 }".to_owned(),
            "DELETE DATA { :a :p 1 } ; INSERT DATA { :a :p 1 }".to_owned(),
            "CLEAR DEFAULT ; INSERT DATA { :a :p 1, 2 . :b :p 1 }".to_owned(),
            format!("INSERT DATA {{ GRAPH :g {{ {many} }} :a :p 1 }}"),
        ];
        for (statement, restated) in statements.iter().zip([1, 1, 3, 1]) {
            update(&client, "DROP ALL").await?;
            let first = update(&client, "INSERT DATA { :a :p 1, 2 . :b :p 1 }").await?;
            let again = update(&client, statement).await?;
            let revert =
                async |on_conflict| client.revert(&of(first, first, on_conflict), drop).await;

            let refused = revert(OnConflict::Refuse).await?;
            assert_eq!(summary(&refused), (false, 0, 0, restated), "{statement:.60}");
            ensure!(refused.listed.iter().all(|(version, _)| *version == again));
            assert_eq!(revert(OnConflict::Skip).await?.deleted, 3 - restated);
            ensure!(values(&client).await?.contains("a=1"));
            assert_eq!(revert(OnConflict::Force).await?.deleted, restated);
            assert_eq!(values(&client).await?, "");
        }
        Ok(())
    });
}

#[test]
fn transactions_are_undone_one_by_one_because_a_revert_states_nothing() {
    run(Sizes::default(), async |_cluster, client| {
        let mut versions = Vec::new();
        for statement in [
            "INSERT DATA { :a :p 1 }",
            "DELETE DATA { :a :p 1 } ; INSERT DATA { :a :p 2 }",
            "CLEAR DEFAULT ; INSERT DATA { :a :p 3 }",
        ] {
            versions.push(update(&client, statement).await?);
        }
        for (version, left) in versions.into_iter().rev().zip(["a=2", "a=1", ""]) {
            client.revert(&of(version, version, OnConflict::Refuse), drop).await?;
            assert_eq!(values(&client).await?, left);
        }
        Ok(())
    });
}

#[test]
fn a_write_just_before_the_commit_refuses_a_large_revert() {
    run(Sizes::default().with(Size::ReadPaths, 16), async |_cluster, client| {
        let many = String::from_iter((0..300).map(|n| format!(":s{n} :age {n} . ")));
        let mut outcomes = [0, 0];
        for delay_ms in (0..400).step_by(amount(40, 20)) {
            update(&client, &format!("DROP ALL ; INSERT DATA {{ {many} }}")).await?;
            let dropped = update(&client, "DROP ALL").await?;
            let writing = async {
                client.env().sleep(ms(delay_ms)).await;
                update(&client, "INSERT DATA { :s7 :age 1000 }").await
            };
            let revert = of(dropped, dropped, OnConflict::Refuse);
            let (written, reverted) =
                futures::try_join!(writing, async { Ok(client.revert(&revert, drop).await?) })?;
            ensure!(reverted.version.is_none_or(|version| version < written), "{delay_ms} ms");
            outcomes[usize::from(reverted.version.is_some())] += 1;
        }
        ensure!(outcomes.iter().all(|count| *count > 0), "refused and committed: {outcomes:?}");
        Ok(())
    });
}

#[test]
#[ignore = ".ci/long large"]
fn a_revert_is_committed_once_although_its_api_node_is_killed() {
    run(Sizes::default(), async |mut cluster, client| {
        for delay_ms in (30..400).step_by(45) {
            let mistake = update(&client, "INSERT DATA { :a :p 1 }").await?;
            let killing = async {
                client.env().sleep(ms(delay_ms)).await;
                cluster.kill_node("api-va", Loss::Nothing).await;
            };
            let revert = of(mistake, mistake, OnConflict::Refuse);
            let ((), reverted) = futures::join!(killing, client.revert(&revert, drop));
            let since = client
                .history(Some(mistake), Position::Latest, &Subset::default(), 9)
                .await?
                .transactions;
            ensure!(
                since.len() == 1 && Some(since[0].version) == reverted?.version,
                "after {delay_ms} ms: {since:?}"
            );
            cluster.return_datacenter("va").await?;
            client.env().sleep(seconds(70)).await;
        }
        Ok(())
    });
}
