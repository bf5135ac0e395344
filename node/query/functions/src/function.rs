//! An entry of the table, and one use of it in a query.

use crate::budget::{Context, Error};
use crate::kernel::{Kernel, KernelKind, Test};
use crate::library::casts;
use crate::library::collation::CollationCall;
use crate::library::patterns::{PatternCall, Purpose};
use crate::library::spatial::{Operation, Reach, SpatialCall};
use crate::values::Cell;
use oxrdf::Term;
use smallvec::SmallVec;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::RangeInclusive;

/// The steps of a call, besides those that depend on the size of its arguments.
const CALL_STEPS: usize = 50;

/// The values of the arguments of a call.
pub type Arguments<'a> = SmallVec<Cell<'a>, 2>;

/// A function that queries can call. Functions are equal if their names are.
pub struct Function {
    pub name: Name,
    /// The numbers of arguments that it takes.
    pub arity: RangeInclusive<usize>,
    pub volatility: Volatility,
    /// What it returns, for the manual.
    pub(crate) summary: &'static str,
    implementation: Implementation,
    kernel: Option<KernelKind>,
}

/// How a query names a function.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Name {
    /// As the grammar of SPARQL spells it.
    Keyword(&'static str),
    Iri(&'static str),
}

/// What the result of a function depends on, besides its arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Volatility {
    /// Nothing.
    Immutable,
    /// The query: its time or its base IRI.
    Stable,
    /// Each call has another result.
    Volatile,
}

/// Computes the result. The number of arguments has been checked, and the work of reading each of
/// them once has been asked for.
pub(crate) type Evaluate = for<'a> fn(&[Cell<'a>], &dyn Context) -> Result<Cell<'a>, Error>;

#[derive(Clone, Copy)]
pub(crate) enum Implementation {
    /// The function looks at variables or skips arguments, so the engine evaluates it.
    Engine,
    Plain(Evaluate),
    /// To the datatype that names the function.
    Cast,
    Pattern(Purpose),
    Collation,
    Spatial(Operation),
}

impl Function {
    pub(crate) const fn new(
        name: Name,
        arity: RangeInclusive<usize>,
        summary: &'static str,
        implementation: Implementation,
    ) -> Self {
        Self {
            name,
            arity,
            volatility: Volatility::Immutable,
            summary,
            implementation,
            kernel: None,
        }
    }

    pub(crate) const fn with_volatility(self, volatility: Volatility) -> Self {
        Self { volatility, ..self }
    }

    pub(crate) const fn with_kernel(self, kernel: KernelKind) -> Self {
        Self { kernel: Some(kernel), ..self }
    }

    /// True for BOUND, IF and COALESCE, which can't be prepared.
    pub fn is_evaluated_by_engine(&self) -> bool {
        matches!(self.implementation, Implementation::Engine)
    }

    /// True for the functions of GeoSPARQL, whose calls have a [`SpatialCall`].
    pub fn is_spatial(&self) -> bool {
        matches!(self.implementation, Implementation::Spatial(_))
    }

    /// How many of the first arguments are geometries.
    pub fn geometries(&self) -> usize {
        if let Implementation::Spatial(operation) = self.implementation {
            operation.geometries()
        } else {
            0
        }
    }

    /// What the result says about the places of two geometries. `rest` has an element for each
    /// argument after them: its term, if that is the same in all rows.
    pub fn reach(&self, rest: &[Option<&Term>]) -> Option<Reach> {
        let Implementation::Spatial(operation) = self.implementation else { return None };
        let is_accepted = self.accepted_arity().contains(&(2 + rest.len()));
        if is_accepted { operation.reach(rest) } else { None }
    }

    /// The arity without the calls that pass the parser only to be refused with advice.
    pub(crate) fn accepted_arity(&self) -> RangeInclusive<usize> {
        match self.implementation {
            Implementation::Spatial(Operation::Distance) => *self.arity.end()..=*self.arity.end(),
            _ => self.arity.clone(),
        }
    }

    /// Prepares one use of the function. `constants` has an element for each argument: its term, if
    /// that is the same in all rows.
    ///
    /// Constant patterns are compiled here. [`Error::Refused`] and [`Error::TooLarge`] say what is
    /// wrong with a constant. Geometries are not read: see
    /// [`constant_geometry`](crate::constant_geometry).
    ///
    /// BNODE with a text takes the blank node of the solution as a second argument.
    pub fn prepare(
        &'static self,
        constants: &[Option<&Term>],
        cx: &dyn Context,
    ) -> Result<Call, Error> {
        let has_solution = self.name == Name::Keyword("BNODE") && constants.len() == 2;
        if !self.arity.contains(&constants.len()) && !has_solution {
            return Err(Error::Refused(format!(
                "{} does not take {} arguments",
                self.name,
                constants.len()
            )));
        }
        let prepared = match self.implementation {
            Implementation::Engine => {
                return Err(Error::Refused(format!(
                    "{} can't be called with the values of its arguments",
                    self.name
                )));
            }
            Implementation::Plain(evaluate) => Prepared::Plain(evaluate),
            Implementation::Cast => Prepared::Cast(self.name.as_str()),
            Implementation::Pattern(purpose) => {
                Prepared::Pattern(PatternCall::new(purpose, constants, cx)?)
            }
            Implementation::Collation => Prepared::Collation(CollationCall::new(constants[0], cx)?),
            Implementation::Spatial(operation) => {
                Prepared::Spatial(SpatialCall::new(self.name, operation, constants)?)
            }
        };
        let kernel = match (&prepared, self.kernel) {
            (Prepared::Pattern(call), _) => {
                call.constant_test().map(|regex| Kernel::Test(Test::Matches(regex)))
            }
            (_, Some(kind)) => Kernel::new(kind, constants, cx)?,
            (_, None) => None,
        };
        Ok(Call { name: self.name, arguments: constants.len(), prepared, kernel })
    }
}

/// One use of a function in a query.
pub struct Call {
    name: Name,
    /// How many it was prepared for.
    arguments: usize,
    prepared: Prepared,
    kernel: Option<Kernel>,
}

enum Prepared {
    Plain(Evaluate),
    Cast(&'static str),
    Pattern(PatternCall),
    Collation(CollationCall),
    Spatial(SpatialCall),
}

impl Call {
    /// The result for one row. `arguments` has the values of all arguments, constants included.
    pub fn evaluate<'a>(
        &self,
        arguments: Arguments<'a>,
        cx: &dyn Context,
    ) -> Result<Cell<'a>, Error> {
        assert_eq!(
            arguments.len(),
            self.arguments,
            "a call gets the arguments that it was prepared for"
        );
        cx.work(CALL_STEPS + arguments.iter().map(Cell::steps).sum::<usize>())?;
        let result = match &self.prepared {
            Prepared::Plain(evaluate) => evaluate(&arguments, cx),
            Prepared::Cast(datatype) => casts::cast(&arguments[0], datatype, cx),
            Prepared::Pattern(call) => call.evaluate(&arguments, cx),
            Prepared::Collation(call) => call.evaluate(&arguments, cx),
            Prepared::Spatial(call) => call.evaluate_cells(&arguments, cx),
        };
        result.map_err(|error| match error {
            Error::Type => crate::values::no_result(arguments.iter()),
            other => other,
        })
    }

    /// The keyword or the IRI of its function.
    pub fn name(&self) -> &'static str {
        self.name.as_str()
    }

    /// The form that takes parsed geometries, for a function of GeoSPARQL.
    pub fn spatial(&self) -> Option<&SpatialCall> {
        if let Prepared::Spatial(call) = &self.prepared { Some(call) } else { None }
    }

    /// A faster form, if the function has one and all arguments but the first are constants.
    pub fn kernel(&self) -> Option<&Kernel> {
        self.kernel.as_ref()
    }
}

impl Name {
    /// The keyword, or the IRI without angle brackets.
    pub const fn as_str(&self) -> &'static str {
        let (Name::Keyword(name) | Name::Iri(name)) = self;
        name
    }
}

/// As SPARQL writes it.
impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Name::Keyword(keyword) => f.write_str(keyword),
            Name::Iri(iri) => write!(f, "<{iri}>"),
        }
    }
}

impl fmt::Debug for Function {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.name)
    }
}

impl PartialEq for Function {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for Function {}

impl Hash for Function {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}
