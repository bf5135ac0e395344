//! A rising map from the local ids of a merge's input to merged ids, in 1.3 bytes for each id.

const GROUP_IDS: usize = 12;
/// Set in the start of a group whose ids are too far apart for its offsets. The other bits are then
/// its position in `wide`.
const WIDE: u32 = 1 << 31;

/// The merged ids of consecutive local ids, as distances from the first.
#[derive(Clone, Copy)]
struct Group {
    start: u32,
    offsets: [u8; GROUP_IDS],
}

/// Merged ids are below 2³¹.
#[derive(Default)]
pub(crate) struct IdMap {
    groups: Vec<Group>,
    wide: Vec<[u32; GROUP_IDS]>,
    len: usize,
}

impl IdMap {
    pub fn with_capacity(ids: usize) -> IdMap {
        IdMap { groups: Vec::with_capacity(ids.div_ceil(GROUP_IDS)), ..IdMap::default() }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    /// Maps the next local id.
    pub fn push(&mut self, merged: u32) {
        let slot = self.len % GROUP_IDS;
        self.len += 1;
        if slot == 0 {
            return self.groups.push(Group { start: merged, offsets: [0; GROUP_IDS] });
        }
        let group = self.groups.last_mut().expect("the first id has added one");
        if group.start & WIDE == 0 {
            if let Ok(offset) = u8::try_from(merged - group.start) {
                group.offsets[slot] = offset;
                return;
            }
            self.wide.push(group.offsets.map(|offset| group.start + u32::from(offset)));
            group.start = WIDE | (self.wide.len() as u32 - 1);
        }
        self.wide[(group.start & !WIDE) as usize][slot] = merged;
    }

    #[inline]
    pub fn get(&self, local: u32) -> u32 {
        let (group, slot) = (&self.groups[local as usize / GROUP_IDS], local as usize % GROUP_IDS);
        match group.start & WIDE {
            0 => group.start + u32::from(group.offsets[slot]),
            _ => self.wide[(group.start & !WIDE) as usize][slot],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn near_and_far_ids_are_read_back() {
        let steps = (0..1000).map(|i| [1, 2, 23, 255, 256, 70_000][i * i / 97 % 6]);
        let merged: Vec<u32> =
            steps.scan(0, |sum, step| Some(std::mem::replace(sum, *sum + step))).collect();
        let mut map = IdMap::default();
        merged.iter().for_each(|id| map.push(*id));
        assert!((0..1000).map(|local| map.get(local)).eq(merged));
        assert!((1..map.groups.len()).contains(&map.wide.len()), "both kinds of groups occur");
    }
}
