//! The text of one request to an endpoint, and which of its rows belongs to which key.
//!
//! Keys go as `SELECT * { VALUES … { group } }`. That is a join there, so a BIND or a LIMIT in the
//! group keeps its meaning. Two kinds of keys need a [`Layout`] of their own:
//!
//! - A store may return a typed literal in another spelling, such as `1` for `true`. So VALUES
//!   numbers such keys.
//! - Virtuoso 7.2 matches no literal with a language tag in a VALUES of several rows and columns.
//!   So those literals go into a FILTER, and the rows that combine parts of different keys are
//!   dropped here.

use crate::{QueryError, Result};
use beam_rdf::solutions::Row;
use beam_sparql::algebra;
use foldhash::HashSet;
use oxrdf::vocab::xsd;
use oxrdf::{Term, Variable};
use std::hash::Hash;

/// A term for each variable that is sent.
pub type Key = Vec<Term>;

/// How a key is written. All keys of a request have the same layout.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Layout {
    /// The positions in the key that go into VALUES, and those that go into filters.
    listed: Vec<usize>,
    filtered: Vec<usize>,
    is_numbered: bool,
}

impl Layout {
    pub fn of(key: &[Term]) -> Layout {
        let has_tag =
            |i: &usize| matches!(&key[*i], Term::Literal(literal) if literal.language().is_some());
        let (mut filtered, mut listed): (Vec<_>, Vec<_>) = (0..key.len()).partition(has_tag);
        if listed.is_empty() {
            listed.extend(filtered.pop());
        }
        Layout { listed, filtered, is_numbered: key.iter().any(has_other_spellings) }
    }
}

fn has_other_spellings(term: &Term) -> bool {
    match term {
        Term::Literal(literal) => literal.language().is_none() && literal.datatype() != xsd::STRING,
        Term::Triple(triple) => has_other_spellings(&triple.object),
        Term::NamedNode(_) | Term::BlankNode(_) => false,
    }
}

pub struct Request<'a> {
    clause: &'a algebra::Service,
    /// For each term of a key, its position among the variables of the clause.
    columns: &'a [usize],
    keys: &'a [Key],
    layout: Layout,
    /// The distinct rows of VALUES.
    values: Vec<Vec<&'a Term>>,
    /// The variable that numbers those rows.
    number: Option<Variable>,
    limit: Option<usize>,
}

impl<'a> Request<'a> {
    /// A clause that is asked without bindings has one key without terms. `limit` rows are enough.
    pub fn new(
        clause: &'a algebra::Service,
        columns: &'a [usize],
        keys: &'a [Key],
        limit: Option<usize>,
    ) -> Self {
        let mut layout = keys.first().map(|key| Layout::of(key)).unwrap_or_default();
        if keys.len() == 1 {
            layout.listed.append(&mut layout.filtered);
        }
        let values =
            distinct(keys.iter().map(|key| Vec::from_iter(layout.listed.iter().map(|i| &key[*i]))));
        let number = layout.is_numbered.then(|| unused_variable(&clause.group));
        let limit =
            if keys.is_empty() { Some(0) } else { limit.filter(|_| layout.filtered.is_empty()) };
        Request { clause, columns, keys, layout, values, number, limit }
    }

    pub fn text(&self) -> String {
        let algebra::Service { prologue, group, .. } = self.clause;
        let limit = self.limit.map(|rows| format!(" LIMIT {rows}")).unwrap_or_default();
        if self.layout.listed.is_empty() {
            return format!("{prologue}SELECT * WHERE {group}{limit}");
        }

        let variable = |position: &usize| &self.clause.variables[self.columns[*position]].0;
        let names = joined(self.layout.listed.iter().map(variable).chain(&self.number), " ");
        let rows =
            String::from_iter(self.values.iter().enumerate().map(
                |(number, terms)| match self.number {
                    Some(_) => format!("({} {number})\n", joined(terms, " ")),
                    None => format!("({})\n", joined(terms, " ")),
                },
            ));
        let filters = String::from_iter(self.layout.filtered.iter().map(|position| {
            let terms = distinct(self.keys.iter().map(|key| &key[*position]));
            format!(" FILTER({} IN ({}))", variable(position), joined(terms, ", "))
        }));
        format!(
            "{prologue}SELECT * WHERE {{ VALUES ({names}) {{\n{rows}}} {group}{filters} }}{limit}"
        )
    }

    /// The variables of the clause, and then that of the number.
    pub fn variables(&self) -> Vec<Variable> {
        self.clause
            .variables
            .iter()
            .map(|(variable, _)| variable)
            .chain(&self.number)
            .cloned()
            .collect()
    }

    /// The most rows of a complete result, if a LIMIT bounds them.
    pub fn rows_max(&self) -> Option<usize> {
        self.limit.into_iter().chain(self.clause.limit).min()
    }

    pub fn key_set(&self) -> HashSet<Vec<&'a Term>> {
        self.keys.iter().map(Vec::from_iter).collect()
    }

    /// The key of a returned row, in the spelling in which it was sent.
    pub fn key_of<'r>(&'r self, row: &'r Row) -> Result<Vec<&'r Term>> {
        let mut key = Vec::from_iter(self.columns.iter().map(|column| row[*column].as_ref()));
        if let Some(Some(Term::Literal(number))) = row.get(self.clause.variables.len()) {
            let sent =
                number.value().parse().ok().and_then(|number: usize| self.values.get(number));
            let unknown = || {
                QueryError::Invalid(
                    "the endpoint has returned a row of VALUES that it was not sent".into(),
                )
            };
            for (position, term) in self.layout.listed.iter().zip(sent.ok_or_else(unknown)?) {
                key[*position] = Some(term);
            }
        }
        let unbound = || {
            QueryError::Invalid(
                "the endpoint has left out a variable that every row must bind".into(),
            )
        };
        key.into_iter().collect::<Option<_>>().ok_or_else(unbound)
    }
}

/// A group cannot contain its own hash.
fn unused_variable(group: &str) -> Variable {
    Variable::new_unchecked(format!("key_{}", &blake3::hash(group.as_bytes()).to_hex()[..16]))
}

fn distinct<T: Clone + Eq + Hash>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut seen = HashSet::default();
    items.filter(|item| seen.insert(item.clone())).collect()
}

fn joined(items: impl IntoIterator<Item = impl ToString>, separator: &str) -> String {
    Vec::from_iter(items.into_iter().map(|item| item.to_string())).join(separator)
}
