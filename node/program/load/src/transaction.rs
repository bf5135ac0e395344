//! Makes a graph what files say, or adds their facts, in one transaction: readers see the old facts
//! or the new ones, never a mixture.

use crate::job::IfEmpty;
use beam_rdf::read::{Progress, Quad, Quads, ReadError};
use beam_rdf::write::text;
use beam_wire::Term;

/// A transaction of any size. Dropped before it is committed, it changes nothing.
pub trait Bulk: Sized {
    /// Why a step failed.
    type Error;
    /// What is known of the commit.
    type Commit;

    /// Deletes all facts of a graph; `None` is the default graph.
    fn clear(&mut self, graph: Option<Term>) -> impl Future<Output = Result<(), Self::Error>>;

    /// Inserts a fact.
    fn insert(
        &mut self,
        fact: [Term; 3],
        graph: Option<Term>,
    ) -> impl Future<Output = Result<(), Self::Error>>;

    /// Commits all changes, which have come from these files.
    fn commit(self, files: &[ReadFile]) -> impl Future<Output = Result<Self::Commit, Self::Error>>;
}

/// A file that has been read to its end.
pub struct ReadFile {
    /// What messages call the file.
    pub name: String,
    /// What its parser has found beside the facts.
    pub progress: Progress,
    /// The number of its facts.
    pub facts: u64,
}

/// Which facts a transaction takes.
#[derive(PartialEq, Eq)]
enum Graphs {
    Any,
    /// Only those of the graph that is replaced; `None` is the default graph.
    Replaced(Option<Term>, IfEmpty),
}

impl Graphs {
    fn includes(&self, graph: &Option<Term>) -> bool {
        match self {
            Graphs::Any => true,
            Graphs::Replaced(replaced, _) => replaced == graph,
        }
    }
}

/// Why a graph was not replaced. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum ReplaceError<E> {
    /// A file is invalid.
    #[error("{0}; nothing was changed")]
    Read(#[from] ReadError),
    /// No fact was read, and the graph may not become empty.
    #[error(
        "the files have no valid fact; nothing was changed. To empty the graph, replace it by an \
         empty file with --allow-empty"
    )]
    NoFacts,
    /// One of several files has no facts, perhaps because the job that writes it has failed.
    #[error("{0} has no facts: check that file, or add --allow-empty; nothing was changed")]
    EmptyFile(String),
    /// The transaction failed.
    #[error("{0}")]
    Write(E),
}

/// Replaces a graph; `None` is the default graph. `skip_invalid` is called for each invalid part of
/// a file. If it returns an error, as for the first one when nothing may be skipped, nothing is
/// changed.
///
/// # Errors
/// If a file is invalid or has facts of another graph, or the transaction fails. Also if no fact is
/// read, unless the files are empty and that is allowed.
pub async fn replace<B: Bulk>(
    mut bulk: B,
    graph: Option<Term>,
    if_empty: IfEmpty,
    files: impl IntoIterator<Item = Result<Quads, ReadError>>,
    skip_invalid: impl FnMut(ReadError) -> Result<(), ReadError>,
) -> Result<(Vec<ReadFile>, B::Commit), ReplaceError<B::Error>> {
    bulk.clear(graph.clone()).await.map_err(ReplaceError::Write)?;
    commit_files(bulk, Graphs::Replaced(graph, if_empty), files, skip_invalid).await
}

/// As [`replace`], but deletes nothing, and takes facts of any graph.
///
/// # Errors
/// If a file is invalid, or the transaction fails.
pub async fn add<B: Bulk>(
    bulk: B,
    files: impl IntoIterator<Item = Result<Quads, ReadError>>,
    skip_invalid: impl FnMut(ReadError) -> Result<(), ReadError>,
) -> Result<(Vec<ReadFile>, B::Commit), ReplaceError<B::Error>> {
    commit_files(bulk, Graphs::Any, files, skip_invalid).await
}

async fn commit_files<B: Bulk>(
    mut bulk: B,
    graphs: Graphs,
    files: impl IntoIterator<Item = Result<Quads, ReadError>>,
    mut skip_invalid: impl FnMut(ReadError) -> Result<(), ReadError>,
) -> Result<(Vec<ReadFile>, B::Commit), ReplaceError<B::Error>> {
    let mut read = Vec::new();
    let mut may_be_empty = matches!(graphs, Graphs::Replaced(_, IfEmpty::Clear));
    for file in files {
        let mut file = file?;
        let name_of_file = file.file().to_owned();
        let mut facts = 0;
        while let Some(quad) = file.next() {
            match quad {
                Ok(Quad { fact, graph: of }) if graphs.includes(&of) => {
                    bulk.insert(fact, of).await.map_err(ReplaceError::Write)?;
                    facts += 1;
                }
                Ok(other) => {
                    let error =
                        file.refuse(format!("it has facts of {}", name(other.graph.as_ref())));
                    return Err(ReadError { skipped: None, ..error }.into());
                }
                Err(error) if error.skipped.is_some() => {
                    skip_invalid(error)?;
                    may_be_empty = false;
                }
                Err(error) => return Err(error.into()),
            }
        }
        may_be_empty &= !file.progress().is_only_context();
        read.push(ReadFile { name: name_of_file, progress: file.progress(), facts });
    }

    if graphs != Graphs::Any && read.iter().all(|file| file.facts == 0) && !may_be_empty {
        return Err(ReplaceError::NoFacts);
    }
    let empty_part = |file: &ReadFile| {
        let is_empty = file.facts == 0 && !file.progress.is_only_context();
        is_empty.then(|| file.name.clone()).or_else(|| file.progress.empty_member())
    };
    if let (Graphs::Replaced(_, IfEmpty::Refuse), Some(name)) =
        (&graphs, read.iter().find_map(empty_part))
    {
        return Err(ReplaceError::EmptyFile(name));
    }
    let commit = bulk.commit(&read).await.map_err(ReplaceError::Write)?;
    Ok((read, commit))
}

fn name(graph: Option<&Term>) -> String {
    match graph.map(text) {
        Some(Ok(name)) => format!("graph {name}, but only one graph can be replaced"),
        _ => "the default graph, but another graph is to be replaced".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_rdf::read::{Format, read};
    use std::cell::RefCell;
    use std::collections::BTreeSet;
    use std::convert::Infallible;
    use std::io::Cursor;

    type Facts = BTreeSet<Quad>;

    /// Changes the database when it is committed.
    struct Memory<'a> {
        database: &'a RefCell<Facts>,
        facts: Facts,
    }

    impl Bulk for Memory<'_> {
        type Error = Infallible;
        type Commit = ();

        async fn clear(&mut self, graph: Option<Term>) -> Result<(), Infallible> {
            self.facts.retain(|quad| quad.graph != graph);
            Ok(())
        }

        async fn insert(&mut self, fact: [Term; 3], graph: Option<Term>) -> Result<(), Infallible> {
            self.facts.insert(Quad { fact, graph });
            Ok(())
        }

        async fn commit(self, _: &[ReadFile]) -> Result<(), Infallible> {
            *self.database.borrow_mut() = self.facts;
            Ok(())
        }
    }

    fn file(text: &str) -> Quads {
        read(Cursor::new(text.to_owned()), "data", Format::NQuads, 1).unwrap()
    }

    #[tokio::test]
    async fn a_graph_becomes_what_the_files_say_or_stays() {
        let old: Facts = file("<x:a> <x:p> \"1\" <x:g> .\n<x:a> <x:p> \"2\" .")
            .map(|quad| quad.unwrap())
            .collect();
        let database = RefCell::new(old.clone());
        let graph = Some(Term::Iri("x:g".into()));
        let begin = || Memory { database: &database, facts: database.borrow().clone() };

        for (text, says) in [
            ("<x:b> <x:p> \"3\" <x:g> .\noops", "data:2:1"),
            ("<x:b> <x:p> \"3\" .", "default graph"),
        ] {
            let error = replace(begin(), graph.clone(), IfEmpty::Clear, [Ok(file(text))], Err)
                .await
                .err()
                .unwrap()
                .to_string();
            assert!(error.contains(says), "{error}");
            assert_eq!(*database.borrow(), old);
        }
        let context =
            read(Cursor::new(r#"{"@context": {}}"#), "context", Format::JsonLd, 1).unwrap();
        for without_facts in [file("<html>Not found</html>"), context] {
            let refused =
                replace(begin(), graph.clone(), IfEmpty::Clear, [Ok(without_facts)], |_| Ok(()))
                    .await;
            assert!(matches!(refused, Err(ReplaceError::NoFacts)) && *database.borrow() == old);
        }
        let files = [file("<x:b> <x:p> \"3\" <x:g> .\noops"), file("<x:b> <x:p> \"4\" <x:g> .")];
        let (read, ()) = replace(begin(), graph.clone(), IfEmpty::Clear, files.map(Ok), |_| Ok(()))
            .await
            .unwrap();
        assert_eq!(Vec::from_iter(read.iter().map(|file| file.facts)), [1, 1]);
        let new: Vec<(Option<Term>, Term)> = database
            .borrow()
            .iter()
            .map(|quad| (quad.graph.clone(), quad.fact[2].clone()))
            .collect();
        let expected = [(None, "2"), (graph.clone(), "3"), (graph, "4")]
            .map(|(g, text)| (g, Term::string(text)));
        assert_eq!(new, expected);
    }
}
