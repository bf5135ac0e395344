//! How long a text gets when its entities are replaced. Entities may consist of others, so a few lines can stand for gigabytes.

use std::collections::HashMap;

/// All entities of a document together. They abbreviate namespaces, and are expanded again for each part of it.
pub(super) const ENTITIES_BYTES_MAX: usize = 1 << 20;

#[derive(Default)]
pub(super) struct Entities {
    /// The length of each entity.
    lengths: HashMap<Vec<u8>, usize>,
    bytes: usize,
}

impl Entities {
    /// Those of a DOCTYPE; none if they exceed [`ENTITIES_BYTES_MAX`]. Invalid declarations are left to the parser.
    pub(super) fn of(doctype: &[u8]) -> Option<Entities> {
        let mut entities = Entities::default();
        for declaration in String::from_utf8_lossy(doctype).split("<!ENTITY").skip(1).map(str::trim_start) {
            let declaration = declaration.strip_prefix('%').unwrap_or(declaration).trim_start();
            let Some((name, rest)) = declaration.split_once(|c: char| c.is_ascii_whitespace()) else { continue };
            let bytes = entities.expanded(rest.split('"').nth(1).unwrap_or_default().as_bytes());
            entities.bytes = entities.bytes.checked_add(bytes).filter(|all| *all <= ENTITIES_BYTES_MAX)?;
            entities.lengths.insert(name.into(), bytes);
        }
        Some(entities)
    }

    /// The bytes of all entities together.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// At most this many bytes.
    pub(super) fn expanded(&self, text: &[u8]) -> usize {
        if self.lengths.is_empty() {
            return text.len();
        }
        let names = text.split(|byte| *byte == b'&').skip(1).filter_map(|rest| rest.split(|byte| *byte == b';').next());
        names.filter_map(|name| self.lengths.get(name)).fold(text.len(), |sum, bytes| sum.saturating_add(*bytes))
    }
}
