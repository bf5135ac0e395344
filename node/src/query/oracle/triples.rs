//! Triple patterns of EXISTS that have variables inside of a triple term.
//!
//! The evaluator builds such a triple term from the outer row. If a variable at the place of its subject or predicate has a literal there,
//! it can't, and takes the error for a match. So these variables get names of their own, which are compared afterwards.

use oxrdf::Variable;
use spargebra::algebra::{Expression, GraphPattern};
use spargebra::term::{NamedNodePattern, TermPattern, TriplePattern};

/// Whether a triple term in the pattern has a variable as its subject or predicate.
pub fn needs_unifying(pattern: &TriplePattern) -> bool {
    let mut renamed = vec![];
    rename(&mut pattern.clone(), &mut renamed);
    !renamed.is_empty()
}

/// The same patterns with compared variables.
pub fn unify(patterns: Vec<TriplePattern>) -> GraphPattern {
    let (special, usual): (Vec<_>, Vec<_>) = patterns.into_iter().partition(needs_unifying);
    let usual = (!usual.is_empty()).then_some(GraphPattern::Bgp { patterns: usual });
    let special = special.into_iter().map(|mut pattern| {
        let mut renamed = vec![];
        rename(&mut pattern, &mut renamed);
        renamed.into_iter().fold(GraphPattern::Bgp { patterns: vec![pattern] }, |inner, (old, new)| {
            let unbound = Expression::Not(Box::new(Expression::Bound(old.clone())));
            let same = Expression::SameTerm(Box::new(old.clone().into()), Box::new(new.clone().into()));
            let expr = Expression::Or(Box::new(unbound), Box::new(same));
            let inner = GraphPattern::Filter { expr, inner: Box::new(inner) };
            GraphPattern::Extend { inner: Box::new(inner), variable: old, expression: new.into() }
        })
    });
    let join = |left, right| GraphPattern::Join { left: Box::new(left), right: Box::new(right) };
    usual.into_iter().chain(special).reduce(join).unwrap_or_default()
}

/// Renames the subjects and predicates of triple terms. Adds the old and the new name of each.
fn rename(pattern: &mut TriplePattern, renamed: &mut Vec<(Variable, Variable)>) {
    let mut new_name = |old: &Variable| {
        if let Some((_, new)) = renamed.iter().find(|(known, _)| known == old) {
            return new.clone();
        }
        let new = Variable::new_unchecked(format!("_:part of {}", old.as_str()));
        renamed.push((old.clone(), new.clone()));
        new
    };
    for term in [&mut pattern.subject, &mut pattern.object] {
        let mut inner = term;
        while let TermPattern::Triple(triple) = inner {
            let triple = &mut **triple;
            if let TermPattern::Variable(subject) = &mut triple.subject {
                *subject = new_name(subject);
            }
            if let NamedNodePattern::Variable(predicate) = &mut triple.predicate {
                *predicate = new_name(predicate);
            }
            inner = &mut triple.object;
        }
    }
}
