//! Samples of the calls about indexes.

use super::Samples;
use super::values::version;
use beam_wire::message::contain::QueryText;
use beam_wire::message::indexes::*;
use beam_wire::message::search::*;
use beam_wire::message::spatial::*;
use beam_wire::settings::{Analyzer, IndexDefinition, TextIndex};
use beam_wire::{Fact, Name, Range, TermId};

pub fn add(samples: &mut Samples, query: QueryText) {
    let [subject, predicate, object, graph] = [1, 2, 3, 4].map(|byte| TermId([byte; 17]));
    let indexes = Analyzer::ALL.map(|analyzer| TextIndex { predicate, analyzer });
    let statistics = TextStatistics { facts: 7, tokens: 300, with_word: vec![2] };
    let search = Search {
        index: indexes[1],
        graphs: vec![graph],
        query: TextQuery::Lucene("cat*".into()),
        language: Some("en".into()),
        is_merged: true,
        limit: 300,
        statistics: Some(statistics.clone()),
    };
    samples.add("one", ViewSearch { at: version(), range: Range::ALL, search, query });
    samples.add(
        "substrings",
        TextQuery::Substrings { substrings: vec!["cat".into()], reads_iris: true },
    );
    samples.add(
        "hits",
        SearchReply::Hits(vec![Hit {
            score: 1.5f32.to_bits(),
            fact: Fact { subject, predicate, object, graph },
        }]),
    );
    samples.add("statistics", SearchReply::Statistics(statistics));
    samples.add("unready", SearchReply::Unready);
    let progress = IndexProgress { index: indexes[0], rows: 300, missing_rows: 7, bytes: 2 };
    samples.add("one", progress);
    let nodes =
        [Ok(vec![progress]), Err("down".into())].map(|outcome| (Name::new("a").unwrap(), outcome));
    samples.add("one", Indexes { at: version(), nodes: nodes.into() });

    let indexes = [IndexDefinition::Text(indexes[1]), IndexDefinition::Spatial(predicate)];
    samples.add("one", ViewAllIndexes { at: version(), indexes: indexes.into() });
    let progress = BuildProgress { index: indexes[1], rows: 300, missing_rows: 7, bytes: 2 };
    samples.add("one", progress);
    samples.add("one", ApiAllIndexes);
    let nodes =
        [Ok(vec![progress]), Err("down".into())].map(|outcome| (Name::new("a").unwrap(), outcome));
    samples.add("one", AllIndexes { at: version(), nodes: nodes.into() });

    let window = Window {
        system: 300,
        boxes: vec![[-1.5, 2.0, 3.0, 4.0].map(f32::to_bits)],
        has_boxless: true,
    };
    let search = WindowSearch {
        predicate,
        windows: vec![window.clone()],
        wanted: WindowResult::Objects { limit: 300 },
    };
    samples.add("one", window);
    samples.add("one", search.clone());
    samples.add("one", ViewSearchWindows { at: version(), range: Range::ALL, search });
    samples.add("count", WindowResult::Count);
    samples.add("objects", WindowReply::Objects(vec![(2, vec![object])]));
    samples.add("counts", WindowReply::Counts(vec![7, 300]));
    samples.add("too-many", WindowReply::TooMany);
    samples.add("unready", WindowReply::Unready);
}
