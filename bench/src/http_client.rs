//! A client of HTTP/1.1 that does little more than write and read: it shares the cores with the
//! servers that it measures. A response with a body must have a length or be chunked, without
//! trailers.

use anyhow::{Context, Result, anyhow, ensure};
use bytes::{Buf, Bytes, BytesMut};
use httparse::{EMPTY_HEADER, Response, Status, parse_chunk_size};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use std::net::SocketAddr;
use std::str::from_utf8;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

const HEADERS_MAX: usize = 32;
/// The room that a read has at least.
const READ_BYTES: usize = 2048;

/// One connection, for one request at a time.
pub struct HttpClient<S> {
    socket: S,
    path: &'static str,
    /// Empty, or a header with its line end.
    authorization: String,
    received: BytesMut,
    /// The header `Location` of the last response.
    pub location: Option<String>,
}

impl<S: AsyncRead + AsyncWrite + Unpin> HttpClient<S> {
    pub fn new(socket: S, path: &'static str) -> Self {
        HttpClient {
            socket,
            path,
            authorization: String::new(),
            received: BytesMut::new(),
            location: None,
        }
    }

    pub fn with_token(self, secret: &str) -> Self {
        HttpClient { authorization: format!("Authorization: Bearer {secret}\r\n"), ..self }
    }

    /// Posts a query as a form, and returns the result. Virtuoso 7.2.5 never answers a query that
    /// is the body itself.
    pub async fn query(&mut self, query: &str, accepted: &str) -> Result<Bytes> {
        self.post("query=", query, accepted).await
    }

    /// Posts an update as a form.
    pub async fn update(&mut self, update: &str) -> Result<()> {
        self.post("update=", update, "*/*").await.map(drop)
    }

    async fn post(&mut self, field: &str, text: &str, accepted: &str) -> Result<Bytes> {
        let mut form = String::with_capacity(2 * text.len());
        form.push_str(field);
        form.extend(utf8_percent_encode(text, NON_ALPHANUMERIC));
        self.send("POST", self.path, "application/x-www-form-urlencoded", accepted, &form).await
    }

    /// Sends any request, and returns the body of a successful response.
    pub async fn send(
        &mut self,
        method: &str,
        path: &str,
        media_type: &str,
        accepted: &str,
        body: &str,
    ) -> Result<Bytes> {
        self.begin(method, path, [media_type, accepted], body, body.len()).await?;
        let Head { status, length, location } = self.parse(head).await?;
        self.location = location;
        let body = match length {
            Some(length) => self.take(length).await?,
            None if status == 204 => BytesMut::new(),
            None => self.chunks().await?,
        };
        ensure!(
            matches!(status, 200 | 201 | 204),
            "status {status}: {}",
            String::from_utf8_lossy(&body)
        );
        Ok(body.freeze())
    }

    /// Sends a request whose body has `length` bytes, of which `body` may be only the first ones.
    pub async fn begin(
        &mut self,
        method: &str,
        path: &str,
        [media_type, accepted]: [&str; 2],
        body: &str,
        length: usize,
    ) -> Result<()> {
        let request = format!(
            "{method} {path} HTTP/1.1\r\nHost: localhost\r\n{}Content-Type: \
             {media_type}\r\nAccept: {accepted}\r\nContent-Length: {length}\r\n\r\n{body}",
            self.authorization
        );
        Ok(self.socket.write_all(request.as_bytes()).await?)
    }

    async fn chunks(&mut self) -> Result<BytesMut> {
        let mut body = BytesMut::new();
        loop {
            let size = self
                .parse(|bytes| parse_chunk_size(bytes).map_err(|error| anyhow!("{error}")))
                .await?;
            let chunk = self.take(usize::try_from(size)? + 2).await?;
            body.extend_from_slice(
                chunk.strip_suffix(b"\r\n").context("a chunk is longer than its size")?,
            );
            if size == 0 {
                return Ok(body);
            }
        }
    }

    /// Reads until a parser has enough, and drops the bytes that it has used.
    async fn parse<T>(
        &mut self,
        parser: impl Fn(&[u8]) -> Result<Status<(usize, T)>>,
    ) -> Result<T> {
        loop {
            if !self.received.is_empty()
                && let Status::Complete((used, parsed)) = parser(&self.received)?
            {
                self.received.advance(used);
                return Ok(parsed);
            }
            self.read(READ_BYTES).await?;
        }
    }

    async fn take(&mut self, length: usize) -> Result<BytesMut> {
        while self.received.len() < length {
            self.read(length - self.received.len() + READ_BYTES).await?;
        }
        Ok(self.received.split_to(length))
    }

    async fn read(&mut self, room: usize) -> Result<()> {
        self.received.reserve(room);
        ensure!(
            self.socket.read_buf(&mut self.received).await? > 0,
            "the server has closed the connection"
        );
        Ok(())
    }
}

struct Head {
    status: u16,
    /// The length of the body, unless it is chunked.
    length: Option<usize>,
    location: Option<String>,
}

fn head(bytes: &[u8]) -> Result<Status<(usize, Head)>> {
    let mut headers = [EMPTY_HEADER; HEADERS_MAX];
    let mut response = Response::new(&mut headers);
    let Status::Complete(used) = response.parse(bytes)? else { return Ok(Status::Partial) };
    let header = |name: &str| {
        let found = response.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name));
        found.map(|header| from_utf8(header.value)).transpose()
    };
    let length = header("content-length")?.map(str::parse).transpose()?;
    let location = header("location")?.map(str::to_owned);
    Ok(Status::Complete((
        used,
        Head { status: response.code.context("a response has no status")?, length, location },
    )))
}

/// The response to `GET /metrics`, with its head.
pub async fn metrics(at: SocketAddr) -> Result<String> {
    let mut stream = TcpStream::connect(at).await?;
    stream
        .write_all(
            format!("GET /metrics HTTP/1.1\r\nhost: {at}\r\nconnection: close\r\n\r\n").as_bytes(),
        )
        .await?;
    let mut text = String::new();
    stream.read_to_string(&mut text).await?;
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{duplex, join, sink};

    #[tokio::test]
    async fn responses_are_read_however_they_are_cut() {
        let responses = "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\noneHTTP/1.1 200 \
                         OK\r\nTransfer-Encoding: \
                         chunked\r\n\r\n1\r\nt\r\nb\r\nwo\r\nchunks!\r\n0\r\n\r\nHTTP/1.1 429 Too \
                         Many Requests\r\ncontent-length: 4\r\n\r\nbusyHTTP/1.1 200 \
                         OK\r\nContent-Length: 9\r\n\r\ncut";
        for bytes_at_once in [1, 7, 1000] {
            let (mut server, reader) = duplex(bytes_at_once);
            let serve = async move { server.write_all(responses.as_bytes()).await.unwrap() };
            let ask = async {
                let mut client = HttpClient::new(join(reader, sink()), "/");
                let mut ask =
                    async || client.query("ASK {}", "*/*").await.map_err(|error| error.to_string());
                assert_eq!(ask().await.unwrap(), "one");
                assert_eq!(ask().await.unwrap(), "two\r\nchunks!");
                assert_eq!(ask().await.unwrap_err(), "status 429: busy");
                assert_eq!(ask().await.unwrap_err(), "the server has closed the connection");
            };
            tokio::join!(serve, ask);
        }
    }
}
