//! The changes of shapes and settings that a revert leaves in effect.

use crate::{
    Client, ClientError, LoadId, Position, Revert, SETTINGS_GRAPH, SHAPES_GRAPH, Subset, Term,
    Version,
};
use beam_wire::settings::PREFIX;
use beam_wire::{ClientRole, TermId};
use std::collections::BTreeMap;

/// Changes of the shapes or of the settings that are still in effect. An admin's revert of their
/// graph undoes them.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NotUndone {
    /// [`SHAPES_GRAPH`] or [`SETTINGS_GRAPH`].
    pub graph: &'static str,
    /// The number of inserted and deleted facts.
    pub changes: u64,
    /// Whether all of them only add prefixes, as loads do.
    pub are_new_prefixes: bool,
}

impl Client {
    /// Whether this client's revert undoes shapes and settings, too. That takes an admin's
    /// certificate; for a client that acts [for a user](Client::on_behalf_of), see
    /// [`Subset::reverts_settings`].
    pub fn reverts_settings(&self, revert: &Revert) -> bool {
        let role = self.inner().peers.endpoint().tls().identity.client_role();
        role == Some(ClientRole::Admin) && revert.subset.reverts_settings(self.user.as_ref())
    }

    /// Lists the changes of shapes and settings in the range of a revert that are still in effect.
    /// The list is empty if the revert names a graph.
    ///
    /// # Errors
    /// As [`Client::difference`].
    pub async fn not_undone(&self, revert: &Revert) -> Result<Vec<NotUndone>, ClientError> {
        self.not_undone_of(None, revert).await
    }

    async fn in_effect(
        &self,
        load: Option<LoadId>,
        revert: &Revert,
        graph: &'static str,
        subject: Option<Term>,
        now: Version,
    ) -> Result<Option<NotUndone>, ClientError> {
        let subset = Subset { graph: Some(Term::Iri(graph.into())), subject };
        // For each changed fact, whether it adds a prefix.
        let mut changed = BTreeMap::new();
        let mut earlier = self.difference_of(load, revert.after, revert.until, &subset).await?;
        while let Some(change) = earlier.next().await? {
            let is_prefix = matches!(&change.fact[1], Term::Iri(iri) if iri.starts_with(PREFIX));
            changed.insert(change.fact.each_ref().map(TermId::of), change.inserted && is_prefix);
        }
        if changed.is_empty() {
            return Ok(None);
        }

        let mut later = self.difference(revert.until, now, &subset).await?;
        while let Some(change) = later.next().await? {
            changed.remove(&change.fact.each_ref().map(TermId::of));
        }
        let changes = changed.len() as u64;
        let are_new_prefixes = changed.values().all(|adds_prefix| *adds_prefix);
        Ok((changes > 0).then_some(NotUndone { graph, changes, are_new_prefixes }))
    }

    /// As [`Client::not_undone`], for [`Client::revert_of`].
    ///
    /// # Errors
    /// As [`Client::difference`].
    pub async fn not_undone_of(
        &self,
        load: Option<LoadId>,
        revert: &Revert,
    ) -> Result<Vec<NotUndone>, ClientError> {
        if revert.subset.only_graph().is_some() {
            return Ok(Vec::new());
        }
        let now = self.version_of(Position::Latest).await?.version;
        let subject = &revert.subset.subject;
        let mut found =
            Vec::from_iter(self.in_effect(load, revert, SHAPES_GRAPH, subject.clone(), now).await?);

        // Receipts have other subjects.
        let settings = Term::Iri(SETTINGS_GRAPH.into());
        if subject.as_ref().is_none_or(|subject| *subject == settings) {
            found.extend(self.in_effect(load, revert, SETTINGS_GRAPH, Some(settings), now).await?);
        }
        Ok(found)
    }
}
