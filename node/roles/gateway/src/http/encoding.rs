//! Content codings: gzip and zstd, at their fastest levels.

use crate::http::body::{Response, header, whole};
use crate::http::negotiate::{best, qualities};
use crate::http::problem::Problem;
use beam_wire::Code;
use flate2::write::GzEncoder;
use hyper::HeaderMap;
use hyper::header::{ACCEPT_ENCODING, CONTENT_ENCODING, HeaderValue};
use std::io::{self, Read, Write};

/// Less fits into one packet anyway.
const COMPRESSED_BYTES_MIN: usize = 1024;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Coding {
    Identity,
    Gzip,
    Zstd,
}

const CODINGS: &[(&str, Coding)] =
    &[("zstd", Coding::Zstd), ("gzip", Coding::Gzip), ("identity", Coding::Identity)];

impl Coding {
    /// The coding that a client prefers for the response.
    pub fn accepted(headers: &HeaderMap) -> Coding {
        best(&qualities(headers, ACCEPT_ENCODING), CODINGS)
            .map_or(Coding::Identity, |(_, coding)| coding)
    }

    /// The coding of a request's body.
    pub fn of_request(headers: &HeaderMap) -> Result<Coding, Problem> {
        let name = header(headers, CONTENT_ENCODING).unwrap_or("identity");
        let known = CODINGS.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
        let unknown = || {
            Problem::media_type(format!(
                "Content-Encoding {name:?} is not supported: use gzip or zstd"
            ))
        };
        known.map(|(_, coding)| *coding).ok_or_else(unknown)
    }

    /// Decompresses a whole body, or as much of it as gives this many bytes.
    pub fn decode(self, body: &[u8], bytes_max: u64) -> Result<Vec<u8>, Problem> {
        let damaged = |error| Problem::invalid(format!("the body cannot be decompressed: {error}"));
        let reader: Box<dyn Read> = match self {
            Coding::Identity => Box::new(body),
            Coding::Gzip => Box::new(flate2::bufread::MultiGzDecoder::new(body)),
            Coding::Zstd => Box::new(zstd::Decoder::with_buffer(body).map_err(damaged)?),
        };
        let mut text = Vec::new();
        reader.take(bytes_max).read_to_end(&mut text).map_err(damaged)?;
        Ok(text)
    }

    /// A whole response, compressed if that pays.
    pub fn respond(self, media_type: &'static str, content: Vec<u8>) -> Result<Response, Problem> {
        let coding = if content.len() < COMPRESSED_BYTES_MIN { Coding::Identity } else { self };
        Ok(coding.label(whole(media_type, coding.encoder()?.encode(content, true)?)))
    }

    /// Names this coding in a response.
    pub fn label(self, mut response: Response) -> Response {
        if let Some((name, _)) =
            CODINGS.iter().find(|(_, coding)| *coding == self && self != Coding::Identity)
        {
            response.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static(name));
        }
        response
    }

    pub fn encoder(self) -> Result<Encoder, Problem> {
        Ok(match self {
            Coding::Identity => Encoder::Identity,
            Coding::Gzip => {
                Encoder::Gzip(Box::new(GzEncoder::new(Vec::new(), flate2::Compression::fast())))
            }
            Coding::Zstd => {
                Encoder::Zstd(Box::new(zstd::Encoder::new(Vec::new(), 1).map_err(failed)?))
            }
        })
    }
}

/// Compresses one response.
pub enum Encoder {
    Identity,
    Gzip(Box<GzEncoder<Vec<u8>>>),
    Zstd(Box<zstd::Encoder<'static, Vec<u8>>>),
}

impl Encoder {
    /// The bytes to send for the next chunk.
    pub fn encode(&mut self, chunk: Vec<u8>, is_last: bool) -> Result<Vec<u8>, Problem> {
        let (written, output) = match self {
            Encoder::Identity => return Ok(chunk),
            Encoder::Gzip(e) => (
                e.write_all(&chunk).and_then(|()| if is_last { e.try_finish() } else { e.flush() }),
                e.get_mut(),
            ),
            Encoder::Zstd(e) => (
                e.write_all(&chunk).and_then(|()| if is_last { e.do_finish() } else { e.flush() }),
                e.get_mut(),
            ),
        };
        written.map(|()| std::mem::take(output)).map_err(failed)
    }
}

fn failed(error: io::Error) -> Problem {
    Problem::of_code(Code::Internal, format!("compression failed: {error}"))
}
