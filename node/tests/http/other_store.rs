//! A server on loopback that answers queries with Oxigraph's engine, serves its facts as a file, and misbehaves on request.

use crate::cluster::head_of;
use oxrdf::Dataset;
use oxrdfio::{RdfFormat, RdfParser};
use sparesults::{QueryResultsFormat, QueryResultsSerializer};
use spareval::{QueryEvaluator, QueryResults};
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

#[derive(Clone)]
pub struct OtherStore {
    pub url: String,
    turtle: Arc<Mutex<String>>,
    heads: Arc<Mutex<Vec<String>>>,
}

impl OtherStore {
    pub fn with(turtle: &str) -> OtherStore {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let store = OtherStore { url, turtle: Arc::new(Mutex::new(turtle.into())), heads: Arc::default() };
        let sockets = std::iter::repeat(store.clone()).map(move |store| (store, listener.accept().unwrap().0));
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

    fn serve(&self, mut socket: TcpStream) -> io::Result<()> {
        let head = head_of(&mut socket);
        self.heads.lock().unwrap().push(head.clone());
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
        let mut form = vec![0; length.map_or(0, |length| length.parse().unwrap())];
        socket.read_exact(&mut form)?;
        let path = head.split(' ').nth(1).unwrap();
        let turtle = self.turtle.lock().unwrap().clone();
        let (status, body) = match path {
            _ if path.starts_with("/to?") => (format!("307 Moved\r\nlocation: {}", &path[4..]), vec![]),
            "/circle" => ("307 Moved\r\nlocation: /circle".into(), vec![]),
            "/silent" => return socket.read_to_end(&mut form).map(drop),
            "/large" => ("200 OK\r\ncontent-type: text/turtle".into(), vec![b' '; 2 << 20]),
            "/broken" => ("200 OK\r\ncontent-type: text/turtle".into(), (turtle + "<urn:half").into()),
            "/sparql" => ("200 OK\r\ncontent-type: application/sparql-results+xml".into(), answer(&turtle, &form)),
            _ if path.ends_with(".ttl") => ("200 OK".into(), turtle.into()),
            _ => ("404 Not Found".into(), vec![]),
        };
        write!(socket, "HTTP/1.1 {status}\r\nconnection: close\r\n\r\n")?;
        socket.write_all(&body)
    }
}

fn answer(turtle: &str, form: &[u8]) -> Vec<u8> {
    let facts = Dataset::from_iter(RdfParser::from_format(RdfFormat::Turtle).for_slice(turtle).map(Result::unwrap));
    let (_, text) = url::form_urlencoded::parse(form).find(|(name, _)| name == "query").unwrap();
    let query = spargebra::SparqlParser::new().parse_query(&text).expect(&text);
    let evaluator = QueryEvaluator::new();
    let Ok(QueryResults::Solutions(rows)) = evaluator.prepare(&query).execute(&facts) else {
        panic!("{text} has no rows")
    };
    let serializer = QueryResultsSerializer::from_format(QueryResultsFormat::Xml);
    let mut writer = serializer.serialize_solutions_to_writer(Vec::new(), rows.variables().to_vec()).unwrap();
    rows.for_each(|row| writer.serialize(&row.unwrap()).unwrap());
    writer.finish().unwrap()
}
