//! Counts the views that run one request, and those that were lost while they did. No I/O.
//!
//! There are [`NODES_MAX`] places. A view takes one while it has a call of the request, and a lost
//! view keeps its place. The first place is free to take. The client must grant the second, because
//! it may have sent the request to another api node as well.
//!
//! The fragments of a query go to all partitions at once. If a fragment is known to be harmless,
//! these calls *share* a place.

use beam_wire::Name;
use beam_wire::message::contain::NODES_MAX;

/// Identifies a place that was taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlaceId(u32);

/// The places of one request.
#[derive(Debug, Default)]
pub struct Places {
    taken: Vec<ViewReservation>,
    lost: Vec<Name>,
    /// Another api node has had the request before.
    is_retry: bool,
    next_id: u32,
    /// Calls in older places have gone to the process that was lost, and not to a restarted one.
    first_id_after_loss: u32,
}

#[derive(Debug)]
struct ViewReservation {
    id: PlaceId,
    view: Name,
    calls: u32,
    is_granted: bool,
}

impl Places {
    pub fn new(is_retry: bool) -> Places {
        Places { is_retry, ..Places::default() }
    }

    /// A place for a call that needs no check and no grant: that of its view, a shared one, or the
    /// first.
    pub fn enter(&mut self, view: &Name, shares: bool) -> Option<PlaceId> {
        if self.is_exhausted() {
            return None;
        }
        let fits =
            |place: &&mut ViewReservation| place.is_granted && (shares || place.view == *view);
        if let Some(place) = self.taken.iter_mut().find(fits) {
            place.calls += 1;
            return Some(place.id);
        }
        (self.is_empty() && !self.is_retry).then(|| self.take(view, true))
    }

    /// A place for a view that has just shown that it is alive, and whether the client must still
    /// grant it.
    pub fn reserve(&mut self, view: &Name) -> Option<(PlaceId, bool)> {
        let is_first = self.is_empty();
        self.has_room().then(|| (self.take(view, is_first), !is_first))
    }

    /// Takes a place, whatever the count: the view runs the request already.
    pub fn take(&mut self, view: &Name, is_granted: bool) -> PlaceId {
        let id = PlaceId(self.next_id);
        self.next_id += 1;
        self.taken.push(ViewReservation { id, view: view.clone(), calls: 1, is_granted });
        id
    }

    /// The client has granted a reserved place.
    pub fn grant(&mut self, id: PlaceId) {
        self.taken
            .iter_mut()
            .filter(|place| place.id == id)
            .for_each(|place| place.is_granted = true);
    }

    /// A call has ended.
    pub fn leave(&mut self, id: PlaceId) {
        self.taken.iter_mut().filter(|place| place.id == id).for_each(|place| place.calls -= 1);
        self.taken.retain(|place| place.calls > 0);
    }

    /// The view of a call was lost. Of the calls that share a place, only the first loss counts:
    /// their views were not checked, and may have been dead before.
    pub fn lose(&mut self, id: PlaceId, view: &Name) {
        let was_taken = self.taken.extract_if(.., |place| place.id == id).count() > 0;
        let is_known = self.lost.contains(view) && id.0 < self.first_id_after_loss;
        if was_taken && !is_known {
            self.lost.push(view.clone());
            self.first_id_after_loss = self.next_id;
        }
    }

    /// Views have answered a fragment. Further ones need no check only because the request is a
    /// retry.
    pub fn answered(&mut self) {
        self.is_retry = false;
    }

    /// The client has counted these lost nodes, with those of other api nodes.
    pub fn stop(&mut self, lost: Vec<Name>) {
        self.lost = lost;
    }

    pub fn is_empty(&self) -> bool {
        self.count() == 0
    }

    pub fn has_room(&self) -> bool {
        self.count() < NODES_MAX
    }

    /// Whether the request must end.
    pub fn is_exhausted(&self) -> bool {
        self.lost.len() >= NODES_MAX
    }

    pub fn running(&self) -> Vec<Name> {
        self.taken.iter().map(|place| place.view.clone()).collect()
    }

    pub fn lost(&self) -> &[Name] {
        &self.lost
    }

    fn count(&self) -> usize {
        self.taken.len() + self.lost.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn views() -> [Name; 3] {
        ["a", "b", "c"].map(|view| Name::new(view).unwrap())
    }

    #[test]
    fn a_third_view_waits_until_one_of_two_has_answered() {
        let ([a, b, c], mut places) = (views(), Places::new(false));
        let first = places.enter(&a, false).unwrap();
        assert_eq!(places.enter(&b, false), None);
        let (second, needs_grant) = places.reserve(&b).unwrap();
        assert!(needs_grant && places.enter(&b, false).is_none());
        places.grant(second);
        assert_eq!((places.enter(&b, false), places.reserve(&c)), (Some(second), None));
        places.leave(first);
        assert!(places.reserve(&c).is_some());
    }

    #[test]
    fn a_view_that_is_lost_twice_ends_the_request() {
        let ([a, b, _], mut places) = (views(), Places::new(false));
        let calls = [(); 2].map(|()| places.enter(&a, false).unwrap());
        calls.into_iter().for_each(|call| places.lose(call, &a));
        assert!(!places.is_exhausted(), "both calls were of one process");
        let (again, _) = places.reserve(&a).unwrap();
        places.lose(again, &a);
        assert!(
            places.is_exhausted()
                && places.enter(&b, true).is_none()
                && places.reserve(&b).is_none()
        );
    }

    #[test]
    fn harmless_fragments_share_a_place() {
        let (views, mut places) = (views(), Places::new(false));
        let calls = views.each_ref().map(|view| places.enter(view, true).unwrap());
        calls.into_iter().zip(&views).for_each(|(call, view)| places.lose(call, view));
        assert_eq!(places.lost(), &views[..1]);
    }

    #[test]
    fn the_first_view_of_a_retry_is_checked_but_needs_no_grant() {
        let ([a, ..], mut places) = (views(), Places::new(true));
        assert_eq!(places.enter(&a, true), None);
        assert!(matches!(places.reserve(&a), Some((_, false))));
    }
}
