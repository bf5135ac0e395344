//! Sizes as people write them, such as `500MiB`.

const UNITS: [(&str, u64); 9] = [
    ("TiB", 1 << 40),
    ("GiB", 1 << 30),
    ("MiB", 1 << 20),
    ("KiB", 1 << 10),
    ("TB", 1_000_000_000_000),
    ("GB", 1_000_000_000),
    ("MB", 1_000_000),
    ("kB", 1000),
    ("B", 1),
];

/// The bytes of a number with a unit. A number alone would be taken for MiB by some, and for bytes
/// by others.
///
/// # Errors
/// Unless the text is a number and a unit.
pub fn parse(text: &str) -> Result<u64, String> {
    let invalid =
        || format!("{text:?} is no size: write a number and a unit, such as 500MiB or 20GiB");
    let (number, unit) =
        text.trim().split_at(text.trim().find(char::is_alphabetic).ok_or_else(invalid)?);
    let (_, unit_bytes) =
        UNITS.iter().find(|(name, _)| name.eq_ignore_ascii_case(unit)).ok_or_else(invalid)?;
    let bytes = number.trim().parse::<f64>().map_err(|_| invalid())? * *unit_bytes as f64;
    if (0.0..i64::MAX as f64).contains(&bytes) { Ok(bytes as u64) } else { Err(invalid()) }
}

/// The shortest text that [`parse`] reads as this size.
pub fn text(bytes: u64) -> String {
    let exact = UNITS.iter().filter(|(_, unit_bytes)| bytes.is_multiple_of(*unit_bytes));
    let texts = exact.map(|(name, unit_bytes)| format!("{}{name}", bytes / unit_bytes));
    texts.min_by_key(String::len).expect("every size is a multiple of a byte")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_needs_a_unit() {
        let sizes = ["20GiB", "1.5 mib", "2MB", "0B"].map(|text| parse(text).ok());
        assert_eq!(sizes, [Some(20 << 30), Some(3 << 19), Some(2_000_000), Some(0)]);
        assert!(
            ["20", "GiB", "-1MiB", "1e99TB", "5 apples"].iter().all(|text| parse(text).is_err())
        );
        assert_eq!([20 << 30, 2_000_000, 1025].map(text), ["20GiB", "2MB", "1025B"]);
    }
}
