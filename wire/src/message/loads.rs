//! The history with one row for each load. [`crate::load`] says how the transactions of a load are
//! known.

use super::history::{ApiHistory, History, TransactionRecord};
use super::request::HistoryOptions;
use crate::{Epoch, LogIndex, Version};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// The name of a load, such as `load-4711-9f3a61c2`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LoadId {
    /// An entry before all transactions of the load.
    pub born: LogIndex,
    /// Distinguishes loads that begin at the same entry.
    pub random: u32,
}

impl fmt::Display for LoadId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "load-{}-{:08x}", self.born.0, self.random)
    }
}

impl FromStr for LoadId {
    type Err = String;

    fn from_str(text: &str) -> Result<LoadId, String> {
        let parse = || {
            let (born, random) = text.strip_prefix("load-")?.split_once('-')?;
            Some(LoadId {
                born: LogIndex(born.parse().ok()?),
                random: u32::from_str_radix(random, 16).ok()?,
            })
        };
        let id = parse().filter(|id| id.to_string() == text);
        id.ok_or_else(|| {
            "expected a load as `beam history` lists it, such as load-4711-9f3a61c2".into()
        })
    }
}

/// Lists the transactions that have changed some facts. A load is one row, which is listed at its
/// last transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiHistoryRows {
    /// The versions and the facts. The limit counts rows.
    pub history: ApiHistory,
    /// The loads that get no row, because an earlier page has listed them.
    pub listed: Vec<LoadId>,
    /// The options of the request.
    #[serde(skip)]
    pub options: HistoryOptions,
}

/// A page of the history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryRows {
    /// Newest first.
    pub rows: Vec<HistoryRow>,
    /// The next page, if there are older rows.
    pub next: Option<HistoryPage>,
}

impl From<History> for HistoryRows {
    fn from(History { transactions, more_until }: History) -> HistoryRows {
        HistoryRows {
            rows: transactions
                .into_iter()
                .map(|record| HistoryRow { record, load: None })
                .collect(),
            next: more_until.map(|until| HistoryPage { until, listed: Vec::new() }),
        }
    }
}

impl From<HistoryRows> for History {
    fn from(HistoryRows { rows, next }: HistoryRows) -> History {
        History {
            transactions: rows.into_iter().map(|row| row.record).collect(),
            more_until: next.map(|page| page.until),
        }
    }
}

/// A transaction, or all transactions of a load.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryRow {
    /// For a load, it has the version, time and writer of its newest transaction, and the counts of
    /// all.
    pub record: TransactionRecord,
    /// The load; none for a transaction that belongs to no load.
    pub load: Option<LoadRecord>,
}

/// What the history knows of a load.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadRecord {
    /// The name of the load.
    pub id: LoadId,
    /// The version of its first transaction.
    pub first: Version,
    /// The number of its transactions.
    pub transactions: u64,
    /// The names of its first files.
    pub files: Vec<String>,
    /// The number of all its files.
    pub file_count: u64,
    /// False if the load is too large to count quickly. Then its inserted facts include those that
    /// existed already.
    pub is_exact: bool,
}

/// Where a list of rows goes on. Its text is the version and the loads, with `_` between them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryPage {
    /// The newest version of the page.
    pub until: Version,
    /// The loads that are listed already, and may have transactions up to that version.
    pub listed: Vec<LoadId>,
}

impl fmt::Display for HistoryPage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.until)?;
        self.listed.iter().try_for_each(|load| write!(f, "_{load}"))
    }
}

impl FromStr for HistoryPage {
    type Err = String;

    fn from_str(text: &str) -> Result<HistoryPage, String> {
        let parse = || {
            let mut parts = text.split('_');
            let (epoch, index) = parts.next()?.split_once('.')?;
            let until =
                Version { epoch: Epoch(epoch.parse().ok()?), index: LogIndex(index.parse().ok()?) };
            Some(HistoryPage {
                until,
                listed: parts.map(|part| part.parse().ok()).collect::<Option<_>>()?,
            })
        };
        parse().ok_or_else(|| {
            "expected the text with which the previous page of the history has ended".into()
        })
    }
}

/// Finds the transactions of a load. Fails with `TooOld` if it began before the history, and with
/// `Invalid` if it has none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiFindLoad {
    /// The load.
    pub id: LoadId,
}

/// The versions between which a load has committed. Other transactions may lie between them, too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadSpan {
    /// The version before its first transaction.
    pub after: Version,
    /// The version of the load's last transaction so far.
    pub until: Version,
}

call!(ApiFindLoad -> LoadSpan);
