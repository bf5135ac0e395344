//! Samples of the calls about the past.

use super::Samples;
use super::requests::request;
use super::values::version;
use beam_wire::command::{Stamp, Writer};
use beam_wire::message::api::FactChange;
use beam_wire::message::history::*;
use beam_wire::message::loads::*;
use beam_wire::message::log::Place;
use beam_wire::message::log::{LogClock, LogStamps, Stamps};
use beam_wire::message::request::{
    CatchUp, ChangesOptions, DifferenceRequest, RevertOptions, RevertRequest, WatchOptions,
    WatchRequest,
};
use beam_wire::message::scope::GraphSet;
use beam_wire::message::view::*;
use beam_wire::{
    Epoch, Fact, LogIndex, Name, Position, Range, Term, TermId, Timestamp, TransactionId, Version,
};

const TIME: Timestamp = Timestamp(1_798_293_900_007);

fn name(text: &str) -> Name {
    text.parse().unwrap()
}

fn writer() -> Writer {
    Writer { client: name("gateway"), user: Some(name("ann")) }
}

pub fn add(samples: &mut Samples) {
    samples.add("one", LogClock);
    samples.add("one", TIME);
    samples.add("one", LogStamps { epoch: Epoch(3), indexes: vec![LogIndex(300), LogIndex(2)] });
    samples.add("two", Stamps { stamps: vec![Some(Stamp { time: TIME, writer: writer() }), None] });
    of_views(samples);
    of_api_nodes(samples);
    of_loads(samples);
}

fn of_views(samples: &mut Samples) {
    let [subject, predicate, object, graph] = [1, 2, 3, 4].map(|byte| TermId([byte; 17]));
    let (fact, index) = (Fact { subject, predicate, object, graph }, LogIndex(300));
    let span = |graphs, subjects| Span {
        after: index,
        at: version(),
        range: Range::ALL,
        graphs,
        subjects,
    };
    let (all, one) =
        (span(GraphChoice::All, None), span(GraphChoice::Only(graph), Some(vec![subject])));
    samples.add("all", ViewDifference { span: all, inserted: None, from: None, limit: 300 });
    samples.add(
        "some",
        ViewDifference { span: one, inserted: Some(true), from: Some(fact), limit: 1 },
    );
    samples.add(
        "one",
        DifferenceChunk {
            changes: vec![Changed { fact, inserted: false, by: index }],
            next: Some(fact),
        },
    );
    samples.add("one", ViewEffects { span: span(GraphChoice::Except(graph), None), limit: 300 });
    samples.add(
        "one",
        Effects {
            effects: vec![EntryEffect { index, marked: Some(TIME), inserted: 1, deleted: 300 }],
        },
    );
    for (name, key) in [
        ("index", MarkKey::Index(index)),
        ("time", MarkKey::Time(TIME)),
        ("age", MarkKey::AgeMs(300)),
    ] {
        samples.add(name, ViewMarks { at: version(), key });
    }
    samples.add("one", Marks { before: Some(Mark { index, time: TIME }), after: None });
}

fn of_api_nodes(samples: &mut Samples) {
    let iri = |text: &str| Term::Iri(text.into());
    let (after, until) = (Version { index: LogIndex(300), ..version() }, version());
    let subset = || Subset { graph: Some(iri("x:g")), subject: Some(iri("x:s")) };
    let change =
        || FactChange { inserted: true, fact: ["x:s", "x:p", "x:o"].map(iri), graph: None };
    samples.add("one", ApiVersionAt { time: TIME });
    samples.add("one", ApiPast);
    samples
        .add("one", Past { oldest: after, earliest: Some(TIME), log_kept_from: Some(LogIndex(2)) });
    samples.add(
        "one",
        ApiHistory { after: Some(after), until: Position::Latest, subset: subset(), limit: 300 },
    );
    let record = TransactionRecord {
        version: until,
        time: Some(TIME),
        writer: Some(writer()),
        inserted: 1,
        deleted: 300,
    };
    samples.add("one", History { transactions: vec![record], more_until: Some(after) });
    samples.add("one", ApiDifference { after, until, subset: subset() });
    samples.add("one", DifferenceReply { changes: vec![change()] });
    for (text, on_conflict) in
        [("refuse", OnConflict::Refuse), ("skip", OnConflict::Skip), ("force", OnConflict::Force)]
    {
        let revert = Revert { after, until, subset: Subset::default(), on_conflict };
        samples.add(
            text,
            ApiRevert {
                revert,
                id: Some(TransactionId::new(LogIndex(7), 1)),
                user: Some(name("ann")),
            },
        );
    }
    samples.add("progress", RevertReply::Progress(300));
    let listed = vec![(after, change())];
    let reverted = Reverted {
        version: Some(until),
        inserted: 1,
        deleted: 2,
        conflicts: 4,
        late_conflicts: 3,
        listed,
    };
    samples.add("done", RevertReply::Done(reverted));
}

fn of_loads(samples: &mut Samples) {
    let (after, until) = (Version { index: LogIndex(300), ..version() }, version());
    let id = LoadId { born: LogIndex(299), random: 300 };
    samples.add("one", id);
    samples.add("one", ApiFindLoad { id });
    samples.add("one", LoadSpan { after, until });

    let history =
        ApiHistory { after: None, until: Position::Latest, subset: Subset::default(), limit: 300 };
    samples.add("one", ApiHistoryRows { history, listed: vec![id], options: Default::default() });
    let load = LoadRecord {
        id,
        first: after,
        transactions: 2,
        files: vec!["a.nt".into()],
        file_count: 1,
        is_exact: true,
    };
    samples.add("one", load.clone());
    let record =
        TransactionRecord { version: until, time: None, writer: None, inserted: 300, deleted: 0 };
    let row = HistoryRow { record, load: Some(load) };
    samples.add("one", row.clone());
    let page = HistoryPage { until: after, listed: vec![id] };
    assert_eq!(page.to_string().parse(), Ok(page.clone()));
    samples.add("one", page.clone());
    samples.add("one", HistoryRows { rows: vec![row], next: Some(page) });

    let options = ChangesOptions { load: Some(id) };
    let difference = ApiDifference { after, until, subset: Subset::default() };
    request(samples, DifferenceRequest { difference, options });
    let options = RevertOptions { load: Some(id), is_user_admin: false };
    let revert =
        Revert { after, until, subset: Subset::default(), on_conflict: OnConflict::Refuse };
    request(samples, RevertRequest { revert: ApiRevert { revert, id: None, user: None }, options });

    samples.add("snapshot", CatchUp::Snapshot);
    samples.add("difference", CatchUp::Difference);
    let options = WatchOptions {
        graphs: Some(GraphSet { default: true, named: ["urn:g".to_owned()].into() }),
        only_data: true,
        catch_up: Some(CatchUp::Difference),
        reports_at: Some(until.index),
    };
    request(samples, WatchRequest { place: Place::of(after), options });
}
