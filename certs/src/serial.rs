//! The serial numbers of Beam's own certificates.
//!
//! ```text
//! a new key     16 bytes:  key mark (10, random) | random (6)
//! a renewal     20 bytes:  key mark (10, copied) | when the key was first certified (5, Unix seconds) | random (5)
//! ```
//!
//! All certificates of one key share the mark and the time. So a revocation, whether by serial
//! number or by name, also applies to the renewals of that key, even to those that a machine has
//! signed without knowing of the revocation.

use crate::certificate::Certificate;
use beam_wire::env::Env;
use data_encoding::HEXLOWER;
use rcgen::SerialNumber;
use std::time::Duration;

const MARK_BYTES: usize = 10;
const TIME_BYTES: usize = 5;

/// The most that RFC 5280 allows (section 4.1.2.2).
const RENEWAL_BYTES: usize = 20;

/// 127 bits, mostly random: positive and unique (RFC 5280, 4.1.2.2).
pub(crate) fn of_new_key(env: &Env) -> SerialNumber {
    let mut bytes: [u8; 16] = env.random();
    bytes[0] = bytes[0] & 0x7f | 0x40;
    SerialNumber::from_slice(&bytes)
}

/// The serial number of a renewal; none if Beam has not made that of `old`.
pub(crate) fn of_renewal(env: &Env, old: &Certificate) -> Option<SerialNumber> {
    let time = old.first_issued().as_secs().to_be_bytes();
    let random: [u8; RENEWAL_BYTES - MARK_BYTES - TIME_BYTES] = env.random();
    let bytes = [
        &HEXLOWER.decode(mark(&old.serial)?.as_bytes()).ok()?[..],
        &time[time.len() - TIME_BYTES..],
        &random[..],
    ]
    .concat();
    Some(SerialNumber::from_slice(&bytes))
}

/// When the key was first certified, if this is the serial number of a renewal.
pub(crate) fn first_issued(serial: &str) -> Option<Duration> {
    let digits = serial.get(2 * MARK_BYTES..2 * (MARK_BYTES + TIME_BYTES))?;
    let seconds = u64::from_str_radix(digits, 16).ok()?;
    (serial.len() == 2 * RENEWAL_BYTES).then_some(Duration::from_secs(seconds))
}

/// Whether two serial numbers are those of certificates of one key.
pub(crate) fn are_of_one_key(one: &str, other: &str) -> bool {
    mark(one).is_some() && mark(one) == mark(other)
}

fn mark(serial: &str) -> Option<&str> {
    serial.get(..2 * MARK_BYTES)
}
