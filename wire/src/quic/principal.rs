//! Reads from a certificate which databases its holder may use.
//!
//! The URI names them. There is one exception, which stored certificates have: Beam's own authority
//! grants all databases by a unit in the subject. The unit means nothing in a certificate of
//! another authority, which may copy the subject from a request without looking at it.

use super::Tls;
use crate::database::{Grant, Principal};
use x509_parser::certificate::X509Certificate;

/// The start of the name of each of Beam's own authorities.
pub const AUTHORITY_NAME_PREFIX: &str = "beam authority ";

/// The organizational unit by which Beam's own authority grants all databases.
pub const ALL_DATABASES_UNIT: &str = "all-databases";

/// The holder of a certificate. `of_uri` is what the URI of that certificate states.
pub fn principal_of(certificate: &X509Certificate<'_>, of_uri: Principal) -> Principal {
    let issuer = certificate.issuer().iter_common_name().find_map(|name| name.as_str().ok());
    let is_of_beam = issuer.is_some_and(|name| name.starts_with(AUTHORITY_NAME_PREFIX));
    let mut units = certificate.subject().iter_organizational_unit();
    let has_unit = units.any(|unit| unit.as_str().is_ok_and(|unit| unit == ALL_DATABASES_UNIT));

    if is_of_beam && has_unit && of_uri.has_implied_grant() {
        return Principal { grant: Grant::All, ..of_uri };
    }
    of_uri
}

impl Tls {
    /// The databases of our own certificate. This parses it;
    /// [`Endpoint::grant`](super::Endpoint::grant) does not.
    pub fn grant(&self) -> Grant {
        let schemes =
            self.client.crypto_provider().signature_verification_algorithms.supported_schemes();
        let own = self.client.client_auth_cert_resolver.resolve(&[], &schemes);
        let certified = own.and_then(|own| super::peer::read_certificate(own.cert.first()?).ok());
        // Peers refuse a certificate that cannot be read.
        certified.map_or(Grant::Only([].into()), |certified| certified.grant)
    }
}
