//! What the errors of the parsing libraries mean. They have no kinds, so this module reads their
//! texts, and no other does.

use std::io;

/// What oxiri says of a relative IRI, also within the messages of oxttl.
pub(super) const NO_SCHEME: &str = "No scheme found in an absolute IRI";

/// Whether a message has oxiri's complaint about a relative IRI.
pub(super) fn is_about_relative_iri(message: &str) -> bool {
    message.contains(NO_SCHEME)
}

/// Whether a message has the complaint of oxttl or json-event-parser about an encoding.
pub(super) fn is_about_utf_8(message: &str) -> bool {
    message.contains("Invalid UTF-8")
}

/// Whether a decompressor needs more memory than it may take. xz has a kind for that, and zstd has
/// not.
pub(super) fn is_out_of_memory(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::OutOfMemory || error.to_string().contains("too much memory")
}

/// oxttl's message for a single line: without the position, which is written in another way, and
/// without speaking of the file.
pub(super) fn of_line(error: &str) -> String {
    let placed = error.strip_prefix("Parser error ").and_then(|rest| rest.split_once(": "));
    match placed.map_or(error, |(_, message)| message) {
        "Unexpected end of file" | "Unexpected end" => "the line ends within the fact".into(),
        message => message.into(),
    }
}
