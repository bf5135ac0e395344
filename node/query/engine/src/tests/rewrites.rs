//! Plays `rewrite/script`, in which the tag of each query names the rewrite that it shows.

use super::stories::{PREFIX, ask, people, plan, short};
use crate::algebra::rewrite::{Optimization, Rewrite};
use crate::testing::{env, parse_query, run};
use crate::{Event, Limits, Options, Remote, execute};
use beam_wire::message::query::Wanted;
use futures::TryStreamExt;
use goldenscript::{Command, Context, Runner};
use std::collections::BTreeSet;

#[test]
fn the_script_shows_each_rewrite() {
    let mut script = Script::default();
    goldenscript::run(&mut script, "src/algebra/rewrite/script").unwrap();
    let required = Rewrite::ALL.iter().map(|rewrite| format!("{rewrite:?}"));
    // These need views. `tests/cluster/tests/plans/` shows the first three.
    let in_views = [
        Optimization::Partitioning,
        Optimization::OrderedScan,
        Optimization::Morsels,
        Optimization::TextFilters,
        Optimization::SpatialIndex,
        Optimization::ByPredicate,
        Optimization::FixedPredicates,
    ];
    let optional = Optimization::ALL
        .iter()
        .filter(|optimization| !in_views.contains(optimization))
        .map(|optimization| format!("{optimization:?}"));
    assert_eq!(script.shown, required.chain(optional).collect());
}

#[derive(Default)]
struct Script {
    shown: BTreeSet<String>,
}

impl Runner for Script {
    type Command = Command;

    fn run(
        &mut self,
        command: &Command,
        context: &Context,
    ) -> Result<String, Box<dyn std::error::Error>> {
        let text = &command.name;
        let name = context.tags.first().ok_or("the tag is missing")?;
        self.shown.insert(name.clone());
        let output = if let Some(shown) =
            Optimization::ALL.iter().find(|known| format!("{known:?}") == *name)
        {
            let [with, without] = [vec![], vec![*shown]].map(|disabled| analysis(text, disabled));
            assert_ne!(with, without, "{name} has no effect");
            format!("with: {with}without: {without}")
        } else if let Ok(changes) = plan(&people(), text) {
            format!("delete {:?}\ninsert {:?}", short(&changes.deletes), short(&changes.inserts))
        } else {
            format!("[{}] {}", ask(&people(), text).join(" | "), analysis(text, Vec::new()))
        };
        Ok(output
            .replace("http://example.com/", ":")
            .replace("http://www.w3.org/2001/XMLSchema#", ""))
    }
}

/// What a query has fetched, and a line for each of its operators.
fn analysis(query: &str, disabled: Vec<Optimization>) -> String {
    let query = parse_query(&format!("{PREFIX}{query}"), None).unwrap();
    let source = people();
    let options =
        Options { wanted: Wanted::Analysis, disabled, ..Options::new(&env(), Limits::default()) };
    let data = Remote {
        source: &source,
        facts_max: options.limits.facts_max,
        sizes: env().sizes().clone(),
    };
    let Ok(Some(Event::End(summary))) = run(execute(&query, &data, options).try_next()) else {
        panic!("no plan")
    };
    let mut text =
        format!("facts={} terms={}\n", source.facts.into_inner(), source.terms.into_inner());
    for operator in &summary.plan[1..] {
        text += &format!(
            "{}{}  rows={}\n",
            "  ".repeat(operator.depth as usize),
            operator.label,
            operator.rows
        );
    }
    text
}
