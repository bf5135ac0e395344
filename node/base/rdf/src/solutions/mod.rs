//! Reads the results of SELECT that other servers send, which may be anything.
//!
//! The document must be complete, but its [terms](term) need not be valid, because a user cannot
//! repair the data of another server. `sparesults` refuses such terms and buffers without a bound,
//! so the two formats are read here from the events of their tokenizers. Each binding names its
//! variable, so the head is skipped wherever it stands.

mod json;
mod term;
#[cfg(test)]
mod tests;
mod xml;

use beam_wire::term::DEPTH_MAX;
use oxiri::Iri;
use oxrdf::{Term, Variable};
use std::collections::HashMap;
use std::ops::ControlFlow;

/// The nesting of a part that is skipped, for which the tokenizers keep a stack. A triple term
/// takes two levels.
const SKIPPED_LEVELS_MAX: usize = 2 * DEPTH_MAX + 2;

/// A cell for each variable that was asked for.
pub type Row = Vec<Option<Term>>;

/// The response of an endpoint.
pub struct Document<'a> {
    /// JSON or XML. The first character shows which, since endpoints name many types.
    pub body: &'a [u8],
    /// The type that the endpoint has named.
    pub media_type: &'a str,
    /// The base of relative IRIs.
    pub base: &'a str,
    /// A number that sets its blank nodes apart from all others.
    pub number: u64,
}

/// Why a result was not read.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum SolutionsError {
    /// The body is no result of SELECT, is cut off, or is nested too deeply.
    #[error("the answer is no result of SELECT in JSON or XML: {0:.300}")]
    Invalid(String),
    /// The meter has ended the reading.
    #[error("the answer was not read to its end")]
    Stopped,
}

type Result<T> = std::result::Result<T, SolutionsError>;

/// Reads the rows of a result. `meter` gets the bytes of each row and term before they are
/// allocated, and is called at least once for each token, so that it can stop the work.
///
/// # Errors
/// See [`SolutionsError`].
pub fn read(
    document: &Document<'_>,
    variables: &[Variable],
    meter: &mut dyn FnMut(usize) -> ControlFlow<()>,
) -> Result<Vec<Row>> {
    let Document { body, media_type, base, number } = *document;
    let mut builder = RowBuilder {
        columns: variables.iter().map(Variable::as_str).zip(0..).collect(),
        base: Iri::parse_unchecked(base),
        number,
        labels: HashMap::new(),
        rows: Vec::new(),
        meter,
    };

    let text = body.strip_prefix("\u{FEFF}".as_bytes()).unwrap_or(body).trim_ascii_start();
    match text.first() {
        Some(b'{') => json::read(text, &mut builder)?,
        Some(b'<') if media_type != "text/html" => xml::read(text, &mut builder)?,
        _ => {
            return Err(invalid(format!(
                "its type is {media_type:?}. Check the URL of the endpoint"
            )));
        }
    }
    Ok(builder.rows)
}

/// Collects what the reader of either format finds.
struct RowBuilder<'a> {
    columns: HashMap<&'a str, usize>,
    base: Iri<&'a str>,
    number: u64,
    /// The blank nodes so far. A label holds only within its response.
    labels: HashMap<String, usize>,
    rows: Vec<Row>,
    meter: &'a mut dyn FnMut(usize) -> ControlFlow<()>,
}

impl RowBuilder<'_> {
    fn take(&mut self, bytes: usize) -> Result<()> {
        (self.meter)(bytes).continue_value().ok_or(SolutionsError::Stopped)
    }

    fn empty_row(&mut self) -> Result<Row> {
        // The list of rows grows by doubling.
        self.take(2 * size_of::<Row>() + self.columns.len() * size_of::<Option<Term>>())?;
        Ok(vec![None; self.columns.len()])
    }
}

fn invalid(why: impl ToString) -> SolutionsError {
    SolutionsError::Invalid(why.to_string().replace(char::is_control, " "))
}

fn check_depth(depth: usize, max: usize) -> Result<()> {
    if depth > max { Err(invalid("it is nested too deeply")) } else { Ok(()) }
}
