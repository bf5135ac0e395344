//! How stories in tests write nodes, ranges and views.

use beam_wire::message::view::{Served, ViewState, ViewStatusReply};
use beam_wire::{Name, Range, Space};
use std::error::Error;
use std::str::FromStr;

pub(crate) fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

/// The ranges that `2/4` or `1/4,2/4` names, in these spaces (`subject+object`); all spaces if none
/// is given.
pub(crate) fn serves(
    partitions: &str,
    spaces: Option<&str>,
) -> Result<Vec<Served>, Box<dyn Error>> {
    let is_named = |space: &Space| {
        spaces.is_none_or(|names| names.split('+').any(|name| name == space.as_str()))
    };
    let mut serves = Vec::new();
    for space in Space::ALL.into_iter().filter(is_named) {
        for partition in partitions.split(',') {
            let (i, n) = partition.split_once('/').ok_or("a partition is written as 1/2")?;
            serves
                .push(Served { space, range: Range::partition(i.parse::<u32>()? - 1, n.parse()?) });
        }
    }
    Ok(serves)
}

/// A view in this state that has applied nothing.
pub(crate) fn status(state: ViewState, serves: Vec<Served>) -> ViewStatusReply {
    ViewStatusReply { state, window: 1, ..beam_remote::testing::status(serves, 0) }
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
