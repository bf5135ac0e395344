//! The peer of `beam-bench text`. It indexes each line of a file in memory, as one segment, and
//! prints the size of the index. For each query on its standard input, it then prints the
//! nanoseconds for the best ten, and how many it has found.

#![allow(clippy::disallowed_methods, reason = "it is no part of Beam, and has no `Env`")]

use std::error::Error;
use std::time::Instant;
use tantivy::collector::TopDocs;
use tantivy::query::{FuzzyTermQuery, Query, QueryParser, RegexQuery};
use tantivy::schema::{Schema, TEXT};
use tantivy::{Index, Term, doc};

fn main() -> Result<(), Box<dyn Error>> {
    let texts =
        std::fs::read_to_string(std::env::args().nth(1).ok_or("usage: tantivy-peer FILE")?)?;
    let mut schema = Schema::builder();
    let field = schema.add_text_field("text", TEXT);
    let index = Index::create_in_ram(schema.build());
    let mut writer = index.writer_with_num_threads(1, 2_000_000_000)?;
    for text in texts.lines() {
        writer.add_document(doc!(field => text))?;
    }
    writer.commit()?;
    let searcher = index.reader()?.searcher();
    println!("{}", searcher.space_usage()?.total().get_bytes());

    let parser = QueryParser::for_index(&index, vec![field]);
    for line in std::io::stdin().lines() {
        let line = line?;
        let began = Instant::now();
        let query: Box<dyn Query> = match line.strip_suffix('~') {
            Some(word) => {
                Box::new(FuzzyTermQuery::new(Term::from_field_text(field, word), 2, true))
            }
            None if line.contains('*') => {
                Box::new(RegexQuery::from_pattern(&line.replace('*', ".*"), field)?)
            }
            None => parser.parse_query(&line)?,
        };
        let hits = searcher.search(&query, &TopDocs::with_limit(10).order_by_score())?;
        println!("{} {}", began.elapsed().as_nanos(), hits.len());
    }
    Ok(())
}
