//! The text of a [`Dataset`](crate::dataset::Dataset) as a stream, for more copies than fit on a
//! disk.

use crate::dataset::{Texts, for_copies};
use anyhow::Result;
use beam_rdf::read::Format;
use beam_rdf::write::Triples;
use std::io::{self, Cursor, Read};
use std::path::Path;

/// Stands for the suffix of a copy's names.
const MARK: &str = "-number_of_the_copy";

pub struct Copies {
    /// The text of a copy, divided at its marks.
    pieces: Vec<Box<str>>,
    current: Cursor<Vec<u8>>,
    /// The numbers of the copies that follow.
    later: std::ops::Range<u32>,
}

impl Copies {
    /// Also returns the number of facts in all copies.
    pub fn of(file: &Path, copies: u32, texts: Texts) -> Result<(Copies, u64)> {
        let (mut triples, mut facts) = (Triples::start(Format::NTriples, Vec::new()), 0);
        for_copies(
            file,
            &[MARK.into()],
            texts,
            |_| true,
            |fact| {
                facts += 1;
                Ok(triples.write(&[fact])?)
            },
        )?;

        let mut text = String::from_utf8(triples.finish()?)?;
        let original_bytes = text.split_inclusive('\n').take(facts / 2).map(str::len).sum();
        let pieces = text[original_bytes..].split(MARK).map(Box::from).collect();
        text.truncate(original_bytes);
        let stream = Copies { pieces, current: Cursor::new(text.into()), later: 1..copies };
        Ok((stream, facts as u64 / 2 * u64::from(copies)))
    }
}

impl Read for Copies {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.current.position() == self.current.get_ref().len() as u64
            && let Some(number) = self.later.next()
        {
            let (text, suffix) = (self.current.get_mut(), format!("-{number}"));
            text.clear();
            for piece in &self.pieces {
                text.extend_from_slice(piece.as_bytes());
                text.extend_from_slice(suffix.as_bytes());
            }
            text.truncate(text.len() - suffix.len());
            self.current.set_position(0);
        }
        self.current.read(into)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dataset::Dataset;

    #[test]
    fn the_stream_is_the_file_of_a_dataset() {
        let file = tempfile::NamedTempFile::with_suffix(".nt").unwrap();
        std::fs::write(
            &file,
            "<x:a> <x:p> _:b .\n_:b <x:p> \"one\\n\" .\n<x:a> <x:p> <x:class> .\n",
        )
        .unwrap();
        let (stream, facts) = Copies::of(file.path(), 12, Texts::Shared).unwrap();
        let dataset = Dataset::write(file.path(), 12).unwrap();
        assert_eq!(
            io::read_to_string(stream).unwrap(),
            std::fs::read_to_string(dataset.file()).unwrap()
        );
        assert_eq!(facts, 36);
    }

    #[test]
    fn a_copy_can_have_its_own_texts_but_shares_numbers_and_the_vocabulary() {
        let file = tempfile::NamedTempFile::with_suffix(".ttl").unwrap();
        let kinds = String::from_iter((0..100).map(|i| format!("<x:{i}> <x:kind> 'noun' . ")));
        std::fs::write(&file, format!("{kinds} <x:a> <x:p> 'dog'@en, 7 .")).unwrap();
        let text = io::read_to_string(Copies::of(file.path(), 3, Texts::Own).unwrap().0).unwrap();
        let counts = [r#""noun""#, r#""7""#, r#""dog"@en"#, r#""-2 dog"@en"#]
            .map(|term| text.matches(term).count());
        assert_eq!(counts, [300, 3, 1, 1]);
    }
}
