//! Which log node is next: decided here, without I/O and without a clock.
//!
//! A question goes to one log node. When that refuses, the next is asked; when it is slower than
//! the hedge delay, all others are asked as well, since the same cut may hide the next one, too.
//! The first answer counts ([`Round`]). A stream is open to one log node at a time ([`Tried`]).

use beam_wire::ids::Name;
use beam_wire::quic::directory::NodeAddress;
use std::collections::BTreeSet;
use std::time::Duration;

/// One question to all log nodes in turn. They are numbered in the order in which they are asked.
/// Times are durations since the beginning of the round.
#[derive(Debug)]
pub struct Round {
    nodes: usize,
    /// The number of healthy nodes, which come first. The round waits for them. The ejected ones
    /// after them are asked only when these are slow.
    healthy: usize,
    hedge_delay: Duration,
    asked: usize,
    next_at: Duration,
    unanswered: BTreeSet<usize>,
}

/// What to do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Ask this node.
    Ask(usize),
    /// Wait for an answer, at most until then.
    WaitUntil(Duration),
    /// Wait for an answer.
    Wait,
    /// All nodes that the round waits for have refused.
    Ended,
}

impl Round {
    /// No node is asked yet. If all nodes are ejected, the round waits for all of them.
    pub fn new(nodes: usize, healthy: usize, hedge_delay: Duration) -> Self {
        let healthy = if healthy == 0 { nodes } else { healthy };
        Self {
            nodes,
            healthy,
            hedge_delay,
            asked: 0,
            next_at: Duration::ZERO,
            unanswered: BTreeSet::new(),
        }
    }

    /// What to do at `now`.
    pub fn next(&mut self, now: Duration) -> Next {
        if self.asked >= self.healthy && self.unanswered.range(..self.healthy).next().is_none() {
            return Next::Ended;
        }
        if self.asked == self.nodes {
            return Next::Wait;
        }
        if now < self.next_at {
            return Next::WaitUntil(self.next_at);
        }
        let next = self.asked;
        self.asked += 1;
        self.unanswered.insert(next);
        let is_hedge = self.unanswered.len() > 1;
        self.next_at = if is_hedge { now } else { now + self.hedge_delay };
        Next::Ask(next)
    }

    /// This node has refused, or no connection could be made.
    pub fn refused(&mut self, node: usize, now: Duration) {
        self.unanswered.remove(&node);
        self.next_at = now;
    }

    /// The nodes that were asked before this one, which has answered, and have not answered yet.
    pub fn slower_than(&self, answered: usize) -> impl Iterator<Item = usize> {
        self.unanswered.range(..answered).copied()
    }
}

/// The log nodes that a stream has left since it last made progress.
#[derive(Debug, Default)]
pub struct Tried(BTreeSet<Name>);

impl Tried {
    /// The next node to try; none when all have been tried. They may be tried again after a pause.
    pub fn next(&mut self, nodes: Vec<NodeAddress>) -> Option<NodeAddress> {
        let next = nodes.into_iter().find(|node| !self.0.contains(&node.node));
        if next.is_none() {
            self.0.clear();
        }
        next
    }

    /// The stream to this node has failed, after it had made progress or before.
    pub fn failed(&mut self, node: &Name, made_progress: bool) {
        if made_progress {
            self.0.clear();
        }
        self.0.insert(node.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::stories;
    use goldenscript::{Command, Context, Runner};
    use std::error::Error;

    #[test]
    fn stories() {
        stories::run("src/log/round/stories", 2, || Stage(None));
    }

    /// Times are milliseconds, and the hedge delay is 100 ms.
    struct Stage(Option<Round>);

    impl Runner for Stage {
        type Command = Command;

        fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
            let ms = Duration::from_millis;
            let mut args = command.consume_args();
            // round nodes=N healthy=N
            if command.name == "round" {
                let mut number = |key| {
                    args.take_key(key)
                        .ok_or("nodes and healthy are needed")?
                        .parse::<usize>()
                        .map_err(Box::<dyn Error>::from)
                };
                self.0 = Some(Round::new(number("nodes")?, number("healthy")?, ms(100)));
                return Ok(String::new());
            }
            let round = self.0.as_mut().ok_or("no round has begun")?;
            let number = args.next_pos().ok_or("which node, or when?")?.parse::<u64>()?;
            let now = match command.name.as_str() {
                // at MS
                "at" => ms(number),
                // refuses NODE at=MS
                "refuses" => {
                    let now = ms(args.take_key("at").ok_or("when?")?.parse()?);
                    round.refused(number as usize, now);
                    now
                }
                // answers NODE
                "answers" => {
                    let slower: Vec<String> =
                        round.slower_than(number as usize).map(|node| node.to_string()).collect();
                    return Ok(format!(
                        "slower: {}",
                        if slower.is_empty() { "none".into() } else { slower.join(", ") }
                    ));
                }
                other => return Err(format!("unknown command {other}").into()),
            };
            let mut done = Vec::new();
            loop {
                match round.next(now) {
                    Next::Ask(node) => done.push(format!("ask {node}")),
                    Next::WaitUntil(at) => {
                        break done.push(format!("wait until {}", at.as_millis()));
                    }
                    Next::Wait => break done.push("wait".into()),
                    Next::Ended => break done.push("ended".into()),
                }
            }
            Ok(format!("{}: {}", now.as_millis(), done.join(", ")))
        }
    }

    #[test]
    fn a_stream_tries_all_nodes_and_starts_again_with_the_nearest_after_progress() {
        let address = |node: &str| NodeAddress {
            node: Name::new(node).unwrap(),
            datacenter: Name::new("va").unwrap(),
            role: beam_wire::Role::Log,
            priority: 0,
            weight: 0,
            addresses: vec![],
        };
        let next = |tried: &mut Tried| {
            let next = tried.next(["home", "near", "far"].map(address).into());
            next.map_or("none".to_owned(), |node| node.node.to_string())
        };
        let mut tried = Tried::default();
        for (expected, made_progress) in [
            ("home", false),
            ("near", false),
            ("far", true),
            ("home", false),
            ("near", false),
            ("none", false),
        ] {
            assert_eq!(next(&mut tried), expected);
            assert_eq!(
                next(&mut tried),
                if expected == "none" { "home" } else { expected },
                "asking changes nothing"
            );
            if expected != "none" {
                tried.failed(&Name::new(expected).unwrap(), made_progress);
            }
        }
    }
}
