//! Benchmarks. Each figure has a baseline (floor) from the same run: absolute figures vary with the
//! machine, ratios hardly do.
//!
//!     cargo run --release -p beam-bench -- --help
//!
//! docs/internals/benchmarks.md has the command of each benchmark, and
//! docs/reference/performance.md the current figures.

/// The same allocator as in `beam`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

mod append;
mod bound;
mod bulk;
mod catch_up;
mod cluster;
mod copies;
mod cores;
mod databases;
mod dataset;
mod dr;
mod entries;
mod etcd;
mod facts;
mod feed;
mod figures;
mod graphs;
mod grow;
mod hedge;
mod http;
mod http_client;
mod interleaved;
mod large;
mod loaded;
mod logs;
mod mcp;
mod ontology;
mod operator;
mod overload;
mod patch;
mod peers;
mod query;
mod read;
mod repairs;
mod repartition;
mod restart;
mod segments;
mod shaped;
mod shared_scan;
mod small;
mod spatial;
mod teams;
mod text;
mod traffic;
mod university;
mod upgrade;
mod usage;
mod wan;
mod way;

use clap::{Parser, Subcommand};
use std::process::ExitCode;

/// Benchmarks of Beam, each with a baseline from the same run.
#[derive(Parser)]
#[command(name = "beam-bench", version)]
struct Arguments {
    #[command(subcommand)]
    bench: Bench,
    /// Print one JSON document instead of a table
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Subcommand)]
enum Bench {
    /// Restart a log store after kill -9 during appends: time until it is ready
    Restart(restart::Args),
    /// Bootstrap a replica from a view (shared scan): MB/s compared with raw QUIC, and look-up
    /// latency meanwhile
    SharedScan(shared_scan::Args),
    /// Append to three local log nodes: entries/s and latency, compared with one file and with etcd
    Append(append::Args),
    /// Read the log of a restarted node: MB/s, compared with reading its files and with raw QUIC
    Read(read::Args),
    /// Catch up a log node over a slow link: Mbit/s, compared with the bandwidth
    CatchUp(catch_up::Args),
    /// Query while one of two replicas is paused, slow or behind a lossy link, with and without
    /// hedging
    Hedge(hedge::Args),
    /// Query beyond the capacity of the cluster
    Overload(overload::Args),
    /// Query and write while the cluster is repartitioned, and back
    Repartition(repartition::Args),
    /// Let spares replace a voter and a view while a client writes, and compare replicas: time
    /// until HEALTHY, and CPU time
    Repairs(repairs::Args),
    /// Load copies of a file, query them, and add a view server: time, CPU time, memory and bytes
    Grow(grow::Args),
    /// Copy, delete and clear millions of facts in one update each, while queries go on
    Bulk(bulk::Args),
    /// Write a file as one transaction, then replace, delete and drop it, and revert a drop,
    /// compared with loading it
    Large(large::Args),
    /// Back up continuously and restore: the lag of the backup, its cost for appends, and the
    /// restore compared with loading
    Dr(dr::Args),
    /// Read, list, replace and drop small graphs among many, compared with single facts
    Graphs(graphs::Args),
    /// Send RDF Patch over HTTP: rows/s, compared with an upload of the same facts
    Patch(patch::Args),
    /// Query beside other databases, and write beside 1,000 idle ones, compared with a cluster that
    /// has one database
    Databases(databases::Args),
    /// Query and update beside a token that takes all it can, compared with an idle server; commit
    /// in the graphs of four teams
    Teams(teams::Args),
    /// Search texts, compared with tantivy, and load them with and without an index
    Text(text::Args),
    /// Query a million points by windows, radii and countries, compared with PostGIS, and load them
    /// with and without an index
    Spatial(spatial::Args),
    /// Query with inference, compared with the stored closure
    Inference(university::inference::Args),
    /// Ask for the facts of one resource under a published ontology, compared with the stored
    /// closure
    Ontology(ontology::Args),
    /// Add single items to a large catalogue under several shapes: CPU time, compared with no
    /// shapes
    Shaped(shaped::Args),
    /// Validate with SHACL, compared with pySHACL, and write with and without shapes over a WAN
    Shacl(university::shacl::Args),
    /// Query and write while a cluster of an earlier release is upgraded node by node
    Upgrade(upgrade::Args),
    /// Commit, read and fail over with datacenters far apart, compared with the round trips between
    /// them
    Wan(wan::Args),
    /// Query over HTTP: small queries a second and MB/s of a large result, compared with the SDK
    /// and with oxigraph
    Http(http::Args),
    /// Call the tools of /mcp: the time of `query` compared with /sparql, and of `schema`, `search`
    /// and `describe`
    Mcp(mcp::Args),
    /// Read the change feed over HTTP, as events and as pages: facts/s compared with the SDK, and
    /// the gateway's memory
    Feed(feed::Args),
    /// Ask `beam serve` for single facts, and change them, from one client: rates and CPU time,
    /// compared with oxigraph
    Small(small::Args),
    /// Look up with a bound variable, and delete without naming a graph, compared with texts that
    /// have the term or the graph
    Bound(bound::Args),
    /// Load, restart, copy and read one view at several sizes, compared with Virtuoso and oxigraph
    Segments(segments::Args),
    /// Run a directory of queries at several sizes and numbers of partitions, compared with
    /// Virtuoso and oxigraph
    Query(query::Args),
    /// Run a hundred kinds of queries and updates on generated facts over HTTP, compared with
    /// Virtuoso
    Broad(query::broad::Args),
    /// Run equivalent wordings of queries beside the best one, and updates beside their SELECT
    Wordings(query::broad::wordings::Args),
    /// Load and query with 1, 2, 4 and 8 partitions: CPU time of the busiest process and of all,
    /// bytes and requests
    Scale(query::scale::Args),
    /// Load and query with a view on one core and on all: time, and the share of it that only one
    /// core can do
    Cores(query::cores::Args),
    /// Large queries with small results, in one view and split over idle replicas: CPU time of the
    /// busiest and of all
    Replicas(query::replicas::Args),
}

fn main() -> ExitCode {
    // Benchmarks start nodes, gateways, backups and `beam log` as child processes of this program.
    if std::env::args().nth(1).is_some_and(|first| {
        first == "node"
            || first == "serve"
            || first == "log"
            || first == "status"
            || first == "token"
            || first == "backup"
            || first == "http" && std::env::args().nth(2).is_some_and(|second| second == "--listen")
    }) {
        return beam_cli::run();
    }
    match bench() {
        Ok(()) => ExitCode::SUCCESS,
        Err(e) => {
            eprintln!("beam-bench: {e:#}");
            ExitCode::FAILURE
        }
    }
}

fn bench() -> anyhow::Result<()> {
    let arguments = Arguments::parse();
    let figures = match arguments.bench {
        Bench::Restart(args) => restart::run(args)?,
        Bench::SharedScan(args) => shared_scan::run(args)?,
        Bench::Append(args) => append::run(args)?,
        Bench::Read(args) => read::run(args)?,
        Bench::CatchUp(args) => catch_up::run(args)?,
        Bench::Hedge(args) => hedge::run(args)?,
        Bench::Overload(args) => overload::run(args)?,
        Bench::Repartition(args) => repartition::run(args)?,
        Bench::Repairs(args) => repairs::run(args)?,
        Bench::Grow(args) => grow::run(args)?,
        Bench::Bulk(args) => bulk::run(args)?,
        Bench::Large(args) => large::run(args)?,
        Bench::Dr(args) => dr::run(args)?,
        Bench::Graphs(args) => graphs::run(args)?,
        Bench::Patch(args) => patch::run(args)?,
        Bench::Databases(args) => databases::run(args)?,
        Bench::Teams(args) => teams::run(args)?,
        Bench::Text(args) => text::run(args)?,
        Bench::Spatial(args) => spatial::run(args)?,
        Bench::Inference(args) => university::inference::run(args)?,
        Bench::Ontology(args) => ontology::run(args)?,
        Bench::Shaped(args) => shaped::run(args)?,
        Bench::Shacl(args) => university::shacl::run(args)?,
        Bench::Upgrade(args) => upgrade::run(args)?,
        Bench::Http(args) => http::run(args)?,
        Bench::Mcp(args) => mcp::run(args)?,
        Bench::Feed(args) => feed::run(args)?,
        Bench::Small(args) => small::run(args)?,
        Bench::Bound(args) => bound::run(args)?,
        Bench::Segments(args) => segments::run(args)?,
        Bench::Query(args) => query::run(args)?,
        Bench::Broad(args) => query::broad::run(args)?,
        Bench::Wordings(args) => query::broad::wordings::run(args)?,
        Bench::Replicas(args) => query::replicas::run(args)?,
        Bench::Cores(args) => query::cores::run(args)?,
        Bench::Scale(args) => query::scale::run(args)?,
        Bench::Wan(args) => return wan::run(args, arguments.json),
    };
    figures.print(arguments.json)
}

#[cfg(test)]
mod tests {
    // The tests depend on this crate only for the features of its libraries.
    use beam_libraries as _;

    use super::*;

    #[test]
    fn command_lines_of_the_docs_of_0_3_0_are_accepted() {
        let documented = include_str!("../../tests/compat/0.3.0/bench.txt");
        for line in documented.lines().filter(|line| !line.starts_with('#')) {
            if let Err(error) = Arguments::try_parse_from(line.split(' ')) {
                panic!("{line}: {error}");
            }
        }
    }
}
