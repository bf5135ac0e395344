//! What a filter requires of ids, so that a join can begin with it. The filter still runs: a hint never changes the result.

use super::Compiler;
use super::block::Block;
use crate::Result;
use crate::bits::Bits;
use crate::plan::Action;
use crate::rewrite::Optimization;
use beam_sparql::algebra::{Expression as E, Operator};
use oxrdf::vocab::xsd;
use oxrdf::{NamedNodeRef, Variable};
use std::collections::BTreeMap;

/// The work of an operand, and of an IRI in a list.
const OPERAND_STEPS: usize = 50;

/// For some variables, the IRIs that a filter allows.
type Demands<'e> = BTreeMap<&'e Variable, Vec<NamedNodeRef<'e>>>;

impl Compiler<'_> {
    pub(super) fn add_hints(&mut self, block: &mut Block, condition: &E) -> Result<()> {
        if self.optimizes(Optimization::ConstantIris) {
            self.add_constant_iris(block, condition)?;
        }
        if let E::Compare(Operator::Less | Operator::Greater, operands) = condition {
            if self.optimizes(Optimization::StrictOrder) {
                self.add_difference(block, operands.each_ref())?;
            }
            if self.optimizes(Optimization::StrictOrderOfStrings)
                && let [Some(("STR", [a])), Some(("STR", [b]))] = operands.each_ref().map(E::as_call)
            {
                self.add_difference(block, [a, b])?;
            }
        }
        if self.optimizes(Optimization::EqualVariables) {
            self.add_copies(block, condition);
        }
        Ok(())
    }

    fn add_constant_iris(&mut self, block: &mut Block, condition: &E) -> Result<()> {
        for (variable, iris) in self.demands(condition)? {
            let var = self.var(variable);
            if block.may_bind_early(var) {
                let ids = iris.into_iter().map(|iri| self.id(iri.into_owned())).collect::<Result<_>>()?;
                block.append(self.one_of(var, ids));
            }
        }
        Ok(())
    }

    fn add_difference(&mut self, block: &mut Block, operands: [&E; 2]) -> Result<()> {
        let [E::Variable(_), E::Variable(_)] = operands else { return Ok(()) };
        self.filter(block, &E::call("sameTerm", operands.map(E::clone).into()).negated())
    }

    fn add_copies(&mut self, block: &mut Block, condition: &E) {
        let Some([E::Variable(a), E::Variable(b)]) = equated(condition) else { return };
        let [a, b] = [a, b].map(|variable| self.var(variable));
        for (from, to) in [(a, b), (b, a)] {
            if block.may_bind_early(to) {
                let mentions = Bits::from_iter([a, b]);
                block.steps.push(self.step(Action::Copy { from, to }, mentions, Bits::from_iter([to])));
            }
        }
    }

    /// In every row for which the expression is true, each of these variables is bound to one of its IRIs. If the variable is unbound, the
    /// comparison is an error, so the expression is not true.
    ///
    /// Literals are not included, because `=` compares values, and a value can have many lexical forms.
    fn demands<'e>(&self, expression: &'e E) -> Result<Demands<'e>> {
        let mut all = Demands::new();
        match (expression, equated(expression)) {
            (E::And(operands), _) => {
                for operand in operands {
                    for (variable, iris) in self.demands(operand)? {
                        if all.get(variable).is_none_or(|known| iris.len() < known.len()) {
                            all.insert(variable, iris);
                        }
                    }
                }
            }
            (E::Or(operands), _) => {
                all = self.demands(&operands[0])?;
                for operand in &operands[1..] {
                    if all.is_empty() {
                        break;
                    }
                    let mut own = self.demands(operand)?;
                    all.retain(|variable, iris| own.remove(variable).map(|more| iris.extend(more)).is_some());
                }
            }
            (E::In(operand, list), _) => {
                if let (E::Variable(variable), Some(iris)) = (&**operand, list.iter().map(constant_iri).collect()) {
                    all.insert(variable, iris);
                }
            }
            (_, Some([E::Variable(variable), other] | [other, E::Variable(variable)])) => {
                all.extend(constant_iri(other).map(|iri| (variable, vec![iri])));
            }
            _ => {}
        }
        self.meter.spend(OPERAND_STEPS * (1 + all.values().map(Vec::len).sum::<usize>()))?;
        Ok(all)
    }
}

/// The operands of `=` and of sameTerm.
pub fn equated(expression: &E) -> Option<[&E; 2]> {
    match (expression, expression.as_call()) {
        (E::Compare(Operator::Equal, operands), _) => Some(operands.each_ref()),
        (_, Some(("sameTerm", [a, b]))) => Some([a, b]),
        _ => None,
    }
}

/// The IRI that an expression always has as its value: a written one, or `IRI("…")`.
fn constant_iri(expression: &E) -> Option<NamedNodeRef<'_>> {
    match (expression, expression.as_call()) {
        (E::Iri(iri), _) | (_, Some(("IRI", [E::Iri(iri)]))) => Some(iri.as_ref()),
        // Relative IRIs, and those that change when they are resolved, are left to the function.
        (_, Some(("IRI", [E::Literal(text)]))) if text.datatype() == xsd::STRING && !text.value().contains("/.") => {
            NamedNodeRef::new(text.value()).ok()
        }
        _ => None,
    }
}
