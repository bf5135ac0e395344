//! Completes keywords, prefixes and commands.

use super::commands::COMMANDS;
use beam_engine::words;
use beam_rdf::prefixes::Prefixes;

fn keywords() -> impl Iterator<Item = &'static str> {
    let functions = words::functions();
    let statements = words::QUERIES.into_iter().chain(words::UPDATES).chain(words::PROLOGUE);
    let patterns = words::PATTERNS.into_iter().chain(words::MODIFIERS).chain(words::AGGREGATES);
    statements.chain(patterns).chain(functions).chain(words::WITHIN)
}

/// The commands that the end of a text can be completed to, and where their name begins. None if no
/// command is being typed.
pub fn command(text: &str) -> Option<(usize, Vec<String>)> {
    let line = text.rfind('\n').map_or(0, |end| end + 1);
    let typed = text[line..].strip_prefix(['.', '\\']).filter(|typed| !typed.contains(' '))?;
    let commands =
        COMMANDS.iter().map(|command| command.name).filter(|name| name.starts_with(typed));
    Some((line + 1, commands.map(str::to_owned).collect()))
}

/// The keywords and prefixes that the end of a text can be completed to, and where the completed
/// word begins.
pub fn complete(text: &str, prefixes: &Prefixes) -> (usize, Vec<String>) {
    let is_word = |c: char| c.is_alphanumeric() || c == '_' || c == '-';
    let start = text
        .char_indices()
        .rev()
        .take_while(|(_, c)| is_word(*c))
        .last()
        .map_or(text.len(), |(at, _)| at);
    let typed = &text[start..];
    // Variables, and names after their prefix.
    if typed.is_empty() || text[..start].ends_with(['?', '$', ':', '@', '<', '/', '#', '.']) {
        return (start, Vec::new());
    }
    let is_lower = typed.chars().all(|c| !c.is_ascii_uppercase());
    let upper = typed.to_ascii_uppercase();
    let keywords = keywords().filter(|keyword| keyword.starts_with(&upper));
    let mut words: Vec<String> = keywords
        .map(|word| if is_lower { word.to_ascii_lowercase() } else { word.to_owned() })
        .collect();
    words.extend(
        prefixes
            .iter()
            .filter(|(name, _)| name.starts_with(typed))
            .map(|(name, _)| format!("{name}:")),
    );
    words.sort_unstable();
    words.dedup();
    (start, words)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_completed_where_they_can_stand() {
        let prefixes = Prefixes::common();
        let completed = |text: &str| {
            let (start, words) = command(text).unwrap_or_else(|| complete(text, &prefixes));
            format!("{}|{}", &text[..start], words.join(" "))
        };
        assert_eq!(completed("SEL"), "|SELECT");
        assert_eq!(completed("select ?x { fi"), "select ?x { |filter");
        assert_eq!(completed("ASK { ?x fo"), "ASK { ?x |foaf:");
        assert_eq!(completed("ASK {\n  ?x a F"), "ASK {\n  ?x a |FALSE FILTER FLOOR FROM");
        for text in ["ASK { ?fi", "ASK { foaf:fi", "ASK { <urn:fi", "ASK { "] {
            assert!(completed(text).ends_with('|'), "{}", completed(text));
        }
        assert_eq!(completed(".f"), ".|format");
        assert_eq!(completed("ASK {}\n\\ti"), "ASK {}\n\\|timing");
        assert!(completed(".").contains("help") && !completed(".format ta").contains("timing"));
    }
}
