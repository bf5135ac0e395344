//! Hashes of texts.

use super::plain;
use super::texts::simple;
use crate::Name::Keyword;
use crate::budget::{Context, Error, chunks};
use crate::function::Function;
use crate::values::Cell;
use sha2::Digest;

pub static FUNCTIONS: &[Function] = &[
    plain(Keyword("MD5"), 1..=1, HASH, hash::<md5::Md5>),
    plain(Keyword("SHA1"), 1..=1, HASH, hash::<sha1::Sha1>),
    plain(Keyword("SHA256"), 1..=1, HASH, hash::<sha2::Sha256>),
    plain(Keyword("SHA384"), 1..=1, HASH, hash::<sha2::Sha384>),
    plain(Keyword("SHA512"), 1..=1, HASH, hash::<sha2::Sha512>),
];

const HASH: &str = "the hash of a text without a language, in hexadecimal digits";

/// The steps for each byte, on a processor without instructions for the hash.
const HASH_STEPS: usize = 4;

fn hash<'a, D: Digest>(arguments: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    let mut digest = D::new();
    for chunk in chunks(simple(&arguments[0])?, HASH_STEPS, cx) {
        digest.update(chunk?.1);
    }
    Ok(hexadecimal(&digest.finalize()).into())
}

/// Two digits in lower case for each byte.
pub fn hexadecimal(bytes: &[u8]) -> String {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits.map(|digit| char::from(b"0123456789abcdef"[usize::from(digit)])).collect()
}
