//! The sites whose newest version is not the newest one of their database.

use super::notice::Noticed;
use crate::previous_release::STANDBY;
use crate::{CallError, Code, Problem, Version};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The end of a log, and why that may be old.
pub type Tail = Noticed<Version, Behind>;

/// Why another site may have newer data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Behind {
    /// The cluster has a successor. The text says how it knows.
    Fenced(String),
    /// The cluster follows a backup.
    Standby {
        /// The age of the oldest write that the version may lack, if that is known.
        age: Option<Duration>,
        /// Why it does not advance, unless it has reached the goal that it was given.
        stopped: Option<String>,
    },
}

impl Behind {
    /// Fails unless the end of such a log may be read as the latest version.
    ///
    /// # Errors
    /// For a fenced cluster, and for a standby that has stopped.
    pub fn check_latest(&self) -> Result<(), CallError> {
        match self {
            Behind::Fenced(why) => Err(refusal(
                Problem::Fenced,
                format!("this cluster is fenced, because {why}. Use its successor"),
            )),
            Behind::Standby { stopped: Some(why), .. } => Err(refusal(
                Problem::Standby,
                format!("this standby does not advance: {why}. Fix that"),
            )),
            Behind::Standby { stopped: None, .. } => Ok(()),
        }
    }

    /// The same for an update, with the error that its commit would get.
    ///
    /// # Errors
    /// As [`Behind::check_latest`].
    pub fn check_update(&self) -> Result<(), CallError> {
        match self {
            Behind::Fenced(why) => Err(CallError::fenced(format!("{why}. See `beam status`"))),
            Behind::Standby { stopped: Some(_), .. } => {
                let why =
                    format!("{STANDBY}, and can only be read: promote it with --restore-from");
                Err(CallError::never(Code::Unsupported, why).with_problem(Problem::Standby))
            }
            Behind::Standby { stopped: None, .. } => Ok(()),
        }
    }

    /// Fails unless the end of such a log has all writes that are older than `max_age`.
    ///
    /// # Errors
    /// For a fenced cluster, and for a standby that is further behind.
    pub fn check_age(&self, max_age: Duration) -> Result<(), CallError> {
        let what = match self {
            Behind::Fenced(_) => return self.check_latest(),
            Behind::Standby { age: Some(age), .. } if *age <= max_age => return Ok(()),
            Behind::Standby { age: Some(age), .. } => format!("{:.1} s", age.as_secs_f64()),
            Behind::Standby { age: None, .. } => "an unknown time".to_owned(),
        };
        let why = format!("this standby may lack the writes of {what}. Allow a greater age");
        Err(refusal(Problem::Standby, why))
    }
}

fn refusal(problem: Problem, why: String) -> CallError {
    let message = format!("{why}, or read its older data at the version `recent`");
    CallError::never(Code::Unavailable, message).with_problem(problem)
}

/// Returns the age of the oldest write that a standby may lack. Other clusters return none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiAge;

call!(ApiAge -> Option<Duration>);
