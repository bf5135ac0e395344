//! From columns of ids to values, and back.

use super::Context;
use super::slices::Slices;
use crate::Result;
use crate::limits::lock;
use crate::limits::tuning::BATCH_ROWS_PER_LOOKUP_KEY;
use crate::rows::batch::{Batch, KEY};
use crate::rows::bits::Bits;
use crate::rows::ids::{Id, UNBOUND};
use crate::rows::keys::{Inserted, KeySet};
use crate::rows::values::Scalar;
use crate::rows::values::digest::{digest, parse};
use beam_wire::TermId;
use beam_wire::term::Family;
use foldhash::HashMap;

impl Context<'_> {
    /// The values of terms, as far as they are known without texts.
    pub fn values_at_hand(&self, ids: &[Id]) -> Result<Vec<Scalar>> {
        self.derived(ids, Scalar::of_id, Family::has_values)
    }

    /// The same for LANG of each term.
    pub fn languages(&self, ids: &[Id]) -> Result<Vec<Scalar>> {
        let language = |term: TermId| {
            if term.is_literal() {
                term.language().map_or(Scalar::Unknown, Scalar::Term)
            } else {
                Scalar::Error
            }
        };
        let mut languages = self.derived(ids, language, |family| family == Family::LangString)?;
        let fetched = lock(&self.state.kept.languages);
        for (language, id) in languages
            .iter_mut()
            .zip(ids)
            .filter(|(language, _)| matches!(language, Scalar::Unknown))
        {
            *language = fetched.get(id).copied().map_or(Scalar::Unknown, Scalar::Term);
        }
        Ok(languages)
    }

    /// Asks the views for the languages in some columns. A few texts cost no more than their
    /// languages, and the result may need them.
    pub async fn fetch_languages(&self, batch: &Batch, vars: &Bits) -> Result<()> {
        let Some(views) = self.data.fragments() else { return Ok(()) };
        let mut ids =
            Vec::from_iter(vars.iter().filter_map(|var| batch.get(var)).flatten().copied());
        ids.sort_unstable();
        ids.dedup();
        let terms = self.ids.term_ids(&ids)?;
        let (ids, terms): (Vec<_>, Vec<_>) =
            ids.into_iter().zip(terms).filter(|(_, term)| term.language().is_none()).unzip();
        if ids.len() > self.full_rows().div_ceil(BATCH_ROWS_PER_LOOKUP_KEY) {
            let languages = ids.into_iter().zip(views.languages(terms).await?);
            *lock(&self.state.kept.languages) =
                languages.filter_map(|(id, language)| Some((id, language?))).collect();
            self.note("languages");
        }
        Ok(())
    }

    /// A function of the id of each term. Where that is unknown for a family that `has_digests`,
    /// the result is the term's digest.
    #[inline]
    pub fn derived(
        &self,
        ids: &[Id],
        function: impl Fn(TermId) -> Scalar,
        has_digests: impl Fn(Family) -> bool,
    ) -> Result<Vec<Scalar>> {
        let terms = self.ids.term_ids(ids)?;
        let mut unknown = Vec::new();
        let derive = |(row, (term, id)): (usize, (&TermId, &Id))| {
            let value = if *id == UNBOUND { Scalar::Error } else { function(*term) };
            if matches!(value, Scalar::Unknown) && has_digests(term.family()) {
                unknown.push(row);
            }
            value
        };
        let mut values = Vec::from_iter(terms.iter().zip(ids).enumerate().map(derive));
        if let Some(dictionary) = self.data.dictionary().filter(|_| !unknown.is_empty()) {
            let digests =
                dictionary.digests(&Vec::from_iter(unknown.iter().map(|row| ids[*row])), digest)?;
            for (row, digest) in unknown.into_iter().zip(digests) {
                values[row] = digest.map_or(Scalar::Unknown, Scalar::of_id);
            }
        }
        Ok(values)
    }

    /// The values of terms. Each literal that is not in canonical form is parsed once, if this node
    /// has its text.
    pub async fn values(&self, ids: &[Id]) -> Result<Vec<Scalar>> {
        let mut values = self.values_at_hand(ids)?;
        let unknown =
            Vec::from_iter((0..ids.len()).filter(|row| matches!(values[*row], Scalar::Unknown)));
        if unknown.is_empty() {
            return Ok(values);
        }
        let vars = Bits::from_iter([KEY]);
        let wanted =
            Batch::of(unknown.len()).with(KEY, unknown.iter().map(|row| ids[*row]).collect());
        let Inserted { numbers, firsts } = KeySet::new(&vars).insert(&wanted);
        let distinct = wanted.gather(&firsts);
        let mut slices = Slices::new(&distinct, vars);
        let mut parsed = Vec::with_capacity(distinct.len);
        while let Some((rows, terms)) = slices.next(self).await? {
            parsed.extend(
                rows.map(|row| terms.get(distinct.cell(KEY, row)).map_or(Scalar::Unknown, parse)),
            );
        }
        unknown
            .into_iter()
            .zip(numbers)
            .for_each(|(row, number)| values[row] = parsed[number as usize]);
        Ok(values)
    }

    /// The ids of computed terms, many of which are equal. None is unbound.
    pub fn number(&self, terms: impl Iterator<Item = Option<TermId>>) -> Result<Vec<Id>> {
        let mut positions = HashMap::default();
        let mut distinct = Vec::new();
        let mut position = |term @ TermId([kind, rest @ ..]): TermId| {
            if distinct.last() == Some(&term) {
                return distinct.len() as u32 - 1;
            }
            *positions.entry((u128::from_le_bytes(rest), kind)).or_insert_with(|| {
                distinct.push(term);
                distinct.len() as u32 - 1
            })
        };
        let column = Vec::from_iter(terms.map(|term| term.map_or(UNBOUND, &mut position)));
        let ids = self.ids.number(distinct)?;
        Ok(column
            .into_iter()
            .map(|position| ids.get(position as usize).copied().unwrap_or(UNBOUND))
            .collect())
    }
}
