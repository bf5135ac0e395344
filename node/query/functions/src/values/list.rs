//! The constants of IN, arranged so that a look-up takes the same time however many there are.

use super::cell::{Cell, term_bytes};
use super::compare::{equal, is_unknown};
use super::number::Number;
use super::time::Moment;
use super::value::Value;
use crate::budget::{Budget, Error, OrTypeError};
use foldhash::{HashMap, HashSet};
use oxrdf::{NamedNode, NamedOrBlankNode, Term, TermRef};
use std::collections::BTreeMap;

/// What the tables hold for a constant besides its text, with the room that they leave for growth.
const CONSTANT_BYTES: usize = 400;

/// The steps of finding or adding a key.
const LOOKUP_STEPS: usize = 200;

/// The constants of IN. A look-up has the result that comparing with each of them by `=` would
/// have.
#[derive(Clone, Debug, Default)]
pub struct List {
    /// Terms without a value, which are equal only to themselves.
    terms: HashSet<Term>,
    /// Numbers, booleans and durations.
    values: HashSet<Key>,
    /// The types of the numbers among them.
    precisions: Vec<Precision>,
    /// Dates and times: for each datatype, those with a zone and those without, by their place on
    /// the time line.
    moments: BTreeMap<(&'static str, bool), BTreeMap<i128, Moment>>,
    /// The objects of triple terms, by subject and predicate.
    triples: HashMap<(NamedOrBlankNode, NamedNode), List>,
    /// Whether there is a literal without a language, which can't be compared with one of unknown
    /// value.
    has_typed: bool,
    /// Whether there is a literal of unknown value.
    has_unknown: bool,
}

/// Two numbers are compared in the later of their types.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Precision {
    Exact,
    Float,
    Double,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Key {
    Boolean(bool),
    /// Months and seconds.
    Duration(i64, i128),
    /// The canonical form.
    Exact(String),
    /// The bits of a constant of the first type, after promotion to the second.
    Promoted(Precision, Precision, u64),
}

impl List {
    /// What it reserves is held as long as the list.
    pub fn new(constants: Vec<Term>, budget: &dyn Budget) -> Result<Self, Error> {
        let mut list = List::default();
        for constant in constants {
            list.insert(constant, budget)?;
        }
        Ok(list)
    }

    fn insert(&mut self, constant: Term, budget: &dyn Budget) -> Result<(), Error> {
        budget.reserve(CONSTANT_BYTES + term_bytes(constant.as_ref()))?;
        budget.work(3 * (LOOKUP_STEPS + Cell::Borrowed(constant.as_ref()).steps()))?;
        super::check_served(&Cell::Borrowed(constant.as_ref()))?;
        if let Term::Literal(literal) = &constant {
            self.has_typed |= literal.language().is_none();
            self.has_unknown |= is_unknown(literal.as_ref());
        }
        match (Value::of(&constant), constant) {
            (Some(Value::Boolean(boolean)), _) => self.values.extend([Key::Boolean(boolean)]),
            (Some(Value::Duration(duration)), _) => self.values.extend([duration_key(duration)]),
            (Some(Value::Number(number)), _) => {
                let own = precision(&number);
                if !self.precisions.contains(&own) {
                    self.precisions.push(own);
                }
                let others = [Precision::Exact, Precision::Float, Precision::Double];
                self.values.extend(
                    others.into_iter().filter_map(|other| number_key(&number, own, own.max(other))),
                );
            }
            (Some(Value::Moment(moment)), _) => {
                let kind = (moment.datatype(), moment.zone().is_some());
                self.moments.entry(kind).or_default().insert(moment.place(), moment);
            }
            (None, Term::Triple(triple)) => {
                budget.reserve(3 * size_of::<List>())?;
                self.triples
                    .entry((triple.subject, triple.predicate))
                    .or_default()
                    .insert(triple.object, budget)?;
            }
            (None, term) => self.terms.extend([term]),
        }
        Ok(())
    }

    /// Whether a constant is equal to the operand. [`Error::Type`] if none is, and one of them
    /// can't be compared with it.
    pub fn contains(&self, operand: &Cell<'_>, budget: &dyn Budget) -> Result<bool, Error> {
        budget.work(LOOKUP_STEPS + operand.steps())?;
        if let Some(value) = operand.value() {
            let found = self.contains_value(&value, operand).or_type_error()?;
            return (found || !self.has_unknown).then_some(found).or_type_error();
        }
        super::check_served(operand)?;
        let term = operand.term().or_type_error()?;
        budget.reserve(term_bytes(term))?;
        let is_comparable = match term {
            TermRef::Triple(triple) => {
                let objects = self.triples.get(&(triple.subject.clone(), triple.predicate.clone()));
                return objects.map_or(Ok(false), |list| {
                    list.contains(&Cell::Borrowed(triple.object.as_ref()), budget)
                });
            }
            TermRef::Literal(literal) if is_unknown(literal) => !self.has_typed,
            TermRef::Literal(literal) if literal.language().is_none() => !self.has_unknown,
            _ => true,
        };
        let found = self.terms.contains(&term.into_owned());
        (found || is_comparable).then_some(found).or_type_error()
    }

    fn contains_value(&self, value: &Value, operand: &Cell<'_>) -> Option<bool> {
        Some(match value {
            Value::Boolean(boolean) => self.values.contains(&Key::Boolean(*boolean)),
            Value::Duration(duration) => self.values.contains(&duration_key(*duration)),
            Value::Number(number) => {
                let key = |constant: &Precision| {
                    number_key(number, *constant, precision(number).max(*constant))
                };
                self.precisions.iter().filter_map(key).any(|key| self.values.contains(&key))
            }
            Value::Moment(moment) => {
                // If any constant is equal, or so near that a missing zone matters, then a
                // neighbour on the time line is.
                let place = moment.place();
                let neighbours = self
                    .moments
                    .values()
                    .flat_map(|line| [line.range(..place).next_back(), line.range(place..).next()]);
                let mut result = Some(false);
                for (_, neighbour) in neighbours.flatten() {
                    match equal(operand, &Value::Moment(*neighbour).into()) {
                        Some(true) => return Some(true),
                        Some(false) => {}
                        None => result = None,
                    }
                }
                result?
            }
        })
    }
}

fn duration_key(duration: super::Duration) -> Key {
    let (months, seconds) = duration.parts();
    Key::Duration(months, seconds)
}

fn precision(number: &Number) -> Precision {
    match number {
        Number::Integer(_) | Number::Decimal(_) => Precision::Exact,
        Number::Float(_) => Precision::Float,
        Number::Double(_) => Precision::Double,
    }
}

/// The key of the constants of one type that are equal to `number` when both are promoted. NaN is
/// equal to nothing.
fn number_key(number: &Number, constant: Precision, promoted: Precision) -> Option<Key> {
    let double = match promoted {
        Precision::Exact => return Some(Key::Exact(number.to_string())),
        Precision::Float => f64::from(number.to_float()),
        Precision::Double => number.to_double(),
    };
    // Adding zero turns -0 into 0.
    (!double.is_nan()).then(|| Key::Promoted(constant, promoted, (double + 0.0).to_bits()))
}
