//! Verdicts on single entries. Whole logs are compared with a model in `crate::tests`.

use super::*;
use crate::tests::model;
use crate::tests::model::{Attempt, fact, term};
use beam_cores::Cores;
use beam_remote::testing::stories;
use beam_segments::Threads;
use beam_store::StorageError;
use beam_wire::command::{AccessPath, Command, FORMAT, Genesis, Rejection, Verdict};
use beam_wire::message::log::Entry;
use beam_wire::{Epoch, Fact, LogIndex, TermId, TransactionId};
use bytes::Bytes;
use std::error::Error;

/// Runs each story in `stories/`: entries of a log above `---`, the index and verdict of each
/// below. `UPDATE_GOLDENFILES=1` writes the verdicts into the files.
#[test]
fn stories() {
    stories::run("src/verdicts/stories", 5, Log::default);
}

/// The commands of the stories. An entry with the tag `[try]` is judged as the next one, but not
/// added to the log.
#[derive(goldenscript::Command)]
enum Event {
    /// Entries without data, up to an index: `skip 13`.
    Skip(u64),
    /// The first command of a log: `genesis window=10 format=1`.
    Genesis {
        #[arg(key)]
        window: u64,
        #[arg(key)]
        format: Option<u16>,
    },
    /// A transaction that inserts one fact of a subject: `write 5 born=12 random=99 read_index=13
    /// reads=6 epoch=1`. `born` and `random` are its id. `reads` is another subject that it has
    /// read. Without `read_index`, it has read at `born`.
    Write {
        subject: u64,
        #[arg(key)]
        born: u64,
        #[arg(key)]
        random: Option<u128>,
        #[arg(key)]
        read_index: Option<u64>,
        #[arg(key)]
        reads: Option<u64>,
        #[arg(key)]
        epoch: Option<u64>,
    },
    /// The first entry of an epoch, and the last entry that it keeps: `epoch 7 kept=2`.
    Epoch {
        epoch: u64,
        #[arg(key)]
        kept: u64,
    },
    /// A newer command format is put in force: `upgrade 2`.
    Upgrade(u16),
    /// A valid transaction that is marked as being of another format: `marked 2`.
    Marked(u16),
    /// An entry with these bytes: `body "\x01\x00junk"`.
    Body(String),
}

impl Event {
    fn entry(&self) -> Entry {
        match *self {
            Event::Skip(_) => Entry::Skip,
            Event::Genesis { window, format } => {
                let (cluster, epoch, format) = (model::cluster(), Epoch(1), format.unwrap_or(1));
                model::command(Command::Genesis(Genesis {
                    cluster,
                    epoch,
                    format,
                    slots_log2: 10,
                    window,
                }))
            }
            Event::Write { subject, born, random, read_index, reads, epoch } => {
                let reads = reads
                    .map(|subject| AccessPath::Subject(TermId::of(&term('s', subject))).hash());
                let attempt = write(subject, born, random.unwrap_or(1));
                let read_index = read_index.unwrap_or(born);
                Attempt {
                    read_index,
                    reads: reads.into_iter().collect(),
                    epoch: epoch.unwrap_or(1),
                    ..attempt
                }
                .entry()
            }
            Event::Epoch { epoch, kept } => model::begin(epoch, kept),
            Event::Upgrade(format) => model::command(Command::Upgrade(format)),
            Event::Marked(format) => {
                let Entry::Data { body, .. } = write(7, 1, 7).entry() else {
                    unreachable!("transactions have data")
                };
                let mut body = body.to_vec();
                body[..2].copy_from_slice(&format.to_le_bytes());
                model::entry(body)
            }
            Event::Body(ref bytes) => model::entry(bytes.clone()),
        }
    }
}

#[derive(Default)]
struct Log {
    entries: Vec<Entry>,
}

impl goldenscript::Runner for Log {
    type Command = Event;

    fn run(
        &mut self,
        event: &Event,
        context: &goldenscript::Context,
    ) -> Result<String, Box<dyn Error>> {
        if let Event::Skip(until) = event {
            self.entries.resize(*until as usize, Entry::Skip);
            return Ok(String::new());
        }
        let mut state = VerdictState::new();
        for entry in &self.entries {
            state.judge(state.judged().next(), entry, &NoParts)?;
        }
        let (index, entry) = (state.judged().next(), event.entry());
        let verdict = verdict(&mut state, &entry)?.expect("the entry has data");
        if !context.tags.contains("try") {
            self.entries.push(entry);
        }
        Ok(match verdict {
            Verdict::Committed => format!("{index} committed"),
            Verdict::Conflict { with } => format!("{index} conflicts with {with}"),
            Verdict::Duplicate { of } => format!("{index} is a duplicate of {of}"),
            Verdict::Expired => format!("{index} expired"),
            Verdict::Rejected(why) => format!("{index} rejected: {why:?}"),
        })
    }
}

/// Stories have no large transactions: the model has.
struct NoParts;

impl StoredParts for NoParts {
    fn part(&self, _: LogIndex) -> Result<Option<Bytes>, StorageError> {
        Ok(None)
    }
}

/// Judges the next entry; none if it has no data.
fn verdict(state: &mut VerdictState, entry: &Entry) -> Result<Option<Verdict>, UnknownFormat> {
    match state.judge(state.judged().next(), entry, &NoParts) {
        Ok(Judged::NoData) => Ok(None),
        Ok(Judged::Refused(verdict)) => Ok(Some(verdict)),
        Ok(_) => Ok(Some(Verdict::Committed)),
        Err(JudgeError::UnknownFormat(error)) => Err(error),
        Err(error) => panic!("{error}"),
    }
}

/// Inserts one fact of the subject with that number.
fn write(subject: u64, born: u64, random: u128) -> Attempt {
    Attempt {
        id: TransactionId { born: LogIndex(born), random },
        read_index: born,
        reads: Vec::new(),
        epoch: 1,
        deletes: Vec::new(),
        inserts: vec![([term('s', subject), term('p', 0), term('o', 0)], None)],
    }
}

/// This includes writes that change nothing: their clients have seen the fact, and may rely on it.
#[test]
fn a_write_conflicts_with_reads_of_every_access_path_of_its_facts() {
    let quad = ([term('s', 1), term('p', 1), term('o', 1)], Some(term('g', 1)));
    let Fact { subject: s, predicate: p, object: o, graph: g } = fact(&quad);
    let paths = [
        AccessPath::SubjectPredicateObject(s, p, o),
        AccessPath::SubjectPredicate(s, p),
        AccessPath::PredicateObject(p, o),
        AccessPath::Subject(s),
        AccessPath::Predicate(p),
        AccessPath::Object(o),
        AccessPath::Graph(g),
        AccessPath::Everything,
    ];
    for path in paths {
        for deleted in [true, false] {
            let mut state = VerdictState::new();
            let mut next = |entry: &Entry| verdict(&mut state, entry).unwrap();
            let mut writer = Attempt { inserts: Vec::new(), ..write(1, 1, 1) };
            if deleted { &mut writer.deletes } else { &mut writer.inserts }.push(quad.clone());
            let reader = |random, read_index| Attempt {
                read_index,
                reads: vec![path.hash()],
                ..write(2, 1, random)
            };
            assert_eq!(next(&model::genesis(10)), Some(Verdict::Committed));
            assert_eq!(next(&writer.entry()), Some(Verdict::Committed));
            assert_eq!(
                next(&reader(2, 1).entry()),
                Some(Verdict::Conflict { with: LogIndex(2) }),
                "{path:?}"
            );
            assert_eq!(next(&reader(3, 2).entry()), Some(Verdict::Committed), "{path:?}");
        }
    }
}

/// The history has few slots, so threads often write the same one.
// Finds Bug::DividedWritesUnhashed.
#[test]
fn the_write_history_is_the_same_with_any_number_of_threads() {
    let large_write = |number: u64| {
        let quad = |i: u64| ([term('s', number * i % 97), term('p', i % 5), term('o', i)], None);
        let (deletes, inserts) =
            ((0..number).map(quad).collect(), (number..200 - 4 * number).map(quad).collect());
        Attempt { deletes, inserts, ..write(0, number, number.into()) }.entry()
    };
    let states_with = |threads: Threads| {
        let mut state = VerdictState::new();
        state.set_threads(threads);
        let mut states = Vec::new();
        for entry in [model::genesis(100)].into_iter().chain((1..30).map(large_write)) {
            assert_eq!(verdict(&mut state, &entry), Ok(Some(Verdict::Committed)));
            states.push((state.hash(), state.take_dirty(), state.history().chunk(0)));
        }
        states
    };

    let serial = states_with(Threads::default());
    for cores in [1, 2, 16] {
        let divided = states_with(Threads { cores: Cores::new(cores), task_rows: 16 });
        assert!(divided == serial, "the states differ with {cores} threads");
    }
}

#[test]
fn ids_outside_the_window_are_dropped() {
    let mut state = VerdictState::new();
    for entry in [model::genesis(10), write(1, 1, 1).entry()] {
        assert_eq!(verdict(&mut state, &entry), Ok(Some(Verdict::Committed)));
    }
    let ids = |state: &VerdictState| state.committed_after(LogIndex(0)).count();
    while state.judged() < LogIndex(12) {
        assert_eq!((ids(&state), verdict(&mut state, &Entry::Skip)), (1, Ok(None)));
    }
    assert_eq!((ids(&state), verdict(&mut state, &Entry::Skip)), (1, Ok(None)));
    assert_eq!(ids(&state), 0);
}

/// The stories cannot name the newest format, which rises with the program.
#[test]
fn a_newer_format_stops_the_view() {
    let genesis = |format| {
        let (cluster, epoch) = (model::cluster(), Epoch(1));
        model::command(Command::Genesis(Genesis {
            cluster,
            epoch,
            format,
            slots_log2: 10,
            window: 10,
        }))
    };
    let unknown =
        |index| UnknownFormat { index: LogIndex(index), format: FORMAT + 1, reads: FORMAT };
    let mut state = VerdictState::new();
    assert_eq!(verdict(&mut state, &genesis(FORMAT)), Ok(Some(Verdict::Committed)));
    assert_eq!(verdict(&mut state, &model::command(Command::Upgrade(FORMAT + 1))), Err(unknown(2)));
    // One that skips formats is invalid, so that it cannot stop all views for good.
    for format in [FORMAT + 2, u16::MAX] {
        let mut state = VerdictState::new();
        verdict(&mut state, &genesis(FORMAT)).unwrap();
        let rejected = Ok(Some(Verdict::Rejected(Rejection::FormatNotInForce)));
        assert_eq!(verdict(&mut state, &model::command(Command::Upgrade(format))), rejected);
    }
    assert_eq!(verdict(&mut VerdictState::new(), &genesis(FORMAT + 1)), Err(unknown(1)));
    assert!(unknown(2).to_string().contains("install a newer beam"));
}
