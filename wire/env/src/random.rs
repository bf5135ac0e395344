//! Random numbers, from the operating system or from a seed.

use rand::rngs::SysRng;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha20Rng;
use std::sync::{Arc, Mutex};

/// A generator of random numbers. Clones share its state.
#[derive(Clone)]
pub(super) struct RandomSource {
    stream: Arc<Mutex<ChaCha20Rng>>,
}

impl std::fmt::Debug for RandomSource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("RandomSource")
    }
}

impl RandomSource {
    pub(super) fn from_os() -> Self {
        let stream = ChaCha20Rng::try_from_rng(&mut SysRng).expect("the system has random numbers");
        RandomSource { stream: Arc::new(Mutex::new(stream)) }
    }

    #[cfg(feature = "sim")]
    pub(super) fn seeded(seed: [u8; 32]) -> Self {
        RandomSource { stream: Arc::new(Mutex::new(ChaCha20Rng::from_seed(seed))) }
    }

    /// A new generator, whose seed is derived from this one and from `name`.
    #[cfg(feature = "sim")]
    pub(super) fn child(&self, name: &str) -> Self {
        let mut hasher = blake3::Hasher::new();
        let mut drawn = [0; 32];
        self.fill(&mut drawn);
        hasher.update(&drawn).update(name.as_bytes());
        RandomSource::seeded(*hasher.finalize().as_bytes())
    }

    pub(super) fn fill(&self, bytes: &mut [u8]) {
        self.stream.lock().expect("generating random numbers does not panic").fill_bytes(bytes)
    }
}
