//! Triple patterns of EXISTS that have variables inside of a triple term.
//!
//! The evaluator builds such a triple term from the outer row. If a variable at the place of its subject or predicate has a literal there,
//! it can't, and takes the error for a match. So these variables get names of their own, which are compared afterwards.

use beam_sparql::algebra::{Element, Expression, Name, Pattern, TermPattern, TriplePattern};
use oxrdf::Variable;

/// Whether a triple term in the pattern has a variable as its subject or predicate.
pub fn needs_unifying(pattern: &TriplePattern) -> bool {
    let mut renamed = vec![];
    rename(&mut pattern.clone(), &mut renamed);
    !renamed.is_empty()
}

/// The same patterns with compared variables.
pub fn unify(patterns: Vec<TriplePattern>) -> Pattern {
    let (special, usual): (Vec<_>, Vec<_>) = patterns.into_iter().partition(needs_unifying);
    let special = special.into_iter().map(|mut pattern| {
        let mut renamed = vec![];
        rename(&mut pattern, &mut renamed);
        renamed.into_iter().fold(Pattern::Triples(vec![pattern]), |inner, (variable, new)| {
            let [old, new] = [variable.clone(), new].map(Expression::Variable);
            let unbound = Expression::call("BOUND", vec![old.clone()]).negated();
            let same = Expression::call("sameTerm", vec![old, new.clone()]);
            inner.filtered(vec![Expression::Or(vec![unbound, same])]).followed_by(vec![Element::Bind(variable, new)])
        })
    });
    Pattern::sequence([Pattern::Triples(usual)].into_iter().chain(special).map(Element::Join).collect())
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
            if let Name::Variable(predicate) = &mut triple.predicate {
                *predicate = new_name(predicate);
            }
            inner = &mut triple.object;
        }
    }
}
