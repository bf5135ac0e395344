//! Resolves relative IRIs as RFC 3986, section 5.2, says. Nothing here checks that an IRI is valid.
//!
//! `oxiri` does those checks. It resolves only valid IRIs, and Beam repairs an IRI of a file after
//! it is resolved.

#![deny(missing_docs)]

/// The parts of a reference, each with its delimiters, and empty if it is missing.
struct Parts<'a> {
    scheme: &'a str,
    authority: &'a str,
    path: &'a str,
    query: &'a str,
    fragment: &'a str,
}

impl<'a> Parts<'a> {
    fn of(reference: &'a str) -> Parts<'a> {
        let split_before =
            |text: &'a str, delimiter| text.split_at(text.find(delimiter).unwrap_or(text.len()));
        let (rest, fragment) = split_before(reference, '#');
        let (rest, query) = split_before(rest, '?');
        let (scheme, rest) = rest.split_at(scheme_bytes(rest));
        let path = rest.strip_prefix("//").map_or(rest, |rest| split_before(rest, '/').1);
        Parts { scheme, authority: &rest[..rest.len() - path.len()], path, query, fragment }
    }
}

/// The length of the scheme with its colon, or 0.
fn scheme_bytes(reference: &str) -> usize {
    let bytes = reference.as_bytes();
    let end =
        bytes.iter().position(|c| !c.is_ascii_alphanumeric() && !matches!(c, b'+' | b'-' | b'.'));
    end.filter(|end| bytes[*end] == b':' && bytes[0].is_ascii_alphabetic()).map_or(0, |end| end + 1)
}

/// Whether a reference begins with a scheme, and so needs no base.
pub fn is_absolute(reference: &str) -> bool {
    scheme_bytes(reference) > 0
}

/// The IRI that a reference stands for. An absolute one stays as it is written, because RDF
/// compares IRIs by their characters.
pub fn resolve(base: &str, reference: &str) -> String {
    if is_absolute(reference) {
        return reference.to_owned();
    }
    let (base, own) = (Parts::of(base), Parts::of(reference));
    let authority = if own.authority.is_empty() { base.authority } else { own.authority };
    if own.authority.is_empty() && own.path.is_empty() {
        let query = if own.query.is_empty() { base.query } else { own.query };
        return [base.scheme, authority, base.path, query, own.fragment].concat();
    }

    let directory = match base.path.rfind('/') {
        _ if !own.authority.is_empty() || own.path.starts_with('/') => "",
        Some(slash) => &base.path[..=slash],
        None if base.authority.is_empty() => "",
        None => "/",
    };
    let path = remove_dot_segments(&[directory, own.path].concat());
    [base.scheme, authority, &path, own.query, own.fragment].concat()
}

/// A reference with a scheme or an authority, without the segments `.` and `..` in its path.
pub fn without_dot_segments(reference: &str) -> String {
    let Parts { scheme, authority, path, query, fragment } = Parts::of(reference);
    [scheme, authority, &remove_dot_segments(path), query, fragment].concat()
}

fn remove_dot_segments(path: &str) -> String {
    let mut rest = path;
    while let Some(after) = rest.strip_prefix("../").or_else(|| rest.strip_prefix("./")) {
        rest = after;
    }

    let mut output = String::with_capacity(rest.len());
    while !rest.is_empty() {
        let end = rest.bytes().skip(1).position(|c| c == b'/').map_or(rest.len(), |at| at + 1);
        let (segment, after) = rest.split_at(end);
        if segment == "/.." {
            output.truncate(output.rfind('/').unwrap_or(0));
        }
        match segment {
            "." | ".." => {}
            "/." | "/.." if after.is_empty() => output.push('/'),
            "/." | "/.." => {}
            _ => output.push_str(segment),
        }
        rest = after;
    }
    output
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_are_resolved_as_the_standard_says() {
        for (base, reference, expected) in [
            ("http://h/a/b?q#f", "", "http://h/a/b?q"),
            ("http://h/a/b?q#f", "#g", "http://h/a/b?q#g"),
            ("http://h/a/b?q", "?", "http://h/a/b?"),
            ("http://h/a/b?q", "c?x/../y#/./", "http://h/a/c?x/../y#/./"),
            ("http://h/a/b", "../../../c", "http://h/c"),
            ("http://h/a/b", "..", "http://h/"),
            ("http://h/a/b", "é/./..c/.", "http://h/a/é/..c/"),
            ("http://h/a//b", "../c", "http://h/a/c"),
            ("http://h", "c", "http://h/c"),
            ("http://h/x/../y/", "j", "http://h/y/j"),
            ("http://h/x/../y/", "#j", "http://h/x/../y/#j"),
            ("http://h/a", "//g/c/../d", "http://g/d"),
            ("http://h/a?q", "//g", "http://g"),
            ("http://h/a", "/./c/../d", "http://h/d"),
            ("http://h/a", "http://g/c/../d", "http://g/c/../d"),
            ("http://h/a", "1:b", "http://h/1:b"),
            ("urn:a:b", "../c", "urn:c"),
            ("tag:a/b", "c", "tag:a/c"),
            ("file:///a/b", "/c", "file:///c"),
        ] {
            assert_eq!(resolve(base, reference), expected, "{base} {reference}");
        }
    }
}
