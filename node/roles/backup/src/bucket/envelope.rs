//! The bytes of an object.
//!
//! ```text
//! plain       "BEAM" 02 00                                               | zstd                | checksum (32)
//! encrypted   "BEAM" 02 n  | salt (32) | n × (key id (8), data key (48)) | AES-256-GCM of zstd | checksum (32)
//! ```
//!
//! The checksum covers all bytes before it, so damage is never taken for a wrong key or a newer
//! format. Later formats keep it. Format 1 lacks it: there, a plain object has a checksum of its
//! zstd in the place of the salt.
//!
//! Each encrypted object has a random data key. It is stored once for each of the bucket's keys,
//! encrypted with a key that is derived from that one and the salt. So no key encrypts twice, and
//! all nonces are zero. The checksum and the encryption both cover the object's name, so that one
//! object cannot stand for another.

use super::keys::{Key, KeyId, Keys};
use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use std::cell::RefCell;
use std::io::Read;
use zstd::bulk::Compressor;

const MAGIC: &[u8] = b"BEAM";
const FORMAT: u8 = 2;
const WRAPPED_BYTES: usize = 48;
const RECIPIENT_BYTES: usize = size_of::<KeyId>() + WRAPPED_BYTES;

/// The fastest level of zstd: segments and large entries are compressed already.
const LEVEL: i32 = 1;
/// More than any valid object holds, so that a damaged one cannot use all memory.
const CONTENT_BYTES_MAX: u64 = 1 << 30;

const DAMAGED: &str = "is damaged: its checksum is wrong";

thread_local! {
    /// A new one would touch about as much fresh memory as a chunk has.
    static COMPRESSOR: RefCell<Compressor<'static>> =
        RefCell::new(Compressor::new(LEVEL).expect("it is a level"));
}

/// Why an object cannot be opened. Each text is the rest of a sentence that begins with the
/// object's name.
#[derive(Debug, PartialEq, Eq)]
pub enum OpenError {
    /// The keys are not those that it was written with.
    WrongKey(&'static str),
    /// The object is intact, and needs a newer release.
    Newer(String),
    /// The object is damaged.
    Unreadable(String),
}

impl From<&str> for OpenError {
    fn from(why: &str) -> OpenError {
        OpenError::Unreadable(why.into())
    }
}

/// The bytes of an object. `random` must never be used twice.
pub fn seal(keys: &Keys, name: &str, content: &[u8], random: [u8; 64]) -> Vec<u8> {
    let packed = COMPRESSOR
        .with_borrow_mut(|zstd| zstd.compress(content))
        .expect("compressing in memory does not fail");
    let mut header = [MAGIC, &[FORMAT, keys.0.len() as u8]].concat();
    if keys.0.is_empty() {
        return framed(name, header, packed);
    }
    let (salt, data_key) = random.split_at(32);
    header.extend(salt);
    for key in &keys.0 {
        header.extend(key.id());
        header.extend(encrypt(&wrapping_key(key, salt), &[], data_key.to_vec()));
    }
    let encrypted = encrypt(data_key, &[&header, name.as_bytes()].concat(), packed);
    framed(name, header, encrypted)
}

/// The buffer of compressed bytes has room to spare, so this needs no second one.
fn framed(name: &str, header: Vec<u8>, mut body: Vec<u8>) -> Vec<u8> {
    body.splice(..0, header);
    body.extend(checksum(name, &body).as_bytes());
    body
}

/// The parts of an object. A plain one has no salt and no recipients.
#[derive(Default)]
struct Envelope<'a> {
    header: &'a [u8],
    salt: &'a [u8],
    recipients: &'a [u8],
    body: &'a [u8],
}

/// Splits an object, and checks all that needs no key.
fn parse<'a>(name: &str, bytes: &'a [u8]) -> Result<Envelope<'a>, OpenError> {
    let Some([format, recipients, rest @ ..]) = bytes.strip_prefix(MAGIC) else {
        return Err("is damaged, or no object of a backup".into());
    };
    let header_bytes = bytes.len() - rest.len();
    let rest = match (format, recipients) {
        (1, 0) => {
            rest.split_first_chunk::<32>()
                .filter(|(sum, body)| checksum(name, body) == **sum)
                .ok_or(DAMAGED)?
                .1
        }
        (1, _) => rest,
        _ => {
            let is_intact = |(rest, sum): &(&[u8], &[u8; 32])| {
                checksum(name, &bytes[..header_bytes + rest.len()]) == **sum
            };
            rest.split_last_chunk().filter(is_intact).ok_or(DAMAGED)?.0
        }
    };
    if *format > FORMAT {
        return Err(OpenError::Newer(format!(
            "has format {format}, and this version of Beam reads formats up to {FORMAT}: use a \
             newer one"
        )));
    }
    if *recipients == 0 {
        return Ok(Envelope { body: rest, ..Envelope::default() });
    }

    let (salt, rest) = rest.split_at_checked(32).ok_or(DAMAGED)?;
    let (recipients, body) =
        rest.split_at_checked(usize::from(*recipients) * RECIPIENT_BYTES).ok_or(DAMAGED)?;
    Ok(Envelope {
        header: &bytes[..header_bytes + salt.len() + recipients.len()],
        salt,
        recipients,
        body,
    })
}

/// The keys that open an object.
pub fn keys_of(name: &str, bytes: &[u8]) -> Result<Vec<KeyId>, OpenError> {
    Ok(parse(name, bytes)?
        .recipients
        .chunks(RECIPIENT_BYTES)
        .filter_map(<[u8]>::first_chunk)
        .copied()
        .collect())
}

/// The content of an object.
pub fn open(keys: &Keys, name: &str, bytes: &[u8]) -> Result<Vec<u8>, OpenError> {
    let Envelope { header, salt, recipients, body } = parse(name, bytes)?;
    if recipients.is_empty() {
        let why =
            "is not encrypted, but a key was given: omit the key, or begin a backup at another URL";
        return if keys.0.is_empty() { unpack(body) } else { Err(OpenError::WrongKey(why)) };
    }

    let known = recipients.chunks(RECIPIENT_BYTES).find_map(|recipient| {
        let (id, wrapped) = recipient.split_at(size_of::<KeyId>());
        Some((keys.0.iter().find(|key| key.id() == id)?, wrapped))
    });
    let (key, wrapped) = known.ok_or(OpenError::WrongKey(match keys.0.is_empty() {
        true => "is encrypted: name its key file with --key",
        false => "is encrypted with another key: name that key file with --key",
    }))?;
    let data_key = decrypt(&wrapping_key(key, salt), &[], wrapped).ok_or(DAMAGED)?;
    unpack(&decrypt(&data_key, &[header, name.as_bytes()].concat(), body).ok_or(DAMAGED)?)
}

fn checksum(name: &str, packed: &[u8]) -> blake3::Hash {
    blake3::Hasher::new().update(name.as_bytes()).update(&[0]).update(packed).finalize()
}

fn wrapping_key(key: &Key, salt: &[u8]) -> [u8; 32] {
    blake3::keyed_hash(&key.0, salt).into()
}

fn cipher(key: &[u8]) -> (LessSafeKey, Nonce) {
    let key = UnboundKey::new(&AES_256_GCM, key).expect("all keys have 32 bytes");
    (LessSafeKey::new(key), Nonce::assume_unique_for_key([0; 12]))
}

fn encrypt(key: &[u8], associated: &[u8], mut bytes: Vec<u8>) -> Vec<u8> {
    let (key, nonce) = cipher(key);
    key.seal_in_place_append_tag(nonce, Aad::from(associated), &mut bytes)
        .expect("objects are below 64 GiB");
    bytes
}

fn decrypt(key: &[u8], associated: &[u8], bytes: &[u8]) -> Option<Vec<u8>> {
    let (key, nonce) = cipher(key);
    let mut bytes = bytes.to_vec();
    let length = key.open_in_place(nonce, Aad::from(associated), &mut bytes).ok()?.len();
    bytes.truncate(length);
    Some(bytes)
}

fn unpack(packed: &[u8]) -> Result<Vec<u8>, OpenError> {
    let mut content = Vec::new();
    let read = zstd::Decoder::with_buffer(packed)
        .and_then(|from| from.take(CONTENT_BYTES_MAX).read_to_end(&mut content));
    read.map(|_| content).map_err(|why| OpenError::Unreadable(format!("is damaged: {why}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONTENT: &[u8] = b"<urn:alice> <urn:salary> 7000";

    #[test]
    fn any_of_its_keys_opens_an_object_and_nothing_else_does() {
        let sealed = seal(&Keys::of(&[[1; 32], [2; 32]]), "a", CONTENT, [9; 64]);
        assert!(!sealed.windows(6).any(|window| window == b"salary"));
        for key in [1, 2] {
            assert_eq!(open(&Keys::of(&[[3; 32], [key; 32]]), "a", &sealed).unwrap(), CONTENT);
        }
        let plain = seal(&Keys::default(), "a", CONTENT, [9; 64]);
        for (keys, object, advice) in [
            (Keys::of(&[[3; 32]]), &sealed, "another key"),
            (Keys::default(), &sealed, "--key"),
            (Keys::of(&[[1; 32]]), &plain, "not encrypted"),
        ] {
            assert!(matches!(
                open(&keys, "a", object),
                Err(OpenError::WrongKey(why))
                    if why.contains(advice)
            ));
        }
    }

    #[test]
    fn a_changed_shortened_or_renamed_object_is_refused() {
        for keys in [Keys::default(), Keys::of(&[[1; 32], [2; 32]])] {
            let sealed = seal(&keys, "a", CONTENT, [9; 64]);
            assert_eq!(open(&keys, "a", &sealed).unwrap(), CONTENT);
            assert_eq!(open(&keys, "b", &sealed).unwrap_err(), DAMAGED.into());
            for at in 0..sealed.len() {
                let mut changed = sealed.clone();
                changed[at] ^= 4;
                assert!(
                    matches!(open(&keys, "a", &changed), Err(OpenError::Unreadable(_))),
                    "byte {at}"
                );
                assert!(open(&keys, "a", &sealed[..at]).is_err(), "{at} bytes");
            }
        }
    }
}
