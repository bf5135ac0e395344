//! A clear of all graphs deletes the settings and the shapes under command format 3, and spares
//! them under format 4.

use super::*;
use beam_store::ClearedGraphs;
use beam_wire::command::{Rejection, SPARING_FORMAT, Stamp, Verdict, Writer};
use beam_wire::settings::{RESERVED, SETTINGS_GRAPH, SHAPES_GRAPH};
use beam_wire::{Term, codec};

const LENGTH: usize = 60;

#[test]
fn clears_agree_with_the_model_before_and_after_the_upgrade() {
    for seed in 0..36 {
        agrees_with(&clears_around_an_upgrade(seed), seed, seed as u32 % 3, 1 + seed % 30);
    }
}

#[test]
fn clears_are_stored_as_graph_patterns_until_the_upgrade() {
    for pattern in patterns() {
        assert_eq!(
            codec::encode(&ClearedGraphs::of(pattern, SPARING_FORMAT - 1)),
            codec::encode(&pattern)
        );
    }
}

/// A view that reads only format 3 rejects such an entry, so all others must.
#[test]
fn a_stamp_does_not_hide_a_format_that_is_not_in_force() {
    let mut model = before_the_upgrade();
    let inserts = vec![model.quad(&mut StdRng::seed_from_u64(0))];
    let mut body = Attempt { inserts, ..attempt(&model) }.body().to_vec();
    body[..2].copy_from_slice(&SPARING_FORMAT.to_le_bytes());

    let stamp = Stamp::untimed(Writer { client: model::cluster(), user: None });
    model.add(model::entry(stamp.put_on(&body)), Some(Verdict::Rejected(Rejection::Malformed)));
    agrees_with(&model, 0, 0, 1);
}

/// Small writes and large transactions that clear. The upgrade may come between the parts and their
/// commit.
fn clears_around_an_upgrade(seed: u64) -> Model {
    let mut chance = StdRng::seed_from_u64(seed);
    let mut model = before_the_upgrade();
    let upgrade_after = chance.random_range(0..LENGTH * 2 / 3);
    let patterns = patterns();

    while model.entries.len() < LENGTH {
        let [deletes, inserts] =
            [2, 10].map(|count| (0..count).map(|_| model.quad(&mut chance)).collect());
        model.attempt(&Attempt { deletes, inserts, ..attempt(&model) });

        let large = Attempt { inserts: vec![model.quad(&mut chance)], ..attempt(&model) };
        let part_count = chance.random_range(0..4);
        let parts = (0..part_count)
            .map(|_| model.stage(large.id, chance.random_bool(0.1), &mut chance))
            .collect();
        if model.format < SPARING_FORMAT && model.entries.len() > upgrade_after {
            model.upgrade();
        }

        let clear_count = chance.random_range(1..3);
        let clears =
            (0..clear_count).map(|_| patterns[chance.random_range(0..patterns.len())]).collect();
        model.commit_clearing(&large, parts, clears);
    }
    model
}

fn before_the_upgrade() -> Model {
    let mut model = Model::new();
    model.format = SPARING_FORMAT - 1;
    model.system_graphs = vec![Term::Iri(SETTINGS_GRAPH.into()), Term::Iri(SHAPES_GRAPH.into())];
    model.begin(1000);
    model
}

fn patterns() -> [GraphPattern; 6] {
    [
        GraphPattern::Any,
        GraphPattern::AnyNamed,
        GraphPattern::Default,
        GraphPattern::Named(RESERVED.settings),
        GraphPattern::Named(RESERVED.shapes),
        GraphPattern::Named(TermId::of(&model::term('g', 0))),
    ]
}
