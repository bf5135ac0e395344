//! The aggregates that Jena adds to SPARQL: MEDIAN, and the variance and standard deviation of a
//! sample or a population.

use super::number::Number;
use super::sum::Dyadic;
use super::value::Value;
use crate::budget::{Budget, Error};
use oxrdf::{Literal, Term};
use std::cmp::Ordering;

/// Jena also names each of them by an IRI: this, and its keyword in lower case.
const NAMESPACES: [&str; 2] =
    ["http://jena.apache.org/ARQ/function/aggregate#", "http://jena.apache.org/ARQ/function#"];

/// The work of selecting among the numbers of a median, for each of them, in nanoseconds.
const SELECTION_STEPS: usize = 40;

/// A statistic of numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Statistic {
    Median,
    Variance(Spread),
    Deviation(Spread),
}

/// What the numbers of a variance are taken for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Spread {
    /// The sum of squares is divided by one less than their count.
    Sample,
    Population,
}

impl Statistic {
    /// The statistic with a keyword, in any case.
    pub fn of_keyword(keyword: &str) -> Option<Statistic> {
        Some(match keyword.to_ascii_uppercase().as_str() {
            "MEDIAN" => Statistic::Median,
            "STDEV" | "STDEV_SAMP" => Statistic::Deviation(Spread::Sample),
            "STDEV_POP" => Statistic::Deviation(Spread::Population),
            "VARIANCE" | "VAR_SAMP" => Statistic::Variance(Spread::Sample),
            "VAR_POP" => Statistic::Variance(Spread::Population),
            _ => return None,
        })
    }

    /// The statistic with an IRI.
    pub fn named(iri: &str) -> Option<Statistic> {
        NAMESPACES.iter().find_map(|namespace| Statistic::of_keyword(iri.strip_prefix(namespace)?))
    }

    /// The IRI that a keyword stands for.
    pub fn iri_of(keyword: &str) -> String {
        [NAMESPACES[0], &keyword.to_ascii_lowercase()].concat()
    }
}

/// The numbers of one group.
pub(super) enum Numbers {
    /// All of them, each after its nearest double, and the memory of their digits.
    Median(Vec<(f64, Number)>, usize),
    Moments {
        statistic: Statistic,
        count: u64,
        /// The exact sums of the numbers and of their squares; none after infinity or NaN.
        sums: Option<[Dyadic; 2]>,
    },
}

impl Numbers {
    pub fn new(statistic: Statistic) -> Numbers {
        match statistic {
            Statistic::Median => Numbers::Median(Vec::new(), 0),
            _ => Numbers::Moments { statistic, count: 0, sums: Some(Default::default()) },
        }
    }

    pub fn add(&mut self, element: &Term, budget: &dyn Budget) -> Result<(), Error> {
        let value = Value::of(element).ok_or(Error::Type)?;
        let own_digits = value.digits();
        let Value::Number(number) = value else { return Err(Error::Type) };
        let double = number.to_double();

        match self {
            Numbers::Median(..) if double.is_nan() => return Err(Error::Type),
            Numbers::Median(all, digits) => {
                if all.len() == all.capacity() {
                    budget.reserve(2 * all.len().max(2) * size_of::<(f64, Number)>())?;
                }
                all.push((double, number));
                *digits += own_digits;
            }
            Numbers::Moments { count, sums, .. } => {
                *count += 1;
                match (Dyadic::of(double), sums.as_mut()) {
                    (Some(number), Some([sum, squares])) => {
                        *squares += &(&number * &number);
                        *sum += &number;
                    }
                    _ => *sums = None,
                }
            }
        }
        Ok(())
    }

    /// Returns the statistic, or none if there are too few numbers. The median of no numbers is 0,
    /// as their average is.
    pub fn result(&mut self, budget: &dyn Budget) -> Result<Option<Term>, Error> {
        match self {
            Numbers::Median(all, _) if all.is_empty() => Ok(Some(Literal::from(0).into())),
            Numbers::Median(all, _) => {
                budget.work(SELECTION_STEPS * all.len())?;
                let middles = [(all.len() - 1) / 2, all.len() / 2];
                let [low, high] = middles
                    .map(|position| all.select_nth_unstable_by(position, by_value).1.1.clone());
                let mean = low.plus(&high).and_then(|sum| sum.over(&Number::integer(2)));
                Ok(mean.map(|mean| Value::Number(mean).to_term()))
            }
            Numbers::Moments { statistic, count, sums } => {
                let is_sample = matches!(
                    statistic,
                    Statistic::Variance(Spread::Sample) | Statistic::Deviation(Spread::Sample)
                );
                let divisor = count.saturating_sub(is_sample.into());
                if divisor == 0 {
                    return Ok(None);
                }
                let variance = sums.as_ref().map_or(f64::NAN, |[sum, squares]| {
                    let mut spread = -(sum * sum);
                    spread += &(squares * &Dyadic::integer(*count));
                    spread.to_exact().to_double() / (*count as f64 * divisor as f64)
                });
                let result = if matches!(statistic, Statistic::Deviation(_)) {
                    variance.sqrt()
                } else {
                    variance
                };
                Ok(Some(Value::Number(Number::Double(result)).to_term()))
            }
        }
    }

    pub fn heap_bytes(&self) -> usize {
        match self {
            Numbers::Median(all, digits) => all.capacity() * size_of::<(f64, Number)>() + digits,
            Numbers::Moments { sums, .. } => sums.iter().flatten().map(Dyadic::heap_bytes).sum(),
        }
    }
}

/// A total order. Among the numbers with the same double, the exact ones come last, in their own
/// order.
fn by_value((a_double, a): &(f64, Number), (b_double, b): &(f64, Number)) -> Ordering {
    let is_exact = |number: &Number| !matches!(number, Number::Float(_) | Number::Double(_));
    let exactly = || match (is_exact(a), is_exact(b)) {
        (true, true) => a.compare(b).unwrap_or(Ordering::Equal),
        (a, b) => a.cmp(&b),
    };
    a_double.total_cmp(b_double).then_with(exactly)
}
