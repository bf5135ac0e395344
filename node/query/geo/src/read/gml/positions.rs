//! The four ways in which GML writes numbers, and what `srsName` and `srsDimension` say about them.

use super::elements::{Element, Elements};
use crate::{Error, Result, System};
use geo_types::Coord;

/// The numbers of a position in the order of the literal, of which the third is optional.
type Numbers = [Option<f64>; 3];

/// A point with its height.
pub(super) type Position = (Coord, Option<f64>);

/// How the numbers of a literal are meant.
#[derive(Default)]
pub(super) struct Axes {
    pub system: System,
    /// The order of the system that was named first, for positions outside of any `srsName`.
    has_y_first: bool,
    /// A system was named, or a position was read without one.
    is_settled: bool,
    /// One for each open element with attributes that count, the innermost last.
    scopes: Vec<Scope>,
}

/// What an element has said of the positions inside of it.
#[derive(Clone, Copy, Default, PartialEq)]
struct Scope {
    depth: usize,
    has_y_first: Option<bool>,
    /// The numbers for each point of a list.
    dimension: Option<usize>,
}

impl Axes {
    /// Takes the attributes of an element that has begun.
    pub fn note<'a>(&mut self, elements: &Elements<'_, 'a>, element: &Element<'a>) -> Result<()> {
        self.scopes.retain(|scope| scope.depth < elements.depth);
        let outer = Scope { depth: elements.depth, ..self.scope() };
        let mut scope = outer;
        self.note_system(elements, element, &mut scope)?;
        // GML 3.0 has the shorter name.
        for name in ["dimension", "srsDimension"] {
            if let Some(dimension) = elements.attribute(element, name)? {
                let dimension =
                    dimension.trim().parse().ok().filter(|number| matches!(number, 2 | 3));
                scope.dimension =
                    Some(dimension.ok_or_else(|| elements.invalid("srsDimension must be 2 or 3"))?);
            }
        }
        self.scopes.extend((scope != outer).then_some(scope));
        Ok(())
    }

    fn scope(&self) -> Scope {
        self.scopes.last().copied().unwrap_or_default()
    }

    fn note_system<'a>(
        &mut self,
        elements: &Elements<'_, 'a>,
        element: &Element<'a>,
        scope: &mut Scope,
    ) -> Result<()> {
        let Some(name) = elements.attribute(element, "srsName")? else { return Ok(()) };
        let name = name.trim_ascii();
        if name.is_empty()
            || name.contains(|letter: char| letter == '>' || letter.is_ascii_whitespace())
        {
            return Err(elements.invalid("srsName must be the IRI of a reference system"));
        }

        // The names of GML 2 have x first, whatever the EPSG says.
        let after = |prefix: &str| {
            let (head, code) = name.split_at_checked(prefix.len())?;
            head.eq_ignore_ascii_case(prefix).then_some(code)
        };
        let code = after("EPSG:").or_else(|| after("http://www.opengis.net/gml/srs/epsg.xml#"));
        let code = code.and_then(|code| code.parse().ok());
        let system =
            code.map_or_else(|| super::super::system(name), |code| Ok(System::of_srid(code)))?;
        if self.is_settled && system != self.system {
            return Err(Error::Unsupported(
                "GML with several reference systems is not supported; write one literal for each \
                 system"
                    .into(),
            ));
        }
        let has_y_first = code.is_none() && system.has_y_first();
        scope.has_y_first = Some(has_y_first);
        if System::has_heights(name) {
            scope.dimension = Some(3);
        }
        if !self.is_settled {
            (self.system, self.has_y_first, self.is_settled) = (system, has_y_first, true);
        }
        Ok(())
    }

    /// Reads the rest of an element with positions, and passes each to `found`. Returns false for
    /// any other element.
    pub fn read<'r, 'a>(
        &mut self,
        elements: &mut Elements<'r, 'a>,
        element: &Element<'a>,
        found: &mut dyn FnMut(&mut Elements<'r, 'a>, Position) -> Result<()>,
    ) -> Result<bool> {
        let has_y_first = self.scope().has_y_first.unwrap_or(self.has_y_first);
        let mut found = |elements: &mut Elements<'r, 'a>, numbers: Numbers| match numbers {
            [None, None, None] => Ok(()),
            [Some(y), Some(x), z] if has_y_first => found(elements, (Coord { x, y }, z)),
            [Some(x), Some(y), z] => found(elements, (Coord { x, y }, z)),
            _ => Err(elements.invalid("a position needs two or three numbers")),
        };
        match element.name {
            "pos" | "lowerCorner" | "upperCorner" => {
                let text = elements.text()?;
                let numbers = numbers(elements, text.split_ascii_whitespace())?;
                found(elements, numbers)?;
            }
            "posList" => {
                let count = elements
                    .attribute(element, "count")?
                    .and_then(|count| count.trim().parse::<usize>().ok());
                let text = elements.text()?;
                let counted = count
                    .and_then(|count| text.split_ascii_whitespace().count().checked_div(count));
                let dimension = counted
                    .filter(|number| matches!(number, 2 | 3))
                    .or(self.scope().dimension)
                    .unwrap_or(2);
                let mut words = text.split_ascii_whitespace().peekable();
                while words.peek().is_some() {
                    let numbers = numbers(elements, words.by_ref().take(dimension))?;
                    if numbers[dimension - 1].is_none() {
                        return Err(elements.invalid(&format!(
                            "each point of the posList needs {dimension} numbers"
                        )));
                    }
                    found(elements, numbers)?;
                }
            }
            "coordinates" => tuples(elements, element, &mut found)?,
            "coord" => {
                let numbers = named_numbers(elements)?;
                found(elements, numbers)?;
            }
            _ => return Ok(false),
        }
        self.is_settled = true;
        Ok(true)
    }
}

/// Reads `13.4,52.5 13.5,52.6`, whose separators the element may choose.
fn tuples<'r, 'a>(
    elements: &mut Elements<'r, 'a>,
    element: &Element<'a>,
    found: &mut impl FnMut(&mut Elements<'r, 'a>, Numbers) -> Result<()>,
) -> Result<()> {
    let separator = |name, usual| {
        Ok(elements.attribute(element, name)?.and_then(|own| own.chars().next()).unwrap_or(usual))
    };
    let [in_tuple, between_tuples, point]: [Result<char>; 3] =
        [separator("cs", ','), separator("ts", ' '), separator("decimal", '.')];
    let [in_tuple, between_tuples, point] = [in_tuple?, between_tuples?, point?];

    // The text is copied without the spaces after a comma, which many publishers write.
    let written = elements.text()?;
    elements.reading.budget.reserve(written.len())?;
    let mut text = String::with_capacity(written.len());
    for letter in written.chars().map(|letter| if letter.is_whitespace() { ' ' } else { letter }) {
        if letter != ' ' || !text.ends_with(in_tuple) {
            text.push(if letter == point { '.' } else { letter });
        }
    }

    for tuple in text.split(between_tuples) {
        let numbers = numbers(
            elements,
            tuple.split(in_tuple).map(str::trim).filter(|word| !word.is_empty()),
        )?;
        found(elements, numbers)?;
    }
    Ok(())
}

/// Reads `<X>13.4</X><Y>52.5</Y>`.
fn named_numbers(elements: &mut Elements<'_, '_>) -> Result<Numbers> {
    let mut numbers = [None; 3];
    while let Some(child) = elements.child()? {
        let axis = ["X", "Y", "Z"].iter().position(|name| *name == child.name);
        let axis = axis.ok_or_else(|| elements.invalid("a coord has only X, Y and Z"))?;
        let text = elements.text()?;
        numbers[axis] = Some(number(elements, text.trim())?);
    }
    Ok(numbers)
}

fn numbers<'t>(
    elements: &mut Elements<'_, '_>,
    words: impl Iterator<Item = &'t str>,
) -> Result<Numbers> {
    let mut numbers = [None; 3];
    for (axis, word) in words.enumerate() {
        let place = numbers
            .get_mut(axis)
            .ok_or_else(|| elements.invalid("a position needs two or three numbers"))?;
        *place = Some(number(elements, word)?);
    }
    Ok(numbers)
}

fn number(elements: &mut Elements<'_, '_>, word: &str) -> Result<f64> {
    let number = word
        .bytes()
        .all(super::super::number::is_in_number)
        .then(|| elements.reading.number(word))
        .flatten();
    number.ok_or_else(|| {
        elements.invalid(&format!("expected a number, but found {:?}", format!("{word:.20}")))
    })
}
