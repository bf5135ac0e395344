//! Why a TLS handshake with a server has failed.

use std::error::Error;
use std::io;

/// A failure of TLS that another attempt would repeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsFault {
    /// The certificate of the server is not trusted.
    Untrusted,
    /// The server speaks another protocol, such as plain HTTP.
    NoTls,
}

impl TlsFault {
    /// The fault that has caused an error of a request, if any has.
    pub fn of(error: &reqwest::Error) -> Option<TlsFault> {
        let mut causes = std::iter::successors(error.source(), |error| cause_of(*error));
        match causes.find_map(|cause| cause.downcast_ref::<rustls::Error>())? {
            rustls::Error::InvalidCertificate(_) | rustls::Error::NoCertificatesPresented => {
                Some(TlsFault::Untrusted)
            }
            rustls::Error::InvalidMessage(_) => Some(TlsFault::NoTls),
            _ => None,
        }
    }
}

/// The `source` of an I/O error skips the error that it wraps.
fn cause_of<'e>(error: &'e (dyn Error + 'static)) -> Option<&'e (dyn Error + 'static)> {
    match error.downcast_ref::<io::Error>() {
        Some(error) => Some(error.get_ref()?),
        None => error.source(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    /// The fault of a request over TLS to a server that answers with these bytes.
    async fn fault_after(answer: &'static [u8]) -> Option<TlsFault> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("https://{}/certificate", listener.local_addr().unwrap());
        let serving = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            assert!(stream.read(&mut [0; 4096]).await.unwrap() > 0);
            stream.write_all(answer).await.unwrap();
        };
        let client = crate::client(reqwest::ClientBuilder::no_proxy).unwrap();
        let (response, ()) = tokio::join!(client.get(url).send(), serving);
        TlsFault::of(&response.unwrap_err())
    }

    #[tokio::test]
    async fn plain_http_is_told_from_a_closed_connection() {
        assert_eq!(fault_after(b"HTTP/1.1 400 Bad Request\r\n\r\n").await, Some(TlsFault::NoTls));
        assert_eq!(fault_after(b"").await, None);
    }
}
