//! Windows, radii, the nearest ten and a join, on generated places and real countries, by Beam and
//! by PostGIS.
//!
//! Both servers get the same WKT, are asked over loopback by one client, and take turns at each
//! query. Beam is asked through the SDK, which is its counterpart of PostgreSQL's protocol, and
//! over HTTP. Every answer is compared, and a difference ends the benchmark.

mod postgis;
mod protocol;
mod queries;
mod world;

use crate::figures::Figures;
use crate::interleaved::median;
use crate::loaded::Beam;
use crate::logs::three_logs;
use crate::query::geometric_mean;
use crate::usage::now;
use crate::way::{Connection, Way};
use anyhow::{Context, Result, bail, ensure};
use beam_rdf::write::RowFormat;
use postgis::Postgis;
use queries::{Draws, Kind, Query, RowOrder};
use std::path::{Path, PathBuf};
use std::time::Duration;
use world::{AS_WKT, World};

const POSTGIS: &str = "PostGIS";
/// Each kind of query is timed at least so often on each way, however slow it is.
const TURNS_MIN: usize = 3;

#[derive(clap::Args)]
pub struct Args {
    /// GeoJSON with polygons, such as Natural Earth's ne_10m_admin_0_countries.geojson
    countries: PathBuf,
    /// The directory with `initdb` and `postgres` (Debian: postgresql-15-postgis-3, in
    /// /usr/lib/postgresql/15/bin)
    #[arg(long, value_name = "BINDIR")]
    postgis: PathBuf,
    /// The number of places
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(1..))]
    points: u32,
    /// The numbers of partitions to measure
    #[arg(
        long,
        value_delimiter = ',',
        default_values_t = [1],
        value_parser = clap::value_parser!(u32).range(1..)
    )]
    partitions: Vec<u32>,
    /// The seed of the places and of the positions in queries
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// How long each kind of query is repeated
    #[arg(long, default_value_t = 5)]
    seconds: u32,
    /// A rate of loading is the median of this many loads
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    loads: u16,
    /// Measure only these: load, window-100, window-10000, radius-100, radius-10000, nearest,
    /// country, join
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    only: Vec<String>,
}

impl Args {
    fn selects(&self, name: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|only| only == name)
    }
}

pub fn run(args: Args) -> Result<Figures> {
    let names = Vec::from_iter(Kind::ALL.map(Kind::name).into_iter().chain(["load".to_owned()]));
    if let Some(unknown) = args.only.iter().find(|only| !names.contains(only)) {
        bail!("--only does not know {unknown:?}: choose from {}", names.join(", "));
    }

    let world = World::new(&args.countries, args.points, args.seed)?;
    let facts = tempfile::Builder::new().suffix(".nt").tempfile()?;
    world.write_facts(facts.as_file())?;

    let mut figures = Figures::echoed("spatial");
    figures.add("places", world.places.len() as f64, "points");
    figures.add("countries", world.countries.len() as f64, "geometries");
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let mut postgis = Postgis::start(&args.postgis, &world).await?;
        for partitions in args.partitions.iter().copied() {
            let mut contest = Contest {
                args: &args,
                world: &world,
                partitions,
                postgis: &mut postgis,
                figures: &mut figures,
            };
            let beam = contest.load(facts.path()).await?;
            contest.query(&beam).await?;
        }
        anyhow::Ok(())
    })?;
    Ok(figures)
}

/// The comparison of one cluster with PostGIS.
struct Contest<'a> {
    args: &'a Args,
    world: &'a World,
    partitions: u32,
    postgis: &'a mut Postgis,
    figures: &'a mut Figures,
}

/// One figure of both servers.
#[derive(Clone, Copy)]
struct Pair {
    beam: f64,
    postgis: f64,
}

impl Pair {
    fn summary(pairs: &[Pair], summarize: fn(&mut [f64]) -> f64) -> Pair {
        let of = |side: fn(&Pair) -> f64| summarize(&mut Vec::from_iter(pairs.iter().map(side)));
        Pair { beam: of(|pair| pair.beam), postgis: of(|pair| pair.postgis) }
    }

    fn geometric_mean(pairs: &[Pair]) -> Pair {
        Pair::summary(pairs, |values| geometric_mean(values))
    }
}

impl Contest<'_> {
    /// Loads clusters with and without the index in turns. Returns the last one, which has the
    /// index.
    async fn load(&mut self, facts: &Path) -> Result<Beam> {
        if !self.args.selects("load") {
            return load_with_index(facts, self.partitions).await;
        }

        let mut plain = Vec::new();
        let mut indexed = Vec::new();
        let beam = loop {
            plain.push(load_without_index(facts, self.partitions).await?.load_seconds);
            let beam = load_with_index(facts, self.partitions).await?;
            indexed.push(beam.load_seconds);
            if indexed.len() == usize::from(self.args.loads) {
                break beam;
            }
        };

        let rate = |seconds: f64| self.world.places.len() as f64 / seconds;
        let plain = rate(median(&mut plain));
        let peer = Some((POSTGIS, rate(self.postgis.copy_seconds)));
        self.figures.add_compared(
            self.name("load without the index"),
            plain,
            "places/s",
            None,
            peer,
        );

        let indexed = rate(median(&mut indexed));
        let floor = Some(("the load without it", plain));
        let peer = Some((POSTGIS, rate(self.postgis.copy_seconds + self.postgis.index_seconds)));
        self.figures.add_compared(
            self.name("load with the index"),
            indexed,
            "places/s",
            floor,
            peer,
        );
        Ok(beam)
    }

    async fn query(&mut self, beam: &Beam) -> Result<()> {
        let kinds =
            Vec::from_iter(Kind::ALL.into_iter().filter(|kind| self.args.selects(&kind.name())));
        if kinds.is_empty() {
            return Ok(());
        }

        beam.rest().await?;
        let gateway = beam.start_gateway()?;
        let mut sdk = Way::Sdk(beam.client.clone()).connect().await?;
        for tile in queries::tiles() {
            self.ask_both(&mut sdk, &tile).await?;
        }

        let mut ways = [
            ("SDK", sdk),
            ("HTTP", Way::Http(gateway.address, "/sparql?at=recent").connect().await?),
        ];
        let mut medians = Vec::new();
        for kind in kinds {
            medians.push((kind, self.time(kind, &mut ways).await?));
        }

        for (position, (way, _)) in ways.iter().enumerate() {
            let of_way =
                Vec::from_iter(medians.iter().map(|(kind, pairs)| (*kind, pairs[position])));
            if let Some(mean) = overall_mean(&of_way) {
                self.add_time(&format!("geometric mean, {way}"), mean);
            }
        }
        Ok(())
    }

    /// Returns the median times on each way. The ways get different draws, so that neither prepares
    /// a query for the other.
    async fn time(&mut self, kind: Kind, ways: &mut [(&str, Connection)]) -> Result<Vec<Pair>> {
        let mut draws = Draws::new(kind, self.world, self.args.seed);
        self.postgis.tune(kind, &mut draws).await?;

        let mut times = vec![Vec::new(); ways.len()];
        let mut rows = 0;
        let began = now();
        while times[0].len() < TURNS_MIN
            || began.elapsed() < Duration::from_secs(self.args.seconds.into())
        {
            for ((_, connection), times) in ways.iter_mut().zip(&mut times) {
                let (micros, found) = self.ask_both(connection, &draws.draw()).await?;
                times.push(micros);
                rows += found;
            }
        }

        let asked = times.len() * times[0].len();
        eprintln!("{}: {asked} equal answers, with {} rows on average", kind.name(), rows / asked);
        let medians = Vec::from_iter(times.iter().map(|times| Pair::summary(times, median)));
        for ((way, _), pair) in ways.iter().zip(&medians) {
            self.add_time(&format!("{}, {way}", kind.name()), *pair);
        }
        Ok(medians)
    }

    /// Returns the microseconds until each server's last row has arrived, and the number of rows.
    /// Fails if the rows differ.
    async fn ask_both(&mut self, beam: &mut Connection, query: &Query) -> Result<(Pair, usize)> {
        let began = now();
        let theirs = self.postgis.ask(&query.sql).await?;
        let postgis = began.elapsed().as_secs_f64() * 1e6;

        let began = now();
        let ours = beam
            .ask_as(&query.sparql, RowFormat::Tsv)
            .await
            .with_context(|| query.sparql.clone())?;
        let micros = Pair { beam: began.elapsed().as_secs_f64() * 1e6, postgis };

        let rows = count_equal_rows(str::from_utf8(&ours)?, str::from_utf8(&theirs)?, query.order);
        Ok((
            micros,
            rows.with_context(|| {
                format!("the answers differ:\n{}\n{}\n", query.sparql, query.sql)
            })?,
        ))
    }

    fn add_time(&mut self, what: &str, micros: Pair) {
        self.figures.add_compared(
            self.name(what),
            micros.beam,
            "µs",
            None,
            Some((POSTGIS, micros.postgis)),
        );
    }

    fn name(&self, what: &str) -> String {
        let plural = if self.partitions == 1 { "" } else { "s" };
        format!("{} partition{plural}: {what}", self.partitions)
    }
}

async fn load_without_index(facts: &Path, partitions: u32) -> Result<Beam> {
    let mut beam = Beam::empty(partitions, three_logs()).await?;
    let began = now();
    beam.load(facts).await?;
    beam.load_seconds = began.elapsed().as_secs_f64();
    Ok(beam)
}

/// The index is defined before the load, which ends when the index is complete.
async fn load_with_index(facts: &Path, partitions: u32) -> Result<Beam> {
    let mut beam = Beam::empty(partitions, three_logs()).await?;
    beam.client.set_spatial_index(AS_WKT, true).await?;
    // Views hear of a definition when they are asked for their progress.
    is_indexed(&beam).await?;

    let began = now();
    beam.load(facts).await?;
    while !is_indexed(&beam).await? {
        beam.client.env().sleep(Duration::from_millis(20)).await;
    }
    beam.load_seconds = began.elapsed().as_secs_f64();
    Ok(beam)
}

async fn is_indexed(beam: &Beam) -> Result<bool> {
    let list = beam.client.indexes().await?;
    ensure!(list.unknown.is_empty(), "some views report no progress: {:?}", list.unknown);
    Ok(list.indexes.first().context("the index is not defined")?.percent == Some(100))
}

/// The geometric mean in which windows, radii and the join have a third each. There is none if one
/// of them was not measured.
fn overall_mean(medians: &[(Kind, Pair)]) -> Option<Pair> {
    let of = |kind: Kind| medians.iter().find(|(own, _)| *own == kind).map(|(_, pair)| *pair);
    let of_both_sizes = |kind: fn(u32) -> Kind| {
        Some(Pair::geometric_mean(&[of(kind(queries::FEW))?, of(kind(queries::MANY))?]))
    };
    Some(Pair::geometric_mean(&[
        of_both_sizes(Kind::Window)?,
        of_both_sizes(Kind::Radius)?,
        of(Kind::Join)?,
    ]))
}

/// Compares Beam's TSV, which has a header and brackets around IRIs, with the rows of PostGIS.
fn count_equal_rows(beam: &str, postgis: &str, order: RowOrder) -> Result<usize> {
    let beam = beam.replace(['<', '>'], "");
    let mut ours = Vec::from_iter(beam.lines().skip(1));
    let mut theirs = Vec::from_iter(postgis.lines());
    if order == RowOrder::Any {
        ours.sort_unstable();
        theirs.sort_unstable();
    }

    let equal = ours.iter().zip(&theirs).take_while(|(ours, theirs)| ours == theirs).count();
    ensure!(
        ours == theirs,
        "Beam has {} rows and PostGIS {}; the first that differ are {:?} and {:?}",
        ours.len(),
        theirs.len(),
        ours.get(equal),
        theirs.get(equal)
    );
    Ok(equal)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_repeated_and_misplaced_rows_are_differences() {
        let compare =
            |postgis, order| count_equal_rows("?s\t?n\n<a>\t1\n<b>\t2\n", postgis, order).ok();
        assert_eq!(compare("b\t2\na\t1\n", RowOrder::Any), Some(2));
        assert_eq!(compare("b\t2\na\t1\n", RowOrder::Fixed), None);
        for other in ["a\t1\n", "a\t1\nb\t3\n", "a\t1\nb\t2\nb\t2\n"] {
            assert_eq!(compare(other, RowOrder::Any), None, "{other}");
        }
    }
}
