//! Equivalent wordings of a query do about the same work. Work is counted in rows and requests,
//! never in time.

use super::rows::sorted;
use crate::in_process::{Layout, LocalCluster};
use crate::inputs::seed;
use beam_engine::testing::Database;
use beam_engine::testing::differential::iri;
use beam_engine::testing::grammar::WORDINGS;
use beam_wire::env::sim::amount;
use beam_wire::env::{Size, Sizes};
use beam_wire::message::query::Operator;
use oxrdf::{Dataset, GraphName, Literal, Quad, Term};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

const SUBJECTS: usize = 4000;
const HUB_VALUES: i64 = 100;
/// With these batches, the facts are as many as 64 times their number would be with the usual ones.
const BATCH_ROWS: usize = 256;

/// A wording may take so many times the work of the best one, and this much more.
const FACTOR_MAX: u64 = 3;
const SLACK_ROWS: u64 = 4 * BATCH_ROWS as u64;
/// A request to a view counts as so many rows.
const REQUEST_ROWS: u64 = BATCH_ROWS as u64 / 4;

/// Subjects with skewed properties. One in twenty is `:rare`, and has many values of `:many` and
/// `:more`. All have `:one`, `:two` and `:three`, but only the `:hub` has several of each.
fn facts(chance: &mut StdRng) -> Dataset {
    let mut facts = Dataset::new();
    for number in 0..SUBJECTS {
        let mut add = |predicate: &str, object: Term| {
            facts.insert(&Quad::new(
                iri(&format!("n{number}")),
                iri(predicate),
                object,
                GraphName::DefaultGraph,
            ));
        };
        let mut skewed = |name: &str, values: f64| {
            Term::from(iri(&format!("{name}{}", (values * chance.random::<f64>().powi(3)) as u32)))
        };
        add("kind", skewed("kind", 5.0));
        add("city", skewed("city", 40.0));
        for predicate in ["knows", "knows", "likes", "likes", "likes"] {
            add(predicate, skewed("n", SUBJECTS as f64));
        }
        add("age", Literal::from(number as i64 % 100).into());
        add("size", Literal::from(number as i64 % 500).into());
        let is_hub = number == 7;
        add("is", iri(if is_hub { "hub" } else { "leaf" }).into());
        for predicate in ["one", "two", "three"] {
            (0..if is_hub { HUB_VALUES } else { 1 })
                .for_each(|value| add(predicate, Literal::from(value).into()));
        }
        if number % 20 == 0 {
            add("rare", Literal::from(true).into());
            (0..40).for_each(|value| {
                add(["many", "more"][value as usize % 2], Literal::from(value).into())
            });
        }
    }
    facts
}

/// The wordings of a query, with the same properties in all.
fn filled(wordings: &str, chance: &mut StdRng) -> Vec<String> {
    let [k, l] = *[[":kind", ":city"], [":city", ":kind"]].choose(chance).unwrap();
    let [m, n] = *[[":knows", ":likes"], [":likes", ":knows"]].choose(chance).unwrap();
    let v = *[":age", ":size"].choose(chance).unwrap();
    let x = &format!(":n{}", chance.random_range(100..SUBJECTS));

    let names = [("$k", k), ("$l", l), ("$m", m), ("$n", n), ("$v", v), ("$x", x)];
    let text = names
        .into_iter()
        .fold(wordings.to_owned(), |text, (symbol, name)| text.replace(symbol, name));
    text.split("<=>")
        .map(|wording| format!("PREFIX : <http://example.com/> {}", wording.trim()))
        .collect()
}

/// The rows of the busiest operator, and those that the requests to views count as.
fn work(cluster: &LocalCluster, query: &str) -> u64 {
    let operators = cluster.analyze(query);
    let requests = operators
        .iter()
        .flat_map(|operator| &operator.traffic)
        .map(|traffic| u64::from(traffic.calls));
    operators.iter().map(|operator| operator.rows).max().unwrap()
        + REQUEST_ROWS * requests.sum::<u64>()
}

fn plan(cluster: &LocalCluster, query: &str) -> String {
    let line = |operator: Operator| {
        let calls: u32 = operator.traffic.iter().map(|traffic| traffic.calls).sum();
        format!(
            "{}{}: {} rows, {calls} requests\n",
            "  ".repeat(operator.depth as usize),
            operator.label,
            operator.rows
        )
    };
    cluster.analyze(query).into_iter().map(line).collect()
}

#[test]
fn no_wording_does_much_more_work_than_the_best() {
    let mut chance = StdRng::seed_from_u64(seed());
    let facts = facts(&mut chance);
    let mut cliffs = Vec::new();
    for partitions in [1, 2] {
        let mut cluster = Layout::partitions(partitions)
            .sizes(Sizes::default().with(Size::BatchRows, BATCH_ROWS))
            .start();
        cluster.replace(&facts);

        for wordings in WORDINGS.repeat(amount(1, 2)) {
            let wordings = filled(wordings, &mut chance);
            let answers = Vec::from_iter(wordings.iter().map(|query| {
                let (shape, rows) =
                    cluster.query(query, None).unwrap_or_else(|error| panic!("{query}: {error}"));
                (shape, sorted(rows))
            }));
            assert!(answers.iter().all(|answer| *answer == answers[0]), "{wordings:#?} differ");

            let works = Vec::from_iter(wordings.iter().map(|query| work(&cluster, query)));
            let best = works.iter().min().unwrap();
            for (query, own) in wordings.iter().zip(&works) {
                if *own > FACTOR_MAX * best + SLACK_ROWS {
                    let plan = plan(&cluster, query);
                    cliffs.push(format!(
                        "{partitions} partitions: {own} instead of {best}: {query}\n{plan}"
                    ));
                }
            }
        }
    }
    assert!(cliffs.is_empty(), "{}", cliffs.join("\n"));
}

#[test]
fn views_do_not_send_the_product_of_one_subject() {
    let mut cluster =
        Layout::partitions(2).sizes(Sizes::default().with(Size::BatchRows, BATCH_ROWS)).start();
    cluster.replace(&facts(&mut StdRng::seed_from_u64(seed())));

    for subject in [":n7", "?a :is :hub ;"] {
        let pattern = format!("{subject} :one ?b ; :two ?c ; :three ?d");
        let operators =
            cluster.analyze(&format!("CONSTRUCT {{ :it :has ?b, ?c, ?d }} {{ {pattern} }}"));
        let bytes: u64 = operators
            .iter()
            .flat_map(|operator| &operator.traffic)
            .map(|traffic| traffic.bytes)
            .sum();
        assert!(bytes < HUB_VALUES.pow(3) as u64, "{bytes} bytes for {pattern}");
    }
}
