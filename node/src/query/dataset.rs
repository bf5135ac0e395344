//! A dataset that is given beside the text, as in the SPARQL 1.1 Protocol (sections 2.1.4 and 2.2.3).

use super::error::QueryError;
use super::parse::{Query, Update};
use super::scan::tokens;
use crate::rdf::convert::check_iri;
use beam_wire::message::scope::Dataset;
use spargebra::GraphUpdateOperation as Operation;
use spargebra::algebra::QueryDataset;

impl Query {
    /// Replaces FROM and FROM NAMED.
    pub fn set_dataset(&mut self, given: &Dataset) -> Result<(), QueryError> {
        use spargebra::Query as Q;
        let (Q::Select { dataset, .. }
        | Q::Construct { dataset, .. }
        | Q::Describe { dataset, .. }
        | Q::Ask { dataset, .. }) = &mut self.0;
        *dataset = Some(convert(given)?);
        Ok(())
    }
}

impl Update {
    /// Sets USING and USING NAMED of all operations with a WHERE. `sparql` is the text of this update.
    pub fn set_dataset(&mut self, given: &Dataset, sparql: &str) -> Result<(), QueryError> {
        // The parser turns these into operations with a WHERE. With another dataset, MOVE would drop facts that it has not copied.
        if tokens(sparql).any(|(_, token)| ["add", "copy", "move"].iter().any(|keyword| token.is(keyword))) {
            return Err(invalid(
                "ADD, COPY and MOVE name their own graphs: send them without using-graph-uri and using-named-graph-uri"
                    .into(),
            ));
        }
        let given = convert(given)?;
        for operation in self.0.iter_mut().flat_map(|part| &mut part.operations) {
            if let Operation::DeleteInsert { using, .. } = operation
                && using.replace(given.clone()).is_some()
            {
                return Err(invalid(
                    "the update has USING or WITH, and the request names a dataset, too: keep only one".into(),
                ));
            }
        }
        Ok(())
    }
}

fn convert(dataset: &Dataset) -> Result<QueryDataset, QueryError> {
    let graphs =
        |iris: &[String]| iris.iter().map(|iri| check_iri(iri).map_err(invalid)).collect::<Result<Vec<_>, _>>();
    Ok(QueryDataset { default: graphs(&dataset.default)?, named: Some(graphs(&dataset.named)?) })
}

fn invalid(message: String) -> QueryError {
    QueryError::Syntax { message, at: None }
}
