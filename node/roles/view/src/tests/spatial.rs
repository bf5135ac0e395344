//! What a spatial index proposes, compared with a scan of the model.

use super::*;
use crate::ViewOptions;
use crate::query::{Naming, ViewData};
use crate::serve::service::ViewService;
use crate::status::SharedStatus;
use beam_engine::{Dictionary, Indexes, Proposed};
use beam_geo::Bounds;
use beam_store::{Group, Progress};
use beam_wire::env::sim::SimDns;
use beam_wire::env::{Control, Env};
use beam_wire::message::indexes::BuildProgress;
use beam_wire::message::spatial::Window;
use beam_wire::settings::{Analyzer, IndexDefinition, SETTINGS_GRAPH, SPATIAL_INDEX, TextIndex};
use beam_wire::{Term, codec};
use futures::FutureExt;
use std::sync::Arc;

const GEO: &str = "http://www.opengis.net/ont/geosparql#";

fn literal(lexical: impl Into<String>, datatype: &str) -> Term {
    Term::Literal { lexical: lexical.into(), datatype: format!("{GEO}{datatype}") }
}

fn predicate() -> TermId {
    TermId::of(&model::term('p', 0))
}

/// Which windows of longitudes and latitudes must have an object.
#[derive(Clone, Copy)]
enum Extent {
    /// The windows that meet the point, and no others.
    Point([f64; 2]),
    /// At least those that meet the box.
    Box([f64; 4]),
    /// At least those that ask for other systems.
    OtherSystem,
    Boxless,
}

impl Extent {
    fn is_in(self, window: &Window) -> bool {
        let meets = |own| {
            window.boxes.iter().any(|bits| Bounds::from_bits(*bits).meets(&Bounds::around(own)))
        };
        match self {
            Extent::Point(_) | Extent::Box(_) if window.system != 0 => window.has_boxless,
            Extent::Point([x, y]) => meets([x, y, x, y]),
            Extent::Box(own) => meets(own),
            Extent::OtherSystem => window.has_boxless,
            Extent::Boxless => window.has_boxless,
        }
    }
}

fn object(chance: &mut StdRng) -> (Term, Extent) {
    let [x, y] = [(); 2].map(|()| f64::from(chance.random_range(-160..160)) / 4.0);
    let wkt = |text: String| literal(text, "wktLiteral");
    match chance.random_range(0..24) {
        0 => (
            wkt(format!("LINESTRING({x} {y}, {} {})", x + 9.0, y + 3.0)),
            Extent::Box([x, y, x + 9.0, y + 3.0]),
        ),
        1 => (
            wkt(format!("<http://www.opengis.net/def/crs/EPSG/0/4326> POINT({y} {x})")),
            Extent::Point([x, y]),
        ),
        2 => (
            literal(format!(r#"{{"type":"Point","coordinates":[{x},{y}]}}"#), "geoJSONLiteral"),
            Extent::Point([x, y]),
        ),
        3 => (wkt(format!("<urn:system:{x}> POINT(0 0)")), Extent::OtherSystem),
        4 => (
            literal(format!("<gml:Point><gml:pos>{x} {y}</gml:pos></gml:Point>"), "gmlLiteral"),
            Extent::Point([x, y]),
        ),
        5 => (wkt(format!("POINT({x} 1e999)")), Extent::Boxless),
        6 => (wkt(format!("POINT({x})")), Extent::Boxless),
        7 => (wkt("POLYGON EMPTY".into()), Extent::Boxless),
        8 => (model::term('o', chance.random_range(0..50)), Extent::Boxless),
        9 => (Term::Blank(format!("b{}", chance.random_range(0..50))), Extent::Boxless),
        // So many facts have one of these objects that it becomes frequent in a view of one
        // partition.
        10..18 => (model::term('s', chance.random_range(0..3)), Extent::Boxless),
        _ => (wkt(format!("POINT({x} {y})")), Extent::Point([x, y])),
    }
}

fn window(chance: &mut StdRng) -> Window {
    let count = chance.random_range(0..4);
    let mut bounds = |_| {
        let [x, y, size] =
            [-45..45, -45..45, 0..60].map(|range| f64::from(chance.random_range(range)));
        Bounds::around([x, y, x + size, y + size]).to_bits()
    };
    let boxes = (0..count).map(&mut bounds).collect();
    let system = [0, 0, 0, 0, 0, 0, 1, 1][chance.random_range(0..8)];
    Window { system, boxes, has_boxless: chance.random_ratio(1, 4) }
}

fn service(store: &Store, applier: &Applier, serves: &[Served]) -> ViewService {
    let options = ViewOptions::new(model::cluster(), serves.to_vec(), store.directory());
    let status = Arc::new(SharedStatus::new(serves.to_vec(), applier.applied()));
    let env = Env::real(Arc::new(SimDns::default()));
    ViewService::new(
        env,
        store.clone(),
        applier.shared().clone(),
        status,
        Arc::new(HeldRanges::new(serves)),
        &options,
    )
}

fn define(store: &Store, at: u64) {
    store.define_indexes(model::version(at), &[IndexDefinition::Spatial(predicate())]);
}

fn progress(store: &Store) -> BuildProgress {
    let mut progress = BuildProgress {
        index: IndexDefinition::Spatial(predicate()),
        rows: 0,
        missing_rows: 0,
        bytes: 0,
    };
    store.add_progress(&mut progress).unwrap();
    progress
}

/// Searches some windows in a range, and compares the proposals with the facts of the model. False
/// if the index is not ready.
async fn compare(
    data: &ViewData,
    facts: &BTreeSet<Fact>,
    places: &BTreeMap<TermId, Extent>,
    range: Range,
    chance: &mut StdRng,
) -> bool {
    let windows = Vec::from_iter((0..8).map(|_| window(chance)));
    let naming = if chance.random() { Naming::Ids } else { Naming::Terms };
    let search = |limit| data.search_windows(predicate(), &windows, limit, naming);
    let Proposed::Objects(all) = search(usize::MAX).await.unwrap() else { return false };
    let counts = data.count_windows(predicate(), &windows).await.unwrap().unwrap();

    let total: usize =
        all.iter().map(|objects| objects.numbered.len() + objects.others.len()).sum();
    assert!(matches!(search(total).await.unwrap(), Proposed::Objects(_)));
    assert!(total == 0 || search(total - 1).await.unwrap() == Proposed::TooMany);

    for ((window, objects), count) in windows.iter().zip(all).zip(counts) {
        assert!(naming == Naming::Ids || objects.numbered.is_empty());
        let mut terms = data.term_ids(&objects.numbered).unwrap();
        let ids = data.search(&terms).unwrap().into_iter().flatten();
        assert!(ids.eq(objects.numbered), "a term has one id, whichever layer proposes it");
        terms.extend(objects.others);
        assert!(range != Range::ALL || count == terms.len() as u64);

        let terms = BTreeSet::from_iter(terms);
        for fact in facts.iter().filter(|fact| places[&fact.object].is_in(window)) {
            assert!(terms.contains(&fact.object), "{fact:?} is missed in {window:?}");
        }
        for term in terms {
            let place = places[&term];
            let may_be_beside = matches!(place, Extent::Box(_) | Extent::OtherSystem)
                || data.frequent().has_object(&term);
            assert!(
                range.contains(term.point()) && (place.is_in(window) || may_be_beside),
                "{term:?} in {window:?}"
            );
        }
    }
    true
}

#[tokio::test]
async fn an_index_proposes_what_a_scan_finds_at_any_version_and_in_any_range() {
    let half = Range::partition(0, 2);
    let mut frequent = 0;
    for (seed, held) in (0..).zip([Range::ALL, half, Range::partition(1, 2)]) {
        let chance = &mut StdRng::seed_from_u64(seed);
        let (directory, serves) = (tempfile::tempdir().unwrap(), all(held));
        let (mut store, mut applier) = open(directory.path(), &serves, 1000);
        let mut model = Model::new();
        model.begin(1000);
        define(&store, 1);

        let mut places = BTreeMap::new();
        let mut written: Vec<([Term; 3], Option<Term>)> = Vec::new();
        let mut compared = 0;
        for step in 0..24 {
            let deleted = chance.random_range(0..=written.len().min(12));
            let deletes = (0..deleted)
                .map(|_| written.swap_remove(chance.random_range(0..written.len())))
                .collect();
            let mut inserts = Vec::new();
            for _ in 0..[1, 3, 20, 150][step % 4] {
                let (object, place) = object(chance);
                places.insert(TermId::of(&object), place);
                let subject = model::term('s', chance.random_range(0..10_000));
                let predicate = model::term('p', u64::from(chance.random_ratio(1, 8)));
                inserts.push((
                    [subject, predicate, object],
                    chance.random::<bool>().then(|| model::term('g', 0)),
                ));
            }
            written.extend(inserts.clone());
            model.attempt(&Attempt { deletes, inserts, ..attempt(&model) });
            let last = model.entries.len() as u64;
            applier.apply(&run(&model.entries, applier.next(), last)).unwrap();
            while applier.is_unsettled() {
                applier.settle().unwrap();
            }

            if step % 3 == 1 {
                store.merge_all(step % 2 == 0).unwrap();
                assert_eq!(progress(&store).missing_rows, 0);
            }
            if step == 13 {
                // The files show the definition from here on.
                drop((store, applier));
                (store, applier) = open(directory.path(), &serves, 1000);
                applier.apply(&run(&model.entries, applier.next(), last)).unwrap();
            }

            let service = service(&store, &applier, &serves);
            let part = if held == half { Range::partition(1, 4) } else { Range::partition(3, 4) };
            for (at, range) in [(last, held), (chance.random_range(1..=last), held), (last, part)] {
                let all_ids =
                    [beam_engine::ALL_ID_PREFIXES.start, beam_engine::ALL_ID_PREFIXES.end];
                let data = ViewData::whole(service.clone(), model::version(at)).unwrap();
                let data = data.only(&[Space::Object], Some(range), all_ids);
                let pattern = Pattern {
                    subject: None,
                    predicate: Some(predicate()),
                    object: None,
                    graph: GraphPattern::Any,
                };
                let facts = model.look_up(at, &pattern, Space::Object, &range);
                let is_ready = compare(&data, &facts, &places, range, chance).await;
                assert!(is_ready || progress(&store).missing_rows > 0);
                compared += usize::from(is_ready && !facts.is_empty());
            }
        }
        assert!(compared >= 24 && progress(&store).bytes > 0, "{compared}");
        frequent += store.snapshot().progress().frequent.pairs().len();
    }
    assert!(frequent > 0);
}

/// A view with a large layer of points.
fn view_of_points(directory: &Path) -> (Model, Store, Applier) {
    let point = |i| {
        [model::term('s', i), model::term('p', 0), literal(format!("POINT({i} 0)"), "wktLiteral")]
    };
    let mut model = Model::new();
    model.begin(1000);
    model.attempt(&Attempt {
        inserts: (0..150).map(|i| (point(i), None)).collect(),
        ..attempt(&model)
    });
    let (store, mut applier) = open(directory, &all(Range::ALL), 1000);
    applier.apply(&run(&model.entries, applier.next(), 2)).unwrap();
    store.merge_all(true).unwrap();
    (model, store, applier)
}

fn index_files(directory: &Path) -> Vec<std::path::PathBuf> {
    let paths =
        std::fs::read_dir(directory.join("segments")).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.extension().is_some_and(|extension| extension == "index")).collect()
}

#[tokio::test]
async fn an_index_follows_its_definition_and_reports_damage() {
    let directory = tempfile::tempdir().unwrap();
    let (mut model, store, mut applier) = view_of_points(directory.path());
    let service = service(&store, &applier, &all(Range::ALL));
    let data = |at| ViewData::whole(service.clone(), model::version(at)).unwrap();
    let windows = [Window {
        system: 0,
        boxes: vec![Bounds::around([3.0, 0.0, 9.5, 1.0]).to_bits()],
        has_boxless: true,
    }];
    assert_eq!(data(2).indexes(false).await.unwrap(), []);
    assert_eq!(
        data(2).objects_in_windows(predicate(), &windows, 100).await.unwrap(),
        Proposed::Unready
    );

    // A query reads the definition, and so the view hears of it.
    let iri = |iri: &str| Term::Iri(iri.into());
    let definition =
        ([iri(SETTINGS_GRAPH), iri(SPATIAL_INDEX), model::term('p', 0)], Some(iri(SETTINGS_GRAPH)));
    model.attempt(&Attempt { inserts: vec![definition], ..attempt(&model) });
    applier.apply(&run(&model.entries, applier.next(), 3)).unwrap();
    assert_eq!(data(3).indexes(false).await.unwrap(), [IndexDefinition::Spatial(predicate())]);
    assert_eq!(data(2).indexes(true).await.unwrap(), []);
    assert!(progress(&store).missing_rows > 0);
    store.merge_all(true).unwrap();
    // The layer with the definition names the predicate, too.
    let files = index_files(directory.path());
    assert_eq!(files.len(), store.snapshot().segments().count());

    let text =
        IndexDefinition::Text(TextIndex { predicate: predicate(), analyzer: Analyzer::Keyword });
    store.define_indexes(model::version(4), &[text, IndexDefinition::Spatial(predicate())]);
    store.merge_all(true).unwrap();
    assert_eq!(index_files(directory.path()).len(), 2 * files.len());

    let largest = files.iter().max_by_key(|path| path.metadata().unwrap().len()).unwrap();
    let bytes = std::fs::read(largest).unwrap();
    std::fs::write(largest, Vec::from_iter(bytes.iter().map(|byte| byte ^ 1))).unwrap();
    let damaged = data(3).count_in_windows(predicate(), &windows).await.unwrap_err();
    assert!(damaged.to_string().contains(".index"), "{damaged}");
    std::fs::write(largest, bytes).unwrap();
    assert_eq!(data(3).count_in_windows(predicate(), &windows).await.unwrap(), Some(vec![7]));

    store.define_indexes(model::version(5), &[]);
    store.merge_all(true).unwrap();
    assert!(index_files(directory.path()).is_empty());
}

#[tokio::test]
async fn lent_terms_are_indexed_in_runs_and_missing_ones_are_always_proposed() {
    let directory = tempfile::tempdir().unwrap();
    // One merge can take only one layer, and a run has one part.
    let options = StoreOptions { cache_bytes: 100, ..StoreOptions::tiny() };
    let store =
        Store::open(directory.path(), &model::cluster(), &all(Range::ALL), &options).unwrap();
    let point = |i| literal(format!("POINT({i} 0)"), "wktLiteral");
    let terms =
        Vec::from_iter((1..100).map(|i| (TermId::of(&point(i)), codec::encode(&point(i)).into())));
    store.ingest(std::iter::empty(), &terms).unwrap();
    store.merge_all(true).unwrap();
    let fact = |i| model::fact(&([model::term('s', i), model::term('p', 0), point(i)], None));
    let facts: Vec<FactVersion> = (0..100).map(|i| (fact(i), LogIndex(1), None)).collect();
    store.ingest(facts.iter().map(|version| (&Order::ALL[..], version)), &[]).unwrap();
    store.finish_copy(&Progress { applied: LogIndex(2), ..Progress::default() }).unwrap();
    define(&store, 2);
    store.merge_all(true).unwrap();

    let snapshot = store.snapshot();
    let layers =
        snapshot.box_parts(predicate(), LogIndex(2), &Control::default()).await.unwrap().unwrap();
    let mut objects = BTreeMap::new();
    for summary in layers.iter().flat_map(|parts| parts.summaries()) {
        assert!(summary.objects <= 24);
        *objects.entry(summary.group).or_insert(0) += summary.objects;
    }
    assert!(snapshot.segments().count() > 1);
    assert_eq!(objects, [(Group::System(0), 99), (Group::Always, 1)].into());
}

#[tokio::test]
async fn a_query_indexes_small_layers_without_a_pause_unless_a_literal_is_long() {
    for (points, pauses) in [(2, false), (100_000, true)] {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(
            directory.path(),
            &model::cluster(),
            &all(Range::ALL),
            &StoreOptions::default(),
        )
        .unwrap();
        let line = literal(format!("LINESTRING({})", vec!["1 2"; points].join(",")), "wktLiteral");
        let fact = model::fact(&([model::term('s', 0), model::term('p', 0), line.clone()], None));
        let mut batch = store.batch();
        batch.put_version(&Order::ALL, &(fact, LogIndex(1), None));
        batch.put_term(&fact.object, &codec::encode(&line));
        batch.commit().unwrap();

        let (snapshot, control) = (store.snapshot(), Control::default());
        let parts = || snapshot.box_parts(predicate(), LogIndex(1), &control);
        assert_eq!(parts().now_or_never().is_none(), pauses);
        assert_eq!(parts().await.unwrap().unwrap()[0].summaries()[0].group, Group::System(0));
        assert!(parts().now_or_never().is_some(), "the parts are cached");
    }
}
