//! Writes the variables, terms and patterns of a plan, for EXPLAIN and for fragments.

use super::Triple;
use crate::Result;
use crate::rows::batch::Var;
use crate::rows::ids::Ids;
use crate::rows::slot::Slot;
use crate::rows::terms::decode;

/// Writes variables, terms and patterns.
pub struct Printer<'a> {
    pub ids: &'a Ids<'a>,
    /// The names that the variables have in the query. None in a fragment, where they are
    /// [numbered](name).
    pub names: Option<&'a [String]>,
}

impl Printer<'_> {
    pub fn var(&self, var: Var) -> String {
        match self.names.map(|names| names[var].as_str()) {
            None => format!("?{}", name(var)),
            Some("") => format!("?_{var}"),
            Some(name) => format!("?{name}"),
        }
    }

    /// Each variable after a space.
    pub fn vars(&self, vars: impl Iterator<Item = Var>) -> String {
        vars.map(|var| format!(" {}", self.var(var))).collect()
    }

    pub fn slot(&self, slot: Slot) -> Result<String> {
        match slot {
            Slot::Var(var) => Ok(self.var(var)),
            Slot::Constant(id) => {
                let mut encoded = self.ids.kept(id)?.unwrap_or_default();
                self.ids.term_id(id)?.encode_inline(&mut encoded);
                Ok(decode(&encoded)?.to_string())
            }
        }
    }

    pub fn slots(&self, [subject, predicate, object]: [Slot; 3]) -> Result<String> {
        Ok(format!("{} {} {}", self.slot(subject)?, self.slot(predicate)?, self.slot(object)?))
    }

    pub fn pattern(&self, triple: &Triple) -> Result<String> {
        let text = self.slots(triple.slots)?;
        let is_unnamed = self.names.is_none() && triple.travels_without_name();
        let Some(graph) = triple.graph.filter(|_| !is_unnamed) else { return Ok(text) };
        Ok(format!("GRAPH {} {{ {text} }}", self.slot(graph)?))
    }
}

/// The name of a variable in a fragment.
pub fn name(var: Var) -> String {
    format!("v{var}")
}
