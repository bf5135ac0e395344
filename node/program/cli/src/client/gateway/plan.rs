//! Reads the plan of a query from a gateway.

use super::{Gateway, Request, json, version_of};
use crate::output::logging::note;
use anyhow::Result;
use beam_client::{Operator, QueryPlan, Traffic};
use serde::Deserialize;
use std::time::Duration;

#[derive(Deserialize)]
struct Plan {
    version: String,
    operators: Vec<PlanRow>,
}

#[derive(Deserialize)]
struct PlanRow {
    depth: u16,
    label: String,
    estimate: Option<u64>,
    rows: u64,
    time_ms: f64,
    views: Vec<Traffic>,
}

/// Sends a request to `/api/plan`.
pub async fn plan(gateway: &Gateway, request: Request) -> Result<QueryPlan> {
    let Plan { version, operators } = json(gateway, gateway.read(request).await?).await?;
    if operators.iter().any(|step| step.estimate.is_none()) {
        note(
            "The estimates are shown as 0, because only a token that may read all graphs gets \
             them.",
        );
    }
    let operator = |step: PlanRow| Operator {
        depth: step.depth.into(),
        label: step.label,
        estimate: step.estimate.unwrap_or_default(),
        rows: step.rows,
        time: Duration::try_from_secs_f64(step.time_ms / 1e3).unwrap_or_default(),
        traffic: step.views,
    };
    Ok(QueryPlan {
        version: version_of(gateway, &version)?,
        operators: operators.into_iter().map(operator).collect(),
    })
}
