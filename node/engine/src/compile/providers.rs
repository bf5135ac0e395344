//! Compiles `text:query` and SERVICE.

use super::Compiler;
use super::block::Block;
use super::patterns::vars_of;
use crate::bits::Bits;
use crate::plan::Action;
use crate::search::{TEXT_QUERY, TextSearch};
use crate::service::Service;
use crate::site::Site;
use crate::{QueryError, Result};
use beam_sparql::algebra::{self, Name, Pattern, TermPattern, TriplePattern};
use foldhash::HashMap;
use oxrdf::vocab::rdf;

/// The items of one list of a search.
const ITEMS_MAX: usize = 256;

impl Compiler<'_> {
    /// Adds the searches among some triples, and returns the others. The parser has written lists as `rdf:first` and `rdf:rest`.
    pub(super) fn searches<'t>(
        &mut self,
        block: &mut Block,
        triples: &'t [TriplePattern],
    ) -> Result<Vec<&'t TriplePattern>> {
        let (searches, mut others): (Vec<_>, Vec<_>) =
            triples.iter().partition(|triple| triple.predicate.as_str() == TEXT_QUERY);
        if searches.is_empty() {
            return Ok(others);
        }
        if self.cx.site == Site::Fragment {
            return Err(QueryError::Unsupported("this api node does not know text:query: upgrade it".into()));
        }
        let mut cells = HashMap::from_iter(others.iter().filter_map(|triple| Some((cell_of(triple)?, &triple.object))));
        for search in searches {
            let [results, arguments] = [&search.subject, &search.object].map(|list| take_items(list, &mut cells));
            self.search(block, &results, &arguments)?;
        }
        others.retain(|triple| cell_of(triple).is_none_or(|cell| cells.contains_key(&cell)));
        Ok(others)
    }

    fn search(&mut self, block: &mut Block, results: &[&TermPattern], arguments: &[&TermPattern]) -> Result<()> {
        if results.len() > TextSearch::RESULTS || arguments.len() > ITEMS_MAX {
            let most = format!("(?subject ?score ?literal ?graph ?property) as its results, and {ITEMS_MAX} arguments");
            return Err(QueryError::Invalid(format!("text:query has at most {most}: remove the others")));
        }
        arguments.iter().map(|argument| argument.ground()).collect::<Option<_>>().map_or(Ok(()), TextSearch::check)?;
        let mut slots =
            |terms: &[&TermPattern]| terms.iter().map(|term| self.slot(block, term)).collect::<Result<Vec<_>>>();
        let (results, arguments) = (slots(results)?, slots(arguments)?);
        let graph = self.graph.filter(|graph| graph.var().is_some());
        let vars = &(&vars_of(&results) | &vars_of(&arguments)) | &(&vars_of(graph.as_slice()) - &self.each_graph);
        let search =
            TextSearch { results, arguments, graph, graphs: self.current_graphs()?, known: Default::default() };
        self.add(block, Action::Provider(Box::new(search)), vars);
        self.settle()
    }

    /// `local` has a variable for each one of the clause.
    pub(super) fn service(&mut self, name: &Name, local: &Pattern, clause: &algebra::Service) -> Result<Block> {
        if let (Name::Iri(url), false) = (name, clause.is_silent) {
            self.cx.options.limits.web_for(url.as_str()).map_err(|error| error.of_clause("SERVICE", url.as_str()))?;
        }
        self.meter.take(clause.prologue.len() + clause.group.len())?;
        let mut vars = Vec::new();
        local.variables(&mut |variable| vars.push(self.var(variable)));
        let service = Service { endpoint: self.name(name)?, clause: clause.clone(), vars, known: Default::default() };
        let mut certain = vars_of(&[service.endpoint]);
        let maybe = &Bits::from_iter(service.vars.iter().copied()) | &certain;
        let binds = service.certain();
        if !clause.is_silent {
            certain |= &binds;
        }
        let steps = vec![self.step(Action::Provider(Box::new(service)), maybe.clone(), binds)];
        Ok(Block { steps, certain, maybe, ..Block::default() })
    }
}

/// The name of a blank node in a list, and `rdf:first` or `rdf:rest`.
type Cell<'t> = (&'t str, &'t str);

fn cell_of(triple: &TriplePattern) -> Option<Cell<'_>> {
    let TermPattern::Variable(node) = &triple.subject else { return None };
    let is_of_list = [rdf::FIRST, rdf::REST].iter().any(|own| own.as_str() == triple.predicate.as_str());
    (is_of_list && node.as_str().starts_with("_:")).then(|| (node.as_str(), triple.predicate.as_str()))
}

/// A term that is no list stands for a list of itself.
fn take_items<'t>(list: &'t TermPattern, cells: &mut HashMap<Cell<'t>, &'t TermPattern>) -> Vec<&'t TermPattern> {
    let mut items = Vec::new();
    let mut next = Some(list);
    while let Some(TermPattern::Variable(node)) = next
        && let Some(item) = cells.remove(&(node.as_str(), rdf::FIRST.as_str()))
    {
        items.push(item);
        next = cells.remove(&(node.as_str(), rdf::REST.as_str()));
    }
    if items.is_empty() { vec![list] } else { items }
}
