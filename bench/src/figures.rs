//! The output of a benchmark.

use serde::Serialize;
use std::fmt::Write;

/// All figures of one benchmark.
#[derive(Serialize)]
pub struct Figures {
    /// The version of this document.
    pub version: u32,
    /// The benchmark's name.
    pub bench: &'static str,
    /// The measured values, with baselines.
    pub figures: Vec<Figure>,
    /// Whether each figure is also written to standard error when it is added.
    #[serde(skip)]
    is_echoed: bool,
}

/// One figure.
#[derive(Serialize)]
pub struct Figure {
    /// The row, if the benchmark prints a table with one column per figure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub row: Option<String>,
    /// What was measured.
    pub name: String,
    /// The value.
    pub value: f64,
    /// The unit of the figure.
    pub unit: &'static str,
    /// The lower bound or baseline, from the same run.
    pub floor: Option<Other>,
    /// Another system, in the same run.
    pub peer: Option<Other>,
}

/// A floor or a peer.
#[derive(Serialize)]
pub struct Other {
    /// What was measured.
    pub name: &'static str,
    /// The value of the floor or peer, in the unit of the figure.
    pub value: f64,
    /// The figure divided by this.
    pub ratio: f64,
}

impl Figures {
    /// A benchmark without figures.
    pub fn new(bench: &'static str) -> Figures {
        Figures { version: 1, bench, figures: vec![], is_echoed: false }
    }

    /// The same for a benchmark that may take hours: it shows each figure as soon as it is
    /// measured.
    pub fn echoed(bench: &'static str) -> Figures {
        Figures { is_echoed: true, ..Figures::new(bench) }
    }

    /// Adds a figure without a baseline.
    pub fn add(&mut self, name: impl Into<String>, value: f64, unit: &'static str) {
        self.add_compared(name, value, unit, None, None);
    }

    /// Adds a figure with its baseline.
    pub fn add_beside(
        &mut self,
        name: impl Into<String>,
        value: f64,
        unit: &'static str,
        floor: (&'static str, f64),
    ) {
        self.add_compared(name, value, unit, Some(floor), None);
    }

    /// Adds a figure with optional baseline and peer.
    pub fn add_compared(
        &mut self,
        name: impl Into<String>,
        value: f64,
        unit: &'static str,
        floor: Option<(&'static str, f64)>,
        peer: Option<(&'static str, f64)>,
    ) {
        let beside = |(name, other)| Other { name, value: other, ratio: value / other };
        let (floor, peer) = (floor.map(beside), peer.map(beside));
        let figure = Figure { row: None, name: name.into(), value, unit, floor, peer };
        if self.is_echoed {
            eprint!("{}", figure.line());
        }
        self.figures.push(figure);
    }

    /// Adds a figure to the last row, or starts a new one. All rows have the same columns.
    pub fn add_to_row(
        &mut self,
        row: &str,
        name: &'static str,
        value: f64,
        unit: &'static str,
        floor: Option<(&'static str, f64)>,
    ) {
        self.add_compared(name, value, unit, floor, None);
        self.figures.last_mut().expect("it was just added").row = Some(row.to_owned());
    }

    /// Writes the figures to standard output. A child process has none, because its parent prints
    /// them.
    pub fn print(&self, json: bool) -> anyhow::Result<()> {
        if !self.figures.is_empty() {
            println!("{}", if json { serde_json::to_string_pretty(self)? } else { self.table() });
        }
        Ok(())
    }

    /// The figures as text.
    pub fn table(&self) -> String {
        let (rows, others): (Vec<_>, Vec<_>) =
            self.figures.iter().partition(|figure| figure.row.is_some());
        table_of(&rows) + &others.into_iter().map(Figure::line).collect::<String>()
    }
}

impl Figure {
    fn line(&self) -> String {
        let mut line = format!("{:44} {:>14.1} {:10}", self.name, self.value, self.unit);
        for other in self.floor.iter().chain(&self.peer) {
            write!(line, " {:.3} of {} ({:.1})", other.ratio, other.name, other.value)
                .expect("text grows");
        }
        line + "\n"
    }
}

/// A table with a header. The ratio to the baseline follows each figure in parentheses.
fn table_of(figures: &[&Figure]) -> String {
    let rows: Vec<_> = figures.chunk_by(|a, b| a.row == b.row).collect();
    let Some(first) = rows.first() else { return String::new() };
    let names = first.iter().map(|figure| format!("{}, {}", figure.name, figure.unit));
    let mut lines = vec![std::iter::once(String::new()).chain(names).collect::<Vec<_>>()];
    for row in &rows {
        let cells = row.iter().map(|figure| match &figure.floor {
            Some(floor) => format!("{:.1} ({:.2})", figure.value, floor.ratio),
            None => format!("{:.1}", figure.value),
        });
        lines.push(row[0].row.iter().cloned().chain(cells).collect());
    }
    let width =
        |column: usize| lines.iter().map(|line| line[column].len()).max().unwrap_or_default();
    let widths: Vec<usize> = (0..lines[0].len()).map(width).collect();
    let mut text = String::new();
    for line in &lines {
        write!(text, "{:1$}", line[0], widths[0]).expect("text grows");
        for (cell, width) in line.iter().zip(&widths).skip(1) {
            write!(text, "  {cell:>width$}").expect("text grows");
        }
        text.push('\n');
    }
    text
}
