//! Cryptography with seeded random numbers.
//!
//! The provider of rustls always generates ephemeral keys with its own random numbers. So that a
//! simulation is reproducible, it has its own X25519 key exchange, by another library.

use crate::random::RandomSource;
use rustls::crypto::{
    ActiveKeyExchange, CryptoProvider, GetRandomFailed, SecureRandom, SharedSecret,
    SupportedKxGroup,
};
use rustls::ffdhe_groups::FfdheGroup;
use rustls::{Error, NamedGroup};
use std::sync::Arc;
use x25519_dalek::{PublicKey, StaticSecret};

/// The usual provider, with seeded random numbers.
pub(crate) fn seeded_crypto(random: &RandomSource) -> Arc<CryptoProvider> {
    // rustls requires 'static. A simulated host leaks these few bytes at each start.
    let random: &'static RandomSource = Box::leak(Box::new(random.clone()));
    let group: &'static SeededX25519 = Box::leak(Box::new(SeededX25519(random.clone())));
    Arc::new(CryptoProvider {
        secure_random: random,
        kx_groups: vec![group],
        ..rustls::crypto::aws_lc_rs::default_provider()
    })
}

impl SecureRandom for RandomSource {
    fn fill(&self, bytes: &mut [u8]) -> Result<(), GetRandomFailed> {
        RandomSource::fill(self, bytes);
        Ok(())
    }
}

#[derive(Debug)]
struct SeededX25519(RandomSource);

struct Exchange {
    secret: StaticSecret,
    public: [u8; 32],
}

impl SupportedKxGroup for SeededX25519 {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let mut bytes = [0; 32];
        self.0.fill(&mut bytes);
        let secret = StaticSecret::from(bytes);
        let public = PublicKey::from(&secret).to_bytes();
        Ok(Box::new(Exchange { secret, public }))
    }

    fn ffdhe_group(&self) -> Option<FfdheGroup<'static>> {
        None
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::X25519
    }
}

impl ActiveKeyExchange for Exchange {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, Error> {
        let peer: [u8; 32] = peer
            .try_into()
            .map_err(|_| Error::PeerMisbehaved(rustls::PeerMisbehaved::InvalidKeyShare))?;
        let shared = self.secret.diffie_hellman(&PublicKey::from(peer));
        if !shared.was_contributory() {
            return Err(Error::PeerMisbehaved(rustls::PeerMisbehaved::InvalidKeyShare));
        }
        Ok(SharedSecret::from(&shared.as_bytes()[..]))
    }

    fn ffdhe_group(&self) -> Option<FfdheGroup<'static>> {
        None
    }

    fn pub_key(&self) -> &[u8] {
        &self.public
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::X25519
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn draw(random: &RandomSource) -> [u8; 8] {
        let mut bytes = [0; 8];
        random.fill(&mut bytes);
        bytes
    }

    #[test]
    fn the_same_seed_and_name_give_the_same_numbers() {
        let (a, b) = (RandomSource::seeded([1; 32]), RandomSource::seeded([1; 32]));
        assert_eq!(draw(&a), draw(&b));
        assert_eq!(draw(&a.child("x")), draw(&b.child("x")));
        assert_ne!(draw(&a.child("x")), draw(&b.child("y")));
        assert_ne!(draw(&RandomSource::seeded([1; 32])), draw(&RandomSource::seeded([2; 32])));
        assert_ne!(draw(&RandomSource::from_os()), draw(&RandomSource::from_os()));
    }

    #[test]
    fn the_seeded_key_exchange_is_compatible_with_the_usual_one() {
        let ours = SeededX25519(RandomSource::seeded([7; 32])).start().unwrap();
        let theirs = rustls::crypto::aws_lc_rs::kx_group::X25519.start().unwrap();
        let (our_key, their_key) = (ours.pub_key().to_vec(), theirs.pub_key().to_vec());
        let a = ours.complete(&their_key).unwrap();
        let b = theirs.complete(&our_key).unwrap();
        assert_eq!(a.secret_bytes(), b.secret_bytes());
    }
}
