//! Counts the views that run one request, and those that were lost while they did. No I/O.
//!
//! There are [`NODES_MAX`] slots. A view takes one while it has a call of the request, and a lost
//! view keeps its slot. The first slot is free to take. The client must grant the second, because
//! it may have sent the request to another api node as well.
//!
//! The fragments of a query go to all partitions at once. If a fragment is known to be harmless,
//! these calls *share* a slot.

use beam_wire::Name;
use beam_wire::message::contain::NODES_MAX;

/// Identifies a slot that was taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlotId(u32);

/// The slots of one request.
#[derive(Debug, Default)]
pub struct Slots {
    taken: Vec<ViewReservation>,
    lost: Vec<Name>,
    /// Another api node has had the request before.
    is_retry: bool,
    next_id: u32,
    /// Calls in older slots have gone to the process that was lost, and not to a restarted one.
    first_id_after_loss: u32,
}

#[derive(Debug)]
struct ViewReservation {
    id: SlotId,
    view: Name,
    calls: u32,
    is_granted: bool,
}

impl Slots {
    pub fn new(is_retry: bool) -> Slots {
        Slots { is_retry, ..Slots::default() }
    }

    /// A slot for a call that needs no check and no grant: that of its view, a shared one, or the
    /// first.
    pub fn enter(&mut self, view: &Name, shares: bool) -> Option<SlotId> {
        if self.is_exhausted() {
            return None;
        }
        let fits = |slot: &&mut ViewReservation| slot.is_granted && (shares || slot.view == *view);
        if let Some(slot) = self.taken.iter_mut().find(fits) {
            slot.calls += 1;
            return Some(slot.id);
        }
        (self.is_empty() && !self.is_retry).then(|| self.take(view, true))
    }

    /// A slot for a view that has just shown that it is alive, and whether the client must still
    /// grant it.
    pub fn reserve(&mut self, view: &Name) -> Option<(SlotId, bool)> {
        let is_first = self.is_empty();
        self.has_room().then(|| (self.take(view, is_first), !is_first))
    }

    /// Takes a slot, whatever the count: the view runs the request already.
    pub fn take(&mut self, view: &Name, is_granted: bool) -> SlotId {
        let id = SlotId(self.next_id);
        self.next_id += 1;
        self.taken.push(ViewReservation { id, view: view.clone(), calls: 1, is_granted });
        id
    }

    /// The client has granted a reserved slot.
    pub fn grant(&mut self, id: SlotId) {
        self.taken.iter_mut().filter(|slot| slot.id == id).for_each(|slot| slot.is_granted = true);
    }

    /// A call has ended.
    pub fn leave(&mut self, id: SlotId) {
        self.taken.iter_mut().filter(|slot| slot.id == id).for_each(|slot| slot.calls -= 1);
        self.taken.retain(|slot| slot.calls > 0);
    }

    /// The view of a call was lost. Of the calls that share a slot, only the first loss counts:
    /// their views were not checked, and may have been dead before.
    pub fn lose(&mut self, id: SlotId, view: &Name) {
        let was_taken = self.taken.extract_if(.., |slot| slot.id == id).count() > 0;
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
        self.taken.iter().map(|slot| slot.view.clone()).collect()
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
        let ([a, b, c], mut slots) = (views(), Slots::new(false));
        let first = slots.enter(&a, false).unwrap();
        assert_eq!(slots.enter(&b, false), None);
        let (second, needs_grant) = slots.reserve(&b).unwrap();
        assert!(needs_grant && slots.enter(&b, false).is_none());
        slots.grant(second);
        assert_eq!((slots.enter(&b, false), slots.reserve(&c)), (Some(second), None));
        slots.leave(first);
        assert!(slots.reserve(&c).is_some());
    }

    #[test]
    fn a_view_that_is_lost_twice_ends_the_request() {
        let ([a, b, _], mut slots) = (views(), Slots::new(false));
        let calls = [(); 2].map(|()| slots.enter(&a, false).unwrap());
        calls.into_iter().for_each(|call| slots.lose(call, &a));
        assert!(!slots.is_exhausted(), "both calls were of one process");
        let (again, _) = slots.reserve(&a).unwrap();
        slots.lose(again, &a);
        assert!(
            slots.is_exhausted() && slots.enter(&b, true).is_none() && slots.reserve(&b).is_none()
        );
    }

    #[test]
    fn harmless_fragments_share_a_place() {
        let (views, mut slots) = (views(), Slots::new(false));
        let calls = views.each_ref().map(|view| slots.enter(view, true).unwrap());
        calls.into_iter().zip(&views).for_each(|(call, view)| slots.lose(call, view));
        assert_eq!(slots.lost(), &views[..1]);
    }

    #[test]
    fn the_first_view_of_a_retry_is_checked_but_needs_no_grant() {
        let ([a, ..], mut slots) = (views(), Slots::new(true));
        assert_eq!(slots.enter(&a, true), None);
        assert!(matches!(slots.reserve(&a), Some((_, false))));
    }
}
