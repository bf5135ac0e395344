//! How stories in tests write nodes, ranges and views.

use beam_wire::message::view::{Served, ViewState, ViewStatusReply};
use beam_wire::{Epoch, LogIndex, Name, Range, Space};
use std::error::Error;
use std::str::FromStr;

pub(crate) fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

/// The ranges that `2/4` or `1/4,2/4` names, in these spaces (`subject+object`); all spaces if none is given.
pub(crate) fn serves(partitions: &str, spaces: Option<&str>) -> Result<Vec<Served>, Box<dyn Error>> {
    let is_named = |space: &Space| spaces.is_none_or(|names| names.split('+').any(|name| name == space.as_str()));
    let mut serves = Vec::new();
    for space in Space::ALL.into_iter().filter(is_named) {
        for partition in partitions.split(',') {
            let (i, n) = partition.split_once('/').ok_or("a partition is written as 1/2")?;
            serves.push(Served { space, range: Range::partition(i.parse::<u32>()? - 1, n.parse()?) });
        }
    }
    Ok(serves)
}

/// A view in this state that has applied nothing.
pub(crate) fn status(state: ViewState, serves: Vec<Served>) -> ViewStatusReply {
    let zero = LogIndex(0);
    ViewStatusReply {
        epoch: Some(Epoch(1)),
        serves,
        state,
        oldest: zero,
        applied: zero,
        durable: zero,
        checkpoint: zero,
        committed: zero,
        facts: 0,
        window: 1,
        calls: 0,
    }
}

/// The state of a view in a story: one of [`ViewState`], or `down`. `serving` if nothing is said.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct State(pub(crate) Option<ViewState>);

impl Default for State {
    fn default() -> State {
        State(Some(ViewState::Serving))
    }
}

impl FromStr for State {
    type Err = String;

    fn from_str(text: &str) -> Result<State, String> {
        Ok(State(match text {
            "serving" => Some(ViewState::Serving),
            "bootstrapping" => Some(ViewState::Booting),
            "draining" => Some(ViewState::Draining),
            "damaged" => Some(ViewState::Damaged),
            "down" => None,
            _ => return Err(format!("a view is not {text:?}")),
        }))
    }
}

/// Runs every story in a directory, which is named from `src`. If some end differently than they say, prints these as they end now;
/// with `UPDATE_GOLDENFILES=1`, writes them instead.
pub(crate) fn run_stories<R: goldenscript::Runner>(directory: &str, runner: impl Fn() -> R) {
    let directory = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("src").join(directory);
    let mut stories: Vec<_> = std::fs::read_dir(&directory).unwrap().map(|entry| entry.unwrap().path()).collect();
    stories.sort();
    assert!(!stories.is_empty(), "{} has no stories", directory.display());
    let mut changed = Vec::new();
    for story in stories {
        let expected = std::fs::read_to_string(&story).unwrap();
        let actual = goldenscript::generate(&mut runner(), &expected).unwrap();
        if actual == expected {
            continue;
        }
        if std::env::var("UPDATE_GOLDENFILES").is_ok_and(|update| update == "1") {
            std::fs::write(&story, actual).unwrap();
        } else {
            println!("===== {}\n{actual}=====", story.display());
            changed.push(story);
        }
    }
    assert!(changed.is_empty(), "these stories end differently: {changed:?}");
}
