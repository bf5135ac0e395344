//! Writes rows as a table of text, as Fuseki does for `output=text`. The first rows set the widths
//! of the columns.

use crate::readable::in_quotes;
use beam_wire::Term;
use std::io::{self, Write};

/// The text of the rows that wait until the widths are known.
const WAITING_BYTES_MAX: usize = 64 << 10;

/// One long text must not fill all other lines with spaces.
const WIDTH_MAX: usize = 200;

pub(super) struct Table<W> {
    output: W,
    widths: Vec<usize>,
    /// The variables, and the first rows. It is empty once these are written.
    waiting: Vec<Vec<String>>,
    waiting_bytes: usize,
}

impl<W: Write> Table<W> {
    pub fn start(output: W, names: &[String]) -> Self {
        Table { output, widths: Vec::new(), waiting: vec![names.to_vec()], waiting_bytes: 0 }
    }

    pub fn write(&mut self, row: &[Option<Term>]) -> io::Result<()> {
        let cells = Vec::from_iter(
            row.iter().map(|term| term.as_ref().map_or_else(String::new, in_quotes)),
        );
        if self.waiting.is_empty() {
            return self.line(&cells);
        }
        self.waiting_bytes += 1 + cells.iter().map(|cell| 1 + cell.len()).sum::<usize>();
        self.waiting.push(cells);
        if self.waiting_bytes > WAITING_BYTES_MAX { self.write_waiting() } else { Ok(()) }
    }

    pub fn finish(mut self) -> io::Result<W> {
        self.write_waiting()?;
        self.rule("-").map(|()| self.output)
    }

    fn write_waiting(&mut self) -> io::Result<()> {
        let waiting = std::mem::take(&mut self.waiting);
        let Some((names, rows)) = waiting.split_first() else { return Ok(()) };
        let width = |column: usize| {
            waiting
                .iter()
                .map(|cells| cells[column].chars().count())
                .max()
                .unwrap_or(0)
                .min(WIDTH_MAX)
        };
        self.widths = (0..names.len()).map(width).collect();

        self.rule("-")?;
        self.line(names)?;
        self.rule("=")?;
        rows.iter().try_for_each(|cells| self.line(cells))
    }

    fn line(&mut self, cells: &[String]) -> io::Result<()> {
        cells
            .iter()
            .zip(&self.widths)
            .try_for_each(|(cell, width)| write!(self.output, "| {cell:width$} "))?;
        writeln!(self.output, "|")
    }

    fn rule(&mut self, sign: &str) -> io::Result<()> {
        writeln!(
            self.output,
            "{}",
            sign.repeat(1 + self.widths.iter().map(|width| width + 3).sum::<usize>())
        )
    }
}
