//! Chooses the order in which the facts of some keys are read.

use super::graphs::{Picker, cheaper_graphs};
use super::{Result, ViewData};
use beam_engine::{Dictionary, Id, IdRange, IdRanges, KeyTerms, Read};
use beam_segments::Order;
use beam_wire::Space;

/// Prefixes of an order, and what is kept of their facts.
pub struct Route {
    pub order: Order,
    /// Ascending. The first `length` ids of each are the prefix. A graph that the base lacks is numbered after the
    /// ids of the base, by its position in the read.
    pub keys: Vec<[Id; 4]>,
    pub length: usize,
    /// It picks the facts of the read's keys, if the prefixes have more.
    pub picker: Option<Picker>,
    /// The objects of a skip scan in the order by predicate.
    pub objects: Option<IdRanges>,
}

impl Route {
    pub fn of(data: &ViewData, ids: KeyTerms<'_>, read: &Read) -> Result<Route> {
        if data.space == Some(Space::Object) {
            let route = Route::by_keys(Order::Opsg, read);
            let has_more = route.length < read.given.iter().filter(|is_given| **is_given).count();
            return Ok(Route { picker: has_more.then(|| Picker::new(read, false)).flatten(), ..route });
        }
        if let Some(graphs) = cheaper_graphs(data, ids, read)? {
            let numbered = data.search(graphs)?.into_iter().zip(data.ids()..);
            let mut keys = Vec::from_iter(numbered.map(|(local, by_position)| [local.unwrap_or(by_position), 0, 0, 0]));
            keys.sort_unstable();
            let picker = Picker::new(read, read.is_merged && read.graphs.are_several());
            return Ok(Route { order: Order::Gspo, keys, length: 1, picker, objects: None });
        }
        let skip_scan = |objects| Route { objects: Some(objects), ..Route::by_keys(Order::Posg, read) };
        Ok(match (read.given, &read.objects) {
            _ if read.by_object => Route::by_keys(Order::Opsg, read),
            ([false, _, false], Some(objects)) => skip_scan(objects.clone()),
            ([false, true, _], _) => Route::by_keys(Order::Posg, read),
            // The order by object has the facts of other subjects than those of a fragment.
            ([false, false, true], _) if data.space.is_some() => {
                let objects = ids.term_ids(&Vec::from_iter(read.keys.iter().map(|key| key[2])))?;
                skip_scan(objects.into_iter().map(IdRange::only).collect())
            }
            ([false, false, true], _) => Route::by_keys(Order::Opsg, read),
            _ => Route::by_keys(Order::Spog, read),
        })
    }

    fn by_keys(order: Order, read: &Read) -> Route {
        let [subject, predicate, object] = read.given;
        let length =
            order.permute([subject, predicate, object, false]).iter().take_while(|is_given| **is_given).count();
        let mut keys = Vec::from_iter(read.keys.iter().map(|[s, p, o]| order.permute([*s, *p, *o, 0])));
        keys.sort_unstable();
        // In the order by subject, the reader compares the object of each key by itself.
        if order != Order::Spog {
            keys.dedup_by(|a, b| a[..length] == b[..length]);
        }
        Route { order, keys, length, picker: None, objects: None }
    }
}
