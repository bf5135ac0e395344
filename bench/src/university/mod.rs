//! Universities with departments, people, courses and articles, after the kind of LUBM (Guo, Pan
//! and Heflin, 2005).

pub mod inference;
pub mod shacl;

use crate::facts::mix;
use anyhow::{Context, Result};
use beam_client::{Client, Position, Term};
use std::io::{BufWriter, Write};
use tempfile::NamedTempFile;

const PREFIX: &str = "PREFIX : <urn:u:>";
/// The number of departments of a university, which has about 100,000 facts.
const DEPARTMENTS: u64 = 18;
/// The number of faculty members of a department.
const FACULTY: u64 = 36;
const STUDENTS: u64 = 520;
const ARTICLES: u64 = 400;
const GROUPS: u64 = 15;

/// Turtle with the ontology, so many universities, and further text.
fn generate(universities: u64, more: &str) -> Result<NamedTempFile> {
    let mut out = BufWriter::new(tempfile::Builder::new().suffix(".ttl").tempfile()?);
    writeln!(out, "{}{more}", include_str!("schema.ttl"))?;
    for number in 0..universities {
        writeln!(out, ":u{number} a :University ; :name 'University {number}' .")?;
    }
    (0..universities * DEPARTMENTS)
        .try_for_each(|number| department(&mut out, number, universities))?;
    Ok(out.into_inner()?)
}

fn department(out: &mut impl Write, number: u64, universities: u64) -> Result<()> {
    let d = format!(":d{number}");
    let mut drawn = number << 32;
    let mut below = |limit: u64| {
        drawn += 1;
        mix(drawn) % limit
    };
    let person = |name: String, age| {
        format!(
            "{d}{name} :name 'Person {name}' ; :email '{name}@department{number}.example' ; :age \
             {age}"
        )
    };
    writeln!(
        out,
        "{d} a :Department ; :name 'Department {number}' ; :partOf :u{} . {d}f0 :heads {d} .",
        number / DEPARTMENTS
    )?;
    for n in 0..GROUPS {
        writeln!(out, "{d}g{n} a :Group ; :name 'Group {n}' ; :partOf {d} .")?;
    }
    for n in 0..FACULTY {
        let rank = ["FullProfessor", "AssociateProfessor", "AssistantProfessor", "Lecturer"]
            [(4 * n / FACULTY) as usize];
        writeln!(
            out,
            "{} ; a :{rank} ; :worksFor {d} ; :teaches {d}c{n}, {d}s{n} ;",
            person(format!("f{n}"), 30 + below(40))
        )?;
        writeln!(
            out,
            ":bachelorFrom :u{} ; :doctorFrom :u{} .",
            below(universities),
            below(universities)
        )?;
        writeln!(
            out,
            "{d}c{n} a :Course ; :name 'Course {n}' . {d}s{n} a :Seminar ; :name 'Seminar {n}' ."
        )?;
    }
    for n in 0..STUDENTS {
        let (class, course) = if n % 4 == 0 { ("Graduate", 's') } else { ("Undergraduate", 'c') };
        write!(out, "{} ; a :{class} ; :memberOf {d}", person(format!("p{n}"), 18 + below(12)))?;
        (0..1 + below(3))
            .try_for_each(|_| write!(out, " ; :takes {d}{course}{}", below(FACULTY)))?;
        if n % 4 == 0 {
            write!(
                out,
                " ; :bachelorFrom :u{} ; :advisor {d}f{}",
                below(universities),
                below(3 * FACULTY / 4)
            )?;
        }
        writeln!(out, " .")?;
    }
    for n in 0..ARTICLES {
        writeln!(
            out,
            "{d}a{n} a :Article ; :name 'Article {n}' ; :author {d}f{}, {d}p{} .",
            below(FACULTY),
            4 * below(STUDENTS / 4)
        )?;
    }
    Ok(())
}

async fn count_facts(client: &Client) -> Result<f64> {
    let row = client
        .query_all("SELECT (COUNT(*) AS ?n) { ?s ?p ?o }", Position::Latest)
        .await?
        .rows
        .pop();
    let count = if let Some([Some(Term::Literal { lexical, .. })]) = row.as_deref() {
        lexical.parse().ok()
    } else {
        None
    };
    count.context("the count is no number")
}
