//! SERVICE, as a bound join (Schwarte and others, "FedX", ISWC 2011).
//!
//! The keys of a batch go to the endpoint in a few [requests](request). A request that is too large
//! for the endpoint is halved. A key has only variables that precede the clause and that every
//! remote row binds; the others are compared here. A clause without keys is asked once, and its
//! rows are kept. Otherwise it holds the rows for one batch, because SILENT returns none of them
//! after a failure.

mod request;

use crate::Result;
use crate::algebra::bindings::service::{has_blank_node, remote_term};
use crate::context::Cx;
use crate::context::slices::{Slices, terms_of};
use crate::context::table::Table;
use crate::limits::lock;
use crate::limits::memory::Held;
use crate::limits::web::{Select, Selected, Solutions};
use crate::plan::cost::Cost;
use crate::plan::print::Printer;
use crate::plan::provider::{Demand, RowProvider};
use crate::rows::batch::{Batch, Rows, Var};
use crate::rows::bits::Bits;
use crate::rows::ids::UNBOUND;
use crate::rows::keys::KeySet;
use crate::rows::slot::Slot;
use async_fn_stream::try_fn_stream;
use beam_functions::term_bytes;
use beam_sparql::algebra;
use foldhash::HashMap;
use oxrdf::{Term, Variable};
use request::{Key, Layout, Request};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// The bindings of one request, and their size. Servers refuse forms of a few hundred kilobytes.
const BINDINGS_MAX: usize = 1000;
const BINDINGS_BYTES_MAX: usize = 100_000;
/// A call takes as long as a scan of so many facts. Without keys, it is taken to return the rows of
/// one request.
const CALL_WORK: f64 = 1e6;
/// Some stores read a LIMIT as a signed number of 32 bits.
const LIMIT_MAX: usize = i32::MAX as usize;
/// Handling a term takes as long as so many rows of ids.
const TERM_WORK: usize = 16;

pub struct Service {
    pub endpoint: Slot,
    /// The variables whose bindings the endpoint may get.
    pub sendable: Bits,
    clause: algebra::Service,
    /// For each variable of the clause.
    pub vars: Vec<Var>,
    pub outer_terms: Vec<OuterTerm>,
    demand: Demand,
    /// By endpoint.
    known: Mutex<HashMap<String, CachedResponse>>,
}

/// A variable in whose place the clause gets the term of the row around an EXISTS. Each such term
/// takes a call.
pub struct OuterTerm {
    pub name: Variable,
    pub var: Var,
    /// The variable that has the term, if the outer row has one.
    pub witness: Var,
}

/// The responses for one batch.
type Fetched = Arc<[Solutions]>;

/// What an endpoint is not asked again.
enum CachedResponse {
    FailedSilently,
    /// The endpoint's rows without bindings, and the limit with which they were asked for.
    Rows(Fetched, Option<usize>),
}

/// The keys of a batch, divided among requests.
struct Bindings {
    /// The positions of their terms among the variables of the clause.
    columns: Vec<usize>,
    requests: Vec<Vec<Key>>,
    _held: Held,
}

impl RowProvider for Service {
    fn needs(&self) -> Bits {
        self.endpoint.var().into_iter().collect()
    }

    fn cost(&self, _: Cx<'_>, bound: &Bits, rows: f64) -> Cost {
        let batch = BINDINGS_MAX as f64;
        match self.sendable.meets(bound) {
            true => Cost { rows, work: CALL_WORK * (rows / batch).ceil() },
            false => Cost { rows: rows * batch, work: 2.0 * CALL_WORK + rows * batch },
        }
    }

    fn set_demand(&mut self, demand: Demand) {
        self.demand = demand;
    }

    fn label(&self, printer: &Printer<'_>) -> Result<String> {
        Ok(format!(
            "service {}{}",
            printer.slot(self.endpoint)?,
            printer.vars(self.vars.iter().copied())
        ))
    }

    fn rows<'a>(&'a self, cx: Cx<'a>, input: &Table) -> Rows<'a> {
        let by_endpoint =
            Table::new(cx, input.keys(), &(&self.needs() | &(&self.witnesses() & input.on())));
        Box::pin(try_fn_stream(move |out| async move {
            let endpoints = by_endpoint.keys();
            for number in 0..endpoints.len {
                let endpoint = endpoints.slice(number..number + 1);
                let url = match terms_of(cx, &[self.endpoint], &endpoint).await?.remove(0) {
                    Term::NamedNode(iri) => iri.into_string(),
                    other => other.to_string(),
                };
                let keys = by_endpoint.rows.gather(by_endpoint.rows_of(number));
                let Some(fetched) = self.rows_at(cx, &url, keys).await? else {
                    out.emit(endpoint).await;
                    continue;
                };
                let batch_rows = cx.setup.batch_rows.min(BINDINGS_MAX);
                let chunks = Vec::from_iter(
                    fetched.iter().flat_map(|solutions| solutions.rows.chunks(batch_rows)),
                );
                for rows in chunks {
                    let mut batch = Batch::of(rows.len());
                    for (i, var) in self.vars.iter().enumerate() {
                        let ids = rows
                            .iter()
                            .map(|row| row[i].clone().map_or(Ok(UNBOUND), |term| cx.ids.add(term)));
                        batch = batch.with(*var, ids.collect::<Result<_>>()?);
                        cx.work(TERM_WORK * rows.len()).await;
                    }
                    for (var, column) in &endpoint.columns {
                        let same = vec![column[0]; batch.len];
                        batch = batch.bind(*var, same);
                    }
                    out.emit(batch).await;
                }
            }
            Ok(())
        }))
    }
}

impl Service {
    /// A clause that sends no bindings, and fetches all rows.
    pub fn new(endpoint: Slot, clause: algebra::Service, vars: Vec<Var>) -> Service {
        Service {
            endpoint,
            sendable: Bits::default(),
            clause,
            vars,
            outer_terms: Vec::new(),
            demand: Demand::All,
            known: Mutex::default(),
        }
    }

    /// The variables that every remote row binds.
    pub fn certain(&self) -> Bits {
        self.vars
            .iter()
            .zip(&self.clause.variables)
            .filter(|(_, (_, is_certain))| *is_certain)
            .map(|(var, _)| *var)
            .collect()
    }

    pub fn witnesses(&self) -> Bits {
        self.outer_terms.iter().map(|outer| outer.witness).collect()
    }

    /// The clause for some keys that have the same outer terms, and the keys without the variables
    /// that it has lost.
    async fn clause_for(
        &self,
        cx: Cx<'_>,
        keys: Batch,
    ) -> Result<(Cow<'_, algebra::Service>, Batch)> {
        let mut remaining = keys.vars();
        let mut terms = Vec::new();
        for OuterTerm { name, var, witness } in &self.outer_terms {
            if keys.get(*witness).is_some() {
                let term = terms_of(cx, &[Slot::Var(*witness)], &keys.slice(0..1)).await?.remove(0);
                terms.push((name, remote_term(term)));
                remaining = remaining.without(*var);
            }
        }
        if terms.is_empty() {
            return Ok((Cow::Borrowed(&self.clause), keys));
        }

        let copies = self.clause.group.matches(['?', '$']).count();
        let bytes: usize = terms.iter().map(|(_, term)| copies * term_bytes(term.as_ref())).sum();
        cx.resources.memory.hold("the bindings for SERVICE").resize(bytes)?;
        Ok((Cow::Owned(self.clause.with_terms(&terms)), keys.keep(&remaining)))
    }

    /// At least the rows that are needed for some keys; none after a silent failure.
    async fn rows_at(&self, cx: Cx<'_>, url: &str, keys: Batch) -> Result<Option<Fetched>> {
        let (clause, keys) = self.clause_for(cx, keys).await?;
        let sent = &self.sendable & &keys.vars();
        let is_for_all_keys = sent.is_empty() && matches!(clause, Cow::Borrowed(_));
        // Any number of remote rows may fail a comparison that is made here.
        let compared = &keys.vars() - &sent;
        let demand = if self.vars.iter().any(|var| compared.contains(*var)) {
            Demand::All
        } else {
            self.demand
        };
        let limit = limit_for(demand, 1);
        match lock(&self.known).get(url) {
            Some(CachedResponse::FailedSilently) => return Ok(None),
            Some(CachedResponse::Rows(rows, own))
                if is_for_all_keys && (own.is_none() || *own == limit) =>
            {
                return Ok(Some(rows.clone()));
            }
            _ => {}
        }

        let bindings = self.bindings(cx, &keys, &sent).await?;
        match fetch(cx, url, &clause, &bindings, demand).await {
            Ok(rows) => {
                if is_for_all_keys {
                    lock(&self.known).insert(url.into(), CachedResponse::Rows(rows.clone(), limit));
                }
                Ok(Some(rows))
            }
            Err(_) if self.clause.is_silent => {
                cx.note("failed");
                lock(&self.known).insert(url.into(), CachedResponse::FailedSilently);
                Ok(None)
            }
            Err(error) => Err(error.of_clause("SERVICE", url)),
        }
    }

    /// Divides distinct keys among requests. A blank node of this database is in no remote row.
    async fn bindings(&self, cx: Cx<'_>, keys: &Batch, sent: &Bits) -> Result<Bindings> {
        let columns = Vec::from_iter((0..self.vars.len()).filter(|i| sent.contains(self.vars[*i])));
        let mut held = cx.resources.memory.hold("the bindings for SERVICE");
        if columns.is_empty() {
            return Ok(Bindings { columns, requests: vec![vec![Key::new()]], _held: held });
        }

        let keys = KeySet::new(sent).unseen(keys);
        let mut slices = Slices::new(&keys, sent.clone());
        let mut requests = Vec::new();
        // The request of each layout that has room, and the size of its keys.
        let mut open: BTreeMap<Layout, (Vec<Key>, usize)> = BTreeMap::new();
        let mut held_bytes = 0;
        while let Some((rows, terms)) = slices.next(cx).await? {
            cx.work(TERM_WORK * rows.len()).await;
            for row in rows {
                let key = columns
                    .iter()
                    .map(|i| terms.term(keys.cell(self.vars[*i], row)))
                    .collect::<Result<Key>>()?;
                if key.iter().any(has_blank_node) {
                    continue;
                }
                let key_bytes: usize = key.iter().map(|term| term.to_string().len()).sum();
                held_bytes += size_of::<Key>() + size_of_val(&*key) + key_bytes;
                held.resize(held_bytes)?;

                let (request, bytes) = open.entry(Layout::of(&key)).or_default();
                if request.len() == BINDINGS_MAX || *bytes >= BINDINGS_BYTES_MAX {
                    requests.push(std::mem::take(request));
                    *bytes = 0;
                }
                request.push(key);
                *bytes += key_bytes;
            }
        }
        requests.extend(open.into_values().map(|(request, _)| request));

        // The rows with blank nodes remain if the endpoint fails, so it is called without a key.
        if requests.is_empty() && self.clause.is_silent {
            requests.push(Vec::new());
        }
        Ok(Bindings { columns, requests, _held: held })
    }
}

async fn fetch(
    cx: Cx<'_>,
    url: &str,
    clause: &algebra::Service,
    bindings: &Bindings,
    mut demand: Demand,
) -> Result<Fetched> {
    let web = cx.options.limits.web_for(url)?;
    let mut pending = Vec::from_iter(bindings.requests.iter().rev().map(Vec::as_slice));
    let mut fetched = Vec::new();
    while !matches!(demand, Demand::Any(0))
        && let Some(keys) = pending.pop()
    {
        let request = Request::new(clause, &bindings.columns, keys, limit_for(demand, keys.len()));
        let select = Select {
            text: request.text(),
            variables: request.variables(),
            rows_max: request.rows_max(),
        };
        match web.select(url, select, cx.resources.memory.clone()).await? {
            Selected::Complete(mut solutions) => {
                match_keys(cx, &request, &bindings.columns, &mut solutions).await?;
                if let Demand::Any(missing) = &mut demand {
                    *missing = missing.saturating_sub(solutions.rows.len());
                }
                fetched.push(solutions);
            }
            Selected::TooLarge(error) if keys.len() <= 1 => return Err(error),
            Selected::TooLarge(_) => {
                cx.note("split");
                let (first, second) = keys.split_at(keys.len() / 2);
                pending.extend([second, first]);
            }
        }
    }
    Ok(fetched.into())
}

/// The LIMIT of a request with so many keys.
fn limit_for(demand: Demand, keys: usize) -> Option<usize> {
    match demand {
        Demand::Any(rows) if rows <= LIMIT_MAX => Some(rows),
        Demand::OneForEachKey if keys == 1 => Some(1),
        _ => None,
    }
}

/// Gives each row its key as that was sent. Rows with other keys are dropped, since another request
/// may have them too.
async fn match_keys(
    cx: Cx<'_>,
    request: &Request<'_>,
    columns: &[usize],
    solutions: &mut Solutions,
) -> Result<()> {
    let keys = request.key_set();
    let Solutions { rows, held } = solutions;
    let mut kept = 0;
    for position in 0..rows.len() {
        cx.work(1 + TERM_WORK * columns.len()).await;
        let key = request.key_of(&rows[position])?;
        if !keys.contains(&key) {
            continue;
        }
        let key = Key::from_iter(key.into_iter().cloned());
        for (column, term) in columns.iter().zip(key) {
            let cell = &mut rows[position][*column];
            if cell.as_ref() != Some(&term) {
                held.grow(term_bytes(term.as_ref()))?;
                *cell = Some(term);
            }
        }
        rows.swap(kept, position);
        kept += 1;
    }
    rows.truncate(kept);
    Ok(())
}
