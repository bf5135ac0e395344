//! The cryptography of all TLS connections.

use rustls::crypto::CryptoProvider;

/// The algorithms of ring. They have no post-quantum key exchange.
#[expect(deprecated, reason = "the other provider of rustls, aws-lc, can need cmake")]
pub(crate) fn ring_provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// Gives HTTP clients their provider, unless the process has one already.
pub fn install_crypto_provider() {
    drop(ring_provider().install_default());
}
