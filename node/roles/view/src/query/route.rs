//! Chooses the order in which the facts of some keys are read.

use super::graphs::{Picker, cheaper_graphs};
use super::{Result, ViewData};
use beam_engine::{Id, IdRange, IdRanges, KeyTerms, Property, Read};
use beam_segments::Order;
use beam_wire::graphs::Graphs;
use beam_wire::{Fact, Range, Space, TermId};

/// Prefixes of an order, and what is kept of their facts.
pub struct Route<'a> {
    pub order: Order,
    /// The first `length` ids of each are the prefix. In the order by graph there are none, and the
    /// graphs are the keys.
    pub keys: Vec<[Id; 4]>,
    pub length: usize,
    /// A further column in which a row must agree with its key.
    pub compared: Option<usize>,
    /// The objects of a skip scan in the order by predicate.
    pub objects: Option<IdRanges>,
    pub graphs: &'a Graphs,
    /// A triple may be in several of the graphs, and is returned once.
    pub is_merged: bool,
    /// The id range of the terms that determine the partition; none for all.
    pub centres: Option<IdRange>,
}

impl<'a> Route<'a> {
    /// Also returns what picks the facts of the read, if the route has more.
    pub fn of(
        data: &ViewData,
        ids: KeyTerms<'_>,
        read: &'a Read,
    ) -> Result<(Route<'a>, Option<Picker>)> {
        let by_keys = |order| Route {
            is_merged: read.is_merged && read.graphs.are_several(),
            centres: data.centres(),
            ..Route::by_keys(order, read.given, &read.keys, &read.graphs)
        };
        if read.by_object || data.space == Some(Space::Object) {
            let route = by_keys(Order::Opsg);
            let has_more = route.length + route.compared.iter().len()
                < read.given.iter().filter(|is_given| **is_given).count();
            return Ok((route, has_more.then(|| Picker::new(read, false)).flatten()));
        }
        if read.extent.is_none() && cheaper_graphs(data, ids, read)?.is_some() {
            let route = by_keys(Order::Gspo);
            let picker = Picker::new(read, route.is_merged);
            return Ok((Route { keys: Vec::new(), length: 1, is_merged: false, ..route }, picker));
        }

        let skip_scan = |objects| Route { objects: Some(objects), ..by_keys(Order::Posg) };
        let route = match (read.given, &read.objects) {
            ([false, _, false], Some(objects)) => skip_scan(objects.clone()),
            ([false, true, _], _) => by_keys(Order::Posg),
            ([false, false, true], _) => {
                let objects = ids.term_ids(&Vec::from_iter(read.keys.iter().map(|key| key[2])))?;
                // The order by object has the facts of other subjects than those of a fragment.
                if data.space.is_some()
                    || objects.iter().any(|object| data.frequent().has_object(object))
                {
                    skip_scan(objects.into_iter().map(IdRange::only).collect())
                } else {
                    by_keys(Order::Opsg)
                }
            }
            _ => by_keys(Order::Spog),
        };
        Ok((route, None))
    }

    /// All triples of a property, whatever the id range is.
    pub fn of_property(property: Property<'a>) -> Route<'a> {
        let order = if property.by_object { Order::Opsg } else { Order::Posg };
        let key = [0, property.predicate, property.object.unwrap_or(0)];
        Route::by_keys(order, [false, true, property.object.is_some()], &[key], property.graphs)
    }

    fn by_keys(order: Order, given: [bool; 3], keys: &[[Id; 3]], graphs: &'a Graphs) -> Route<'a> {
        let [subject, predicate, object] = given;
        let length = order
            .permute([subject, predicate, object, false])
            .iter()
            .take_while(|is_given| **is_given)
            .count();
        let compared = match (order, given) {
            (Order::Spog, [true, false, true]) => Some(2),
            (Order::Opsg, [false, true, false]) if keys.len() == 1 => Some(1),
            _ => None,
        };
        let mut keys = Vec::from_iter(keys.iter().map(|[s, p, o]| order.permute([*s, *p, *o, 0])));
        keys.sort_unstable();
        if compared.is_none() {
            keys.dedup_by(|a, b| a[..length] == b[..length]);
        }
        Route {
            order,
            keys,
            length,
            compared,
            objects: None,
            graphs,
            is_merged: graphs.are_several(),
            centres: None,
        }
    }

    /// The column of the term that determines the partition.
    pub fn centre_column(&self) -> usize {
        match self.order {
            Order::Spog | Order::Opsg => 0,
            Order::Gspo => 1,
            Order::Posg => 2,
        }
    }

    /// Whether a fact with the prefix of a key is wanted, if only some points are.
    pub fn has(&self, fact: &Fact, key: &[TermId; 4], points: Option<Range>) -> bool {
        let terms = self.order.arrange(fact);
        let centre = &terms[self.centre_column()];
        self.graphs.contains(&fact.graph)
            && self.compared.is_none_or(|column| terms[column] == key[column])
            && self.objects.as_ref().is_none_or(|objects| objects.contains(&fact.object))
            && self.centres.is_none_or(|centres| centres.contains(centre))
            && points.is_none_or(|points| points.contains(centre.point()))
    }
}
