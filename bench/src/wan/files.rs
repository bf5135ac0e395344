//! `beam load` of a directory with one small file for each record, compared with one file that has
//! the same facts.

use super::cluster::{Cluster, LEADER_RETURNS_WITHIN, LogNodes};
use super::profile::Profile;
use crate::figures::Figures;
use crate::interleaved::median;
use anyhow::Result;
use beam_client::Client;
use beam_load::list::{List, REPAIRED};
use beam_load::{Job, Load, Observer, Reading, Settings, Summary};
use beam_rdf::read::Options;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// How often each load runs. The two kinds take turns.
const TURNS: usize = 3;

/// The names of one record. With them, a record has 55 facts, as those of a published thesaurus
/// have.
const LABELS: usize = 50;

const NAMESPACES: &str =
    r#"xmlns:rdf="http://www.w3.org/1999/02/22-rdf-syntax-ns#" xmlns:e="http://example.org/""#;

/// How long a load waits while the cluster cannot commit.
const PATIENCE: Duration = Duration::from_secs(300);

struct Stderr;

impl Observer for Stderr {
    fn note(&self, line: &str) {
        eprintln!("{line}");
    }
}

#[derive(Clone, Copy)]
enum Format {
    RdfXml,
    Turtle,
    JsonLd,
}

impl Format {
    const ALL: [Format; 3] = [Format::RdfXml, Format::Turtle, Format::JsonLd];

    fn extension(self) -> &'static str {
        match self {
            Format::RdfXml => "rdf",
            Format::Turtle => "ttl",
            Format::JsonLd => "jsonld",
        }
    }

    /// One record, with a blank node.
    fn record(self, id: &str) -> String {
        let labels = |label: &dyn Fn(usize) -> String| String::from_iter((0..LABELS).map(label));
        match self {
            Format::RdfXml => format!(
                r#"<e:Place rdf:about="urn:{id}">{}<e:at><e:Point e:x="1" e:y="2"/></e:at></e:Place>"#,
                labels(&|number| format!("<e:name>{id} {number}</e:name>\n"))
            ),
            Format::Turtle => format!(
                "<urn:{id}> a e:Place ; {} e:at [ a e:Point ; e:x '1' ; e:y '2' ] .",
                labels(&|number| format!("e:name '{id} {number}' ;\n"))
            ),
            Format::JsonLd => format!(
                r#"{{"@id": "urn:{id}", "@type": "Place", "name": [{} null], "geo": {{"@type": "Point", "x": "1", "y": "2"}}}}"#,
                labels(&|number| format!("\"{id} {number}\",\n"))
            ),
        }
    }

    fn document(self, records: &[String]) -> String {
        match self {
            Format::RdfXml => format!("<rdf:RDF {NAMESPACES}>\n{}</rdf:RDF>\n", records.join("\n")),
            Format::Turtle => {
                format!("@prefix e: <http://example.org/> .\n{}\n", records.join("\n"))
            }
            Format::JsonLd => format!(
                r#"{{"@context": "https://schema.org", "@graph": [{}]}}"#,
                records.join(",\n")
            ),
        }
    }

    /// Writes so many records twice. Returns a directory with a file for each, and a file with all.
    fn write(self, count: usize, home: &Path) -> Result<[PathBuf; 2]> {
        let extension = self.extension();
        let records =
            Vec::from_iter((0..count).map(|number| self.record(&format!("place:{number}"))));

        let whole = home.join(format!("all.{extension}"));
        std::fs::write(&whole, self.document(&records))?;

        let directory = home.join("records");
        std::fs::create_dir(&directory)?;
        for (number, record) in records.chunks(1).enumerate() {
            let file = directory.join(format!("{number:06}.{extension}"));
            std::fs::write(file, self.document(record))?;
        }
        Ok([directory, whole])
    }
}

/// Loads so many records in each format, in the last datacenter, until queries see them. Each load
/// has a new cluster.
pub async fn measure(profile: Profile, files: usize) -> Result<Figures> {
    let mut figures = Figures::new("wan");
    for format in Format::ALL {
        let home = tempfile::tempdir()?;
        let [directory, whole] = format.write(files, home.path())?;

        let [mut of_many, mut of_one] = [Vec::new(), Vec::new()];
        for _ in 0..TURNS {
            of_many.push(seconds_on_new_cluster(&profile, &directory).await?);
            of_one.push(seconds_on_new_cluster(&profile, &whole).await?);
        }
        let name = format!("{files} files of .{}", format.extension());
        figures.add_beside(name, median(&mut of_many), "s", ("one file", median(&mut of_one)));
    }
    Ok(figures)
}

async fn seconds_on_new_cluster(profile: &Profile, path: &Path) -> Result<f64> {
    let cluster = Cluster::start(profile, profile.emulate()?, LogNodes::WithOthers).await?;
    let sites = cluster.sites("urn:beam:bench:wan").await?;
    cluster.wait_until_healthy(&sites).await?;
    cluster.wait_for_preferred_leader(&sites, LEADER_RETURNS_WITHIN).await?;

    let client = &sites[sites.len() - 1].client;
    let began = client.env().now();
    load(client, path).await?;
    let seconds = (client.env().now() - began).as_secs_f64();

    super::stop(cluster, sites).await;
    Ok(seconds)
}

async fn load(client: &Client, path: &Path) -> Result<Summary> {
    let reading = Reading {
        options: Options::default(),
        skipped: None,
        has_new_nodes: false,
        repaired: List::new(None, Path::new(REPAIRED)),
    };
    let job = Job {
        files: beam_load::files::find(&[path.into()], &reading.options)?.found,
        reading,
        settings: Settings::new(PATIENCE),
        observer: Arc::new(Stderr),
    };
    Load::new(client, job).run(std::future::pending()).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = ".ci/long large"]
    async fn the_directory_and_the_single_file_have_the_same_number_of_facts() -> Result<()> {
        let profile = Profile::load("us")?;
        let cluster = Cluster::start(&profile, profile.emulate()?, LogNodes::WithOthers).await?;
        let sites = cluster.sites("urn:beam:bench:wan").await?;
        cluster.wait_until_healthy(&sites).await?;

        for format in Format::ALL {
            let home = tempfile::tempdir()?;
            let [directory, whole] = format.write(3, home.path())?;
            for (path, files) in [(directory, 3), (whole, 1)] {
                let loaded = load(&sites[0].client, &path).await?;
                assert_eq!((loaded.files.len(), loaded.facts()), (files, 3 * 55), "{path:?}");
            }
        }
        crate::wan::stop(cluster, sites).await;
        Ok(())
    }
}
