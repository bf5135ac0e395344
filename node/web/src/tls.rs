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
