//! Refuses a setting that would have no effect: with a wrong name or value, or in another graph.

use beam_wire::command::FactRef;
use beam_wire::message::condition::Receipt;
use beam_wire::settings::{
    ALLOW_WARNINGS, Analyzer, CONTEXT, INFERENCE, ISOLATION, Isolation, LANGUAGE_TAGS,
    LanguageTags, ONTOLOGY_GRAPH, PREFIX, QUOTA, Ruleset, SETTINGS_GRAPH, SKIP_GEOMETRIES,
    SKIP_UNUSABLE, SPATIAL_INDEX, SPATIAL_RELATIONS, TITLE, UNION_DEFAULT_GRAPH, check_prefix,
    quota_of,
};
use beam_wire::term::XSD;
use beam_wire::{CallError, Code, Term};

/// The beginning of the names of all settings.
const NAMESPACE: &str = "urn:beam:";

/// Checks the inserts whose terms are all in `terms`. The other inserts are copies of stored facts.
pub(super) fn check_settings(terms: &[Term], inserts: &[FactRef]) -> Result<(), CallError> {
    if !terms.iter().any(|term| is_iri(term, SETTINGS_GRAPH)) {
        return Ok(());
    }
    for fact in inserts {
        let term = |position: u32| terms.get(position as usize);
        let triple = [fact.subject, fact.predicate, fact.object].map(term);
        let [Some(subject), Some(predicate), Some(value)] = triple else { continue };
        let is_in_settings = match fact.graph.map(term) {
            Some(Some(graph)) => is_iri(graph, SETTINGS_GRAPH),
            Some(None) => continue,
            None => false,
        };
        if let Term::Iri(name) = predicate
            && !Receipt::has_predicate(predicate)
            && let Err(why) = check(subject, name, value, is_in_settings)
        {
            let message = format!("<{name:.200}> {why}. Nothing was changed");
            return Err(CallError::never(Code::Invalid, message));
        }
    }
    Ok(())
}

fn check(subject: &Term, name: &str, value: &Term, is_in_settings: bool) -> Result<(), String> {
    let is_of_settings = is_iri(subject, SETTINGS_GRAPH);
    let is_own_name = name.starts_with(NAMESPACE);
    if !is_in_settings {
        // The setting `SKIP_UNUSABLE` may also be stated among the facts of the shapes.
        return match is_of_settings && is_own_name && name != SKIP_UNUSABLE {
            true => Err(format!("has no effect there: write it into GRAPH <{SETTINGS_GRAPH}>")),
            false => Ok(()),
        };
    }
    match (is_of_settings, is_own_name) {
        _ if name == CONTEXT => expect(matches!(value, Term::Literal { .. }), "a string"),
        (true, _) => check_value(name, value),
        (false, true) => Err(format!("has no effect unless its subject is <{SETTINGS_GRAPH}>")),
        (false, false) => Ok(()),
    }
}

fn check_value(name: &str, value: &Term) -> Result<(), String> {
    let is_any_iri = matches!(value, Term::Iri(_));
    match name {
        UNION_DEFAULT_GRAPH | ALLOW_WARNINGS | SKIP_UNUSABLE | SKIP_GEOMETRIES
        | SPATIAL_RELATIONS => {
            let boolean = |lexical: &str| Term::Literal {
                lexical: lexical.into(),
                datatype: format!("{XSD}boolean"),
            };
            expect(["true", "false"].map(boolean).contains(value), "true or false, without quotes")
        }
        INFERENCE => one_of(value, Ruleset::ALL.iter().map(|ruleset| ruleset.name())),
        ISOLATION => one_of(value, Isolation::ALL.map(Isolation::name)),
        LANGUAGE_TAGS => {
            one_of(value, [LanguageTags::Lower, LanguageTags::Usual].map(LanguageTags::name))
        }
        QUOTA => expect(quota_of(value).is_some(), "a number of bytes, such as 1024"),
        TITLE => expect(matches!(value, Term::Literal { .. }), "a string"),
        ONTOLOGY_GRAPH | SPATIAL_INDEX => expect(is_any_iri, "an IRI"),
        _ if Analyzer::ALL.iter().any(|own| own.setting() == name) => expect(is_any_iri, "an IRI"),
        _ => match (name.strip_prefix(PREFIX), value) {
            (Some(prefix), Term::Iri(namespace)) => {
                check_prefix(prefix, namespace).map_err(|why| format!("is invalid: {why}"))
            }
            (Some(_), _) => expect(false, "an IRI"),
            (None, _) => Err("is no setting: `beam config --help` lists them".into()),
        },
    }
}

fn one_of<'a>(value: &Term, names: impl IntoIterator<Item = &'a str>) -> Result<(), String> {
    let names = Vec::from_iter(names);
    let is_valid = names.iter().any(|name| *value == Term::string(*name));
    expect(is_valid, &format!("one of the strings {names:?}"))
}

fn expect(is_valid: bool, valid: &str) -> Result<(), String> {
    if is_valid { Ok(()) } else { Err(format!("cannot have that value: it must be {valid}")) }
}

fn is_iri(term: &Term, iri: &str) -> bool {
    matches!(term, Term::Iri(own) if own == iri)
}
