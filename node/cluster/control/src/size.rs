//! Sizes as people write them, such as `500MiB`.

use bytesize::{ByteSize, Unit};

/// The bytes of a number with a unit. A number alone would be taken for MiB by some, and for bytes
/// by others.
///
/// # Errors
/// Unless the text is a number and a unit.
pub fn parse(text: &str) -> Result<u64, String> {
    let text = text.trim();
    match text.parse() {
        Ok(ByteSize(bytes)) if text.ends_with(['B', 'b']) && bytes < i64::MAX as u64 => Ok(bytes),
        _ => {
            Err(format!("{text:?} is no size: write a number and a unit, such as 500MiB or 20GiB"))
        }
    }
}

/// The shortest text that [`parse`] reads as this size.
pub fn text(bytes: u64) -> String {
    let exact = |name: &str| {
        let unit_bytes = name.parse::<Unit>().ok()? * 1;
        bytes.is_multiple_of(unit_bytes).then(|| format!("{}{name}", bytes / unit_bytes))
    };
    let units = ["TiB", "GiB", "MiB", "KiB", "TB", "GB", "MB", "kB", "B"];
    let shortest = units.into_iter().filter_map(exact).min_by_key(String::len);
    shortest.expect("every size is a multiple of a byte")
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
