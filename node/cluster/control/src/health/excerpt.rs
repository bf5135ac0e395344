//! The text of a client's query, made safe and short for an operator's terminal.

/// With spaces in place of line breaks, and of what a terminal would obey.
pub fn printable(text: &str) -> String {
    let reorders_text = |c| matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    text.replace(|c: char| c.is_control() || reorders_text(c), " ")
}

/// The words of a [`printable`] text, with one space between them.
pub fn one_line(text: &str) -> String {
    printable(text).split(' ').filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
}

/// What follows the prefixes of a query, in one line of up to `chars_max` characters; the prefixes
/// if nothing else is known of it.
pub fn excerpt(sparql: &str, chars_max: usize) -> String {
    let text = one_line(sparql);
    let mut rest = text.as_str();
    while rest.get(..7).is_some_and(|word| word.eq_ignore_ascii_case("prefix "))
        && let Some((_, after)) = rest.split_once('>').filter(|(_, after)| !after.is_empty())
    {
        rest = after.trim_start();
    }
    rest.chars().take(chars_max).collect()
}
