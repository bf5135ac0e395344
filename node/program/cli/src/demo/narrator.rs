//! What the demo prints while it runs. A slow step says that it still runs, so that the demo never
//! seems to hang.

use beam_wire::env::{Env, Task};
use std::fmt::Display;
use std::io::{self, IsTerminal};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::Instant;

/// The longest time without a line. It is longer than the interval at which the traffic is
/// reported.
const SILENCE_MAX: Duration = Duration::from_secs(3);

/// The columns before the text of a line, which hold its time.
pub const MARGIN: usize = 10;

/// Prints the tour.
pub struct Narrator {
    page: Arc<Page>,
    _reminder: Task,
}

struct Page {
    env: Env,
    began: Instant,
    to_stderr: bool,
    state: Mutex<State>,
}

struct State {
    last_line: Instant,
    /// What the demo waits for, such as "loading".
    activity: String,
}

impl Narrator {
    /// Starts the clock of the tour.
    pub fn start(env: &Env, to_stderr: bool) -> Narrator {
        let began = env.now();
        let state = Mutex::new(State { last_line: began, activity: "starting".into() });
        let page = Arc::new(Page { env: env.clone(), began, to_stderr, state });
        // A task of its own goes on while a step blocks its thread.
        let reminder = env.tasks().serve("demo.remind", page.clone().remind());
        Narrator { page, _reminder: reminder }
    }

    /// The time since the tour began.
    pub fn elapsed(&self) -> Duration {
        self.page.elapsed()
    }

    /// Prints a text as it is.
    pub fn print(&self, text: impl Display) {
        self.page.print(text);
    }

    /// Begins a part of the tour.
    pub fn heading(&self, text: impl Display) {
        let is_terminal = if self.page.to_stderr {
            io::stderr().is_terminal()
        } else {
            io::stdout().is_terminal()
        };
        let is_plain = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty())
            || std::env::var_os("TERM").is_none_or(|name| name == "dumb");
        match is_terminal && !is_plain {
            true => self.print(format_args!("\n\x1b[1m{text}\x1b[0m")),
            false => self.print(format_args!("\n{text}")),
        }
    }

    /// Prints an event with its time. Further lines of the text stand below the first.
    pub fn say(&self, text: impl Display) {
        self.page.say(text);
    }

    /// Names what the demo does from now on. It is printed only if that takes long.
    pub fn doing(&self, activity: impl Into<String>) {
        self.page.state().activity = activity.into();
    }
}

impl Page {
    async fn remind(self: Arc<Self>) {
        loop {
            let due = self.state().last_line + SILENCE_MAX;
            if self.env.now() < due {
                self.env.sleep_until(due).await;
            } else {
                let activity = self.state().activity.clone();
                self.say(format_args!("Still {activity} …"));
            }
        }
    }

    fn say(&self, text: impl Display) {
        let time = format!("{:.1} s  ", self.elapsed().as_secs_f64());
        let text = text.to_string().replace('\n', &format!("\n{:MARGIN$}", ""));
        self.print(format_args!("{time:>MARGIN$}{text}"));
    }

    fn print(&self, text: impl Display) {
        self.state().last_line = self.env.now();
        if self.to_stderr { eprintln!("{text}") } else { println!("{text}") }
    }

    fn elapsed(&self) -> Duration {
        self.env.now() - self.began
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nothing panics while it holds the state")
    }
}
