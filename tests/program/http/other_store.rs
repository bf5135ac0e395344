//! A server on loopback that answers queries with Oxigraph's engine, serves its facts as a file,
//! and misbehaves on request.

use crate::processes::head_of;
use oxrdf::Dataset;
use oxrdfio::{RdfFormat, RdfParser};
use sparesults::{QueryResultsFormat, QueryResultsSerializer};
use spareval::{QueryEvaluator, QueryResults};
use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

/// The endpoint `/capped` returns no more rows, and marks a result that has so many.
pub const ROWS_MAX: usize = 10;

#[derive(Clone, Default)]
pub struct OtherStore {
    pub url: String,
    turtle: Arc<Mutex<String>>,
    heads: Arc<Mutex<Vec<String>>>,
    queries: Arc<Mutex<Vec<String>>>,
    scripted: Arc<Mutex<VecDeque<(String, String)>>>,
}

impl OtherStore {
    pub fn with(turtle: &str) -> OtherStore {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let store = OtherStore {
            url,
            turtle: Arc::new(Mutex::new(turtle.into())),
            ..OtherStore::default()
        };
        let sockets = std::iter::repeat(store.clone())
            .map(move |store| (store, listener.accept().unwrap().0));
        std::thread::spawn(move || {
            for (store, socket) in sockets {
                std::thread::spawn(move || store.serve(socket));
            }
        });
        store
    }

    pub fn replace(&self, turtle: String) {
        *self.turtle.lock().unwrap() = turtle;
    }

    /// The heads of the requests since the last call.
    pub fn take_requests(&self) -> Vec<String> {
        std::mem::take(&mut self.heads.lock().unwrap())
    }

    /// The texts of the queries since the last call.
    pub fn take_queries(&self) -> Vec<String> {
        std::mem::take(&mut self.queries.lock().unwrap())
    }

    /// Adds a response that replaces the next usual one. Headers may follow the status.
    pub fn respond_once(&self, status: &str, body: &str) {
        self.scripted.lock().unwrap().push_back((status.into(), body.into()));
    }

    fn serve(&self, mut socket: TcpStream) -> io::Result<()> {
        let head = head_of(&mut socket);
        self.heads.lock().unwrap().push(head.clone());
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
        let mut form = vec![0; length.map_or(0, |length| length.parse().unwrap())];
        socket.read_exact(&mut form)?;
        let path = head.split(' ').nth(1).unwrap();
        let parameters = path.strip_prefix("/get?").map_or(&form[..], str::as_bytes);
        let query = url::form_urlencoded::parse(parameters).find(|(name, _)| name == "query");
        let query = query.map(|(_, text)| text.into_owned());
        self.queries.lock().unwrap().extend(query.clone());
        let scripted = self.scripted.lock().unwrap().pop_front();
        if let Some((status, body)) = scripted {
            return respond(socket, &status, body.as_bytes());
        }

        let turtle = self.turtle.lock().unwrap().clone();
        let (status, body) = match path {
            _ if path.starts_with("/to?") => {
                (format!("307 Moved\r\nlocation: {}", &path[4..]), vec![])
            }
            "/circle" => ("307 Moved\r\nlocation: /circle".into(), vec![]),
            "/silent" => return socket.read_to_end(&mut form).map(drop),
            "/large" => ("200 OK\r\ncontent-type: text/turtle".into(), vec![b' '; 2 << 20]),
            "/broken" => {
                ("200 OK\r\ncontent-type: text/turtle".into(), (turtle + "<urn:half").into())
            }
            "/sparql" => answer(&turtle, &query.unwrap(), usize::MAX),
            "/capped" => answer(&turtle, &query.unwrap(), ROWS_MAX),
            "/get" => ("405 Method Not Allowed".into(), vec![]),
            _ if path.starts_with("/get?") => answer(&turtle, &query.unwrap(), usize::MAX),
            _ if path.ends_with(".ttl") => ("200 OK".into(), turtle.into()),
            _ => ("404 Not Found".into(), vec![]),
        };
        respond(socket, &status, &body)
    }
}

fn respond(mut socket: TcpStream, status: &str, body: &[u8]) -> io::Result<()> {
    write!(socket, "HTTP/1.1 {status}\r\nconnection: close\r\n\r\n")?;
    socket.write_all(body)
}

fn answer(turtle: &str, text: &str, rows_max: usize) -> (String, Vec<u8>) {
    let facts = Dataset::from_iter(
        RdfParser::from_format(RdfFormat::Turtle).for_slice(turtle).map(Result::unwrap),
    );
    let query = spargebra::SparqlParser::new().parse_query(text).expect(text);
    let evaluator = QueryEvaluator::new();
    let Ok(QueryResults::Solutions(rows)) = evaluator.prepare(&query).execute(&facts) else {
        panic!("{text} has no rows")
    };
    let serializer = QueryResultsSerializer::from_format(QueryResultsFormat::Xml);
    let mut writer =
        serializer.serialize_solutions_to_writer(Vec::new(), rows.variables().to_vec()).unwrap();
    let rows = Vec::from_iter(rows.take(rows_max).map(Result::unwrap));
    rows.iter().for_each(|row| writer.serialize(row).unwrap());
    let mark = if rows.len() == rows_max {
        format!("\r\nx-sparql-maxrows: {rows_max}")
    } else {
        String::new()
    };
    (
        format!("200 OK\r\ncontent-type: application/sparql-results+xml{mark}"),
        writer.finish().unwrap(),
    )
}
