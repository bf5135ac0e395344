//! Compiles `text:query` and SERVICE.

use super::Compiler;
use super::block::Block;
use super::patterns::vars_of;
use super::preceding::Preceding;
use crate::algebra::rewrite::TEXT_QUERY;
use crate::data::site::Site;
use crate::operators::search::TextSearch;
use crate::operators::service::{OuterTerm, Service};
use crate::plan::provider::{Demand, RowProvider};
use crate::plan::{Action, Join, JoinStep, Node};
use crate::rows::batch::Var;
use crate::rows::bits::Bits;
use crate::{QueryError, Result};
use beam_sparql::algebra::{self, Name, Pattern, TermPattern, TriplePattern};
use foldhash::HashMap;
use oxrdf::vocab::rdf;

/// The items of one list of a search.
const ITEMS_MAX: usize = 256;

impl Compiler<'_> {
    /// Adds the searches among some triples, and returns the others. The parser has written lists
    /// as `rdf:first` and `rdf:rest`.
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
        if self.cx.setup.site == Site::Fragment {
            return Err(QueryError::Unsupported(
                "this api node does not know text:query: upgrade it".into(),
            ));
        }
        let mut cells = HashMap::from_iter(
            others.iter().filter_map(|triple| Some((cell_of(triple)?, &triple.object))),
        );
        let lists = Vec::from_iter(searches.iter().map(|search| {
            [&search.subject, &search.object].map(|list| take_items(list, &mut cells))
        }));
        let is_pattern =
            |triple: &TriplePattern| cell_of(triple).is_none_or(|cell| cells.contains_key(&cell));

        let mut preceding = self.preceding();
        let runs = triples.split(|triple| triple.predicate.as_str() == TEXT_QUERY);
        for (before, [results, arguments]) in runs.zip(lists) {
            for triple in before.iter().filter(|triple| is_pattern(triple)) {
                triple.variables(&mut |variable| preceding.certain.insert(self.var(variable)));
                self.settle()?;
            }
            preceding.certain |= &block.certain;
            preceding.maybe |= &preceding.certain;
            self.search(block, &results, &arguments, &preceding)?;
        }
        others.retain(|triple| is_pattern(triple));
        Ok(others)
    }

    fn search(
        &mut self,
        block: &mut Block,
        results: &[&TermPattern],
        arguments: &[&TermPattern],
        preceding: &Preceding,
    ) -> Result<()> {
        if results.len() > TextSearch::RESULTS || arguments.len() > ITEMS_MAX {
            let most = format!(
                "(?subject ?score ?literal ?graph ?property) as its results, and {ITEMS_MAX} \
                 arguments"
            );
            return Err(QueryError::Invalid(format!(
                "text:query has at most {most}: remove the others"
            )));
        }
        arguments
            .iter()
            .map(|argument| argument.ground())
            .collect::<Option<_>>()
            .map_or(Ok(()), TextSearch::check)?;
        let first = block.steps.len();
        let mut slots = |terms: &[&TermPattern]| {
            terms.iter().map(|term| self.slot(block, term)).collect::<Result<Vec<_>>>()
        };
        let (results, arguments) = (slots(results)?, slots(arguments)?);
        let graph = self.graph.filter(|graph| graph.var().is_some());
        let vars = &(&vars_of(&results) | &vars_of(&arguments))
            | &(&vars_of(graph.as_slice()) - &self.each_graph);

        let mut given = &preceding.certain | &vars_of(graph.as_slice());
        if !vars_of(&arguments).is_subset(&preceding.maybe) {
            // The search waits for a later pattern, after which no row shows what was bound before.
            given |= &preceding.maybe;
        }
        let observed = &(&vars_of(&results) & &preceding.maybe) - &given;
        let search = TextSearch {
            given: &given & &vars_of(&results),
            observed: observed.clone(),
            results,
            arguments,
            graph,
            graphs: self.current_graphs()?,
            known: Default::default(),
        };
        self.add(block, Action::Provider(Box::new(search)), vars);
        // A triple term among the results is taken apart after the search.
        block.steps[first..].reverse();
        if !observed.is_empty() {
            self.observers.insert(block.steps[first].number, observed);
        }
        self.settle()
    }

    /// `local` has a variable for each one that the clause binds, and then for each one that it
    /// notices.
    pub(super) fn service(
        &mut self,
        name: &Name,
        local: &Pattern,
        clause: &algebra::Service,
    ) -> Result<Block> {
        if let (Name::Iri(url), false) = (name, clause.is_silent) {
            self.cx
                .options
                .limits
                .web_for(url.as_str())
                .map_err(|error| error.of_clause("SERVICE", url.as_str()))?;
        }
        self.meter.take(clause.prologue.len() + clause.group.len())?;
        let mut vars = Vec::new();
        local.variables(&mut |variable| vars.push(self.var(variable)));
        let noticed = vars.split_off(clause.variables.len());
        let mut service = Service::new(self.name(name)?, clause.clone(), vars);
        service.outer_terms = self.outer_terms(clause, &noticed)?;
        let sensitive = service.witnesses();

        let preceding = self.preceding();
        let visible = &preceding.maybe | &preceding.compared;
        // A clause that waits for a later pattern to name its endpoint could get the bindings of
        // that pattern.
        if service.needs().is_subset(&visible) {
            service.sendable = &service.certain() & &visible;
        }
        let observed = &service.sendable | &(&service.needs() & &visible);

        let mut certain = vars_of(&[service.endpoint]);
        let maybe = &Bits::from_iter(service.vars.iter().copied()) | &certain;
        let binds = service.certain();
        if !clause.is_silent {
            certain |= &binds;
        }
        let steps =
            vec![self.step(Action::Provider(Box::new(service)), &maybe | &sensitive, binds)];
        self.observers.insert(steps[0].number, observed);
        Ok(Block { steps, certain, maybe, sensitive, ..Block::default() })
    }

    /// Finds the variables that affect a SERVICE clause and that the outer row of an EXISTS may
    /// bind.
    fn outer_terms(
        &mut self,
        clause: &algebra::Service,
        noticed: &[Var],
    ) -> Result<Vec<OuterTerm>> {
        let mut terms = Vec::new();
        for ((name, is_replaceable), var) in clause.noticed.iter().zip(noticed) {
            let Some(witness) = self.witness(*var) else { continue };
            if !is_replaceable {
                return Err(QueryError::Unsupported(format!(
                    "a SERVICE inside of EXISTS cannot take {name} from the outer row, because it \
                     has that variable in VALUES, a sub-select, MINUS or after AS: give the \
                     variable another name there"
                )));
            }
            terms.push(OuterTerm { name: name.clone(), var: *var, witness });
        }
        Ok(terms)
    }

    /// Any `rows` rows of a node are enough. Passes that on to each SERVICE whose rows all become
    /// rows of the node.
    pub(super) fn limit_services(&self, node: &mut Node, rows: usize) {
        if let Node::Join(join) = node
            && !self.observers.is_empty()
        {
            limit_last_step(join, &self.outer.maybe, rows);
        }
    }
}

/// A step with a SERVICE runs after all earlier ones, so only later steps could drop its rows.
fn limit_last_step(join: &mut Join, outside: &Bits, rows: usize) {
    let mut bound = outside.clone();
    let mut last = None;
    for step in &mut join.steps {
        let keeps_rows = match step.action {
            Action::Bind(var, _) => !bound.contains(var),
            Action::Correlated { mode, .. } => mode.keeps_rows(),
            _ => false,
        };
        let before = bound.clone();
        bound |= &step.mentions;
        if !keeps_rows {
            last = Some((step, before));
        }
    }
    match last {
        Some((JoinStep { action: Action::Provider(provider), .. }, _)) => {
            provider.set_demand(Demand::Any(rows))
        }
        Some((JoinStep { action: Action::Union(branches), .. }, before)) => {
            branches.iter_mut().for_each(|branch| limit_last_step(branch, &before, rows));
        }
        _ => {}
    }
}

/// The name of a blank node in a list, and `rdf:first` or `rdf:rest`.
type Cell<'t> = (&'t str, &'t str);

fn cell_of(triple: &TriplePattern) -> Option<Cell<'_>> {
    let TermPattern::Variable(node) = &triple.subject else { return None };
    let is_of_list =
        [rdf::FIRST, rdf::REST].iter().any(|own| own.as_str() == triple.predicate.as_str());
    (is_of_list && node.as_str().starts_with("_:"))
        .then(|| (node.as_str(), triple.predicate.as_str()))
}

/// A term that is no list stands for a list of itself.
fn take_items<'t>(
    list: &'t TermPattern,
    cells: &mut HashMap<Cell<'t>, &'t TermPattern>,
) -> Vec<&'t TermPattern> {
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
