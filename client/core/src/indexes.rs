//! Text indexes, which make `text:query` fast, and spatial indexes, which do that for the functions
//! of GeoSPARQL.

use crate::client::Client;
use crate::error::ClientError;
use crate::report::Notice;
use crate::settings::setting;
use crate::statement::Statement;
use beam_wire::message::indexes::{AllIndexes, ApiAllIndexes, BuildProgress};
use beam_wire::message::search::Indexes;
use beam_wire::own::own_statement;
use beam_wire::settings::{Analyzer, IndexDefinition, SPATIAL_INDEX, TextIndex};
use beam_wire::{Name, Position, Term, TermId, Version};

/// No distance is negative, so an index proposes hardly more than the objects that cannot be
/// measured.
const MEETS_NOTHING: &str = "SELECT (COUNT(*) AS ?n) { { ?s ?p ?o } \
    UNION { GRAPH ?g { ?s ?p ?o } } \
    FILTER(<http://www.opengis.net/def/function/geosparql/metricDistance>(?o, \
    'POINT(-123.4 -48.9)'^^<http://www.opengis.net/ont/geosparql#wktLiteral>) < 0) }";

/// The indexes of a database, and how far its views have built them.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct IndexList {
    /// The version of the definitions.
    pub version: Version,
    /// The text indexes and then the spatial indexes, each by their predicates.
    pub indexes: Vec<IndexStatus>,
    /// The view nodes whose progress is not known for some index, each with the reason.
    pub unknown: Vec<(Name, String)>,
}

/// One index in all views.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct IndexStatus {
    /// The kind of the index.
    pub kind: IndexKind,
    /// The predicate whose objects the index has.
    pub predicate: String,
    /// How far the slowest view has built the index. The index is ready at 100. None if no view has
    /// reported it.
    pub percent: Option<u64>,
    /// The size of the index's files in all views together.
    pub bytes: u64,
}

/// A kind of index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum IndexKind {
    /// A text index with its analyzer.
    Text(Analyzer),
    /// A spatial index.
    Spatial,
}

impl Client {
    /// Defines the text index of a predicate, gives it another analyzer, or with none drops it.
    /// Searches use that analyzer from the returned version on. Views build the index in the
    /// background: see [`Client::text_indexes`].
    ///
    /// # Errors
    /// As [`Client::set_union_default_graph`]; [`ClientError::Term`] if the predicate is no IRI.
    pub async fn set_text_index(
        &self,
        predicate: &str,
        analyzer: impl Into<Option<Analyzer>>,
    ) -> Result<Version, ClientError> {
        Term::Iri(predicate.into()).check()?;
        let fact = |analyzer: Analyzer| setting(&format!("<{}> <{predicate}>", analyzer.setting()));
        let old = Analyzer::ALL.map(fact).join(" ");
        let new = analyzer.into().map(fact).unwrap_or_default();
        let sparql = format!("DELETE DATA {{ {old} }} ; INSERT DATA {{ {new} }}");
        Ok(self.update(&own_statement(&sparql)).await?.version)
    }

    /// How far each view node has built each text index. Views that did not know of an index yet
    /// begin with it now.
    ///
    /// # Errors
    /// As [`Client::api_load`].
    pub async fn text_indexes(&self) -> Result<Indexes, ClientError> {
        self.ask_any(&ApiAllIndexes).await.map(AllIndexes::of_text_indexes)
    }

    /// Defines or drops the spatial index of a predicate, such as `geo:asWKT`. No answer depends on
    /// the index. Views build it in the background: see [`Client::indexes`].
    ///
    /// # Errors
    /// As [`Client::set_text_index`].
    pub async fn set_spatial_index(
        &self,
        predicate: &str,
        is_on: bool,
    ) -> Result<Version, ClientError> {
        Term::Iri(predicate.into()).check()?;
        let verb = if is_on { "INSERT" } else { "DELETE" };
        let sparql =
            format!("{verb} DATA {{ {} }}", setting(&format!("<{SPATIAL_INDEX}> <{predicate}>")));
        Ok(self.update(&own_statement(&sparql)).await?.version)
    }

    /// The objects of a predicate that no window in degrees can find, because they are no
    /// geometries, or have no place on the earth. The notice has their number and one of them. None
    /// if there is none in the graphs that the caller may read.
    ///
    /// Without a spatial index, this reads all facts of the predicate.
    ///
    /// # Errors
    /// As [`Client::query_statement`].
    pub async fn unusable_geometries(
        &self,
        predicate: &str,
    ) -> Result<Option<Notice>, ClientError> {
        let statement = Statement::new(MEETS_NOTHING)
            .bind("p", Term::Iri(predicate.into()))
            .infer(false)
            .skip_unusable_geometries(true);
        Ok(self.query_statement(&statement, Position::Recent).await?.all_with_notice().await?.1)
    }

    /// The indexes of all kinds, with their progress. Views that did not know of an index yet begin
    /// with it now.
    ///
    /// # Errors
    /// As [`Client::api_load`] and [`Client::settings`].
    pub async fn indexes(&self) -> Result<IndexList, ClientError> {
        let client = self.for_one_call();
        let reported = client.ask_any(&ApiAllIndexes).await?;
        let settings = client.settings(Position::Exact(reported.at)).await?;
        let texts = settings
            .text_indexes
            .into_iter()
            .map(|(predicate, analyzer)| (IndexKind::Text(analyzer), predicate));
        let spatial =
            settings.spatial_indexes.into_iter().map(|predicate| (IndexKind::Spatial, predicate));
        let indexes = Vec::from_iter(
            texts.chain(spatial).map(|(kind, predicate)| status_of(&reported, kind, predicate)),
        );

        let mut unknown = Vec::new();
        for (node, progress) in reported.nodes {
            match progress {
                Err(why) => unknown.push((node, why)),
                Ok(progress) if progress.len() < indexes.len() => {
                    unknown.push((node, OLDER_RELEASE.into()))
                }
                Ok(_) => {}
            }
        }
        Ok(IndexList { version: reported.at, indexes, unknown })
    }
}

const OLDER_RELEASE: &str =
    "the view or the api node runs a release without spatial indexes, so spatial filters scan";

fn status_of(reported: &AllIndexes, kind: IndexKind, predicate: String) -> IndexStatus {
    let id = TermId::of(&Term::Iri(predicate.clone()));
    let index = match kind {
        IndexKind::Text(analyzer) => IndexDefinition::Text(TextIndex { predicate: id, analyzer }),
        IndexKind::Spatial => IndexDefinition::Spatial(id),
    };
    let all = reported.nodes.iter().flat_map(|(_, answer)| answer).flatten();
    let own = all.filter(|progress| progress.index == index);
    let percent = |progress: &BuildProgress| {
        100u64.saturating_sub(
            progress.missing_rows.saturating_mul(100).div_ceil(progress.rows.max(1)),
        )
    };
    IndexStatus {
        kind,
        predicate,
        percent: own.clone().map(percent).min(),
        bytes: own.map(|progress| progress.bytes).sum(),
    }
}
