//! Prints the plan of a query.

use beam_client::{Operator, QueryPlan, Traffic};
use beam_control::health::printable;
use beam_load::plural::count;
use beam_rdf::prefixes::Prefixes;
use indicatif::{HumanBytes, HumanCount};
use serde_json::{Value, json};
use std::io::{self, Write};

/// An indented tree, with the figures before it.
pub fn write(
    out: &mut impl Write,
    plan: &QueryPlan,
    analyzed: bool,
    prefixes: &Prefixes,
) -> io::Result<()> {
    let mut line = |figures: [&str; 3], depth: u32, text: &str| {
        let figures: String =
            figures.iter().take(if analyzed { 3 } else { 1 }).map(|n| format!("{n:>12}")).collect();
        writeln!(out, "{figures}  {}{text}", "  ".repeat(depth as usize))
    };
    line(["ESTIMATE", "ROWS", "MS"], 0, "OPERATOR")?;
    for Operator { depth, label, estimate, rows, time, traffic } in &plan.operators {
        let [estimate, rows] = [estimate, rows].map(|number| HumanCount(*number).to_string());
        let mut parts = label.lines().map(|part| shortened(printable(part).trim(), prefixes));
        line(
            [&estimate, &rows, &format!("{:.1}", time.as_secs_f64() * 1e3)],
            *depth,
            &parts.next().unwrap_or_default(),
        )?;
        parts.try_for_each(|part| line([""; 3], depth + 5, &part))?;
        for Traffic { view, datacenter, calls, hedges, bytes } in traffic {
            let (calls, bytes) = (count((*calls).into(), "call"), HumanBytes(*bytes));
            line(
                [""; 3],
                depth + 1,
                &format!("[{view} in {datacenter}: {calls}, {hedges} hedged, {bytes}]"),
            )?;
        }
    }
    Ok(())
}

fn shortened(label: &str, prefixes: &Prefixes) -> String {
    let short = |part: &str| {
        let (before, iri) = part.strip_suffix('>')?.rsplit_once('<')?;
        Some(format!("{before}{}", prefixes.shorten(iri)?))
    };
    label.split_inclusive('>').map(|part| short(part).unwrap_or_else(|| part.into())).collect()
}

pub fn document(plan: &QueryPlan, analyzed: bool) -> Value {
    json!({
        "version": plan.version.to_string(),
        "plan": trees(&mut &plan.operators[..], 0, analyzed).pop(),
    })
}

/// Takes the operators of one depth, with their inputs.
fn trees(operators: &mut &[Operator], depth: u32, analyzed: bool) -> Vec<Value> {
    let mut found = Vec::new();
    while let Some((operator, rest)) =
        operators.split_first().filter(|(operator, _)| operator.depth >= depth)
    {
        *operators = rest;
        let mut tree = json!({ "operator": operator.label, "estimate": operator.estimate });
        if analyzed {
            tree["rows"] = json!(operator.rows);
            tree["time_ms"] = json!(operator.time.as_secs_f64() * 1e3);
            tree["views"] = json!(operator.traffic);
        }
        tree["inputs"] = trees(operators, depth + 1, analyzed).into();
        found.push(tree);
    }
    found
}
