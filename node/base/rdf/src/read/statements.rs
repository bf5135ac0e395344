//! Finds where the statements of Turtle and TriG end, without parsing them: so that a file can be
//! parsed in parts, and after an error from the next statement on. On the way, it notes their
//! [`Shape`].
//!
//! A statement ends with a full stop that white space, a comment or a brace follows. So do the
//! parts of a TriG graph: `GRAPH <g> {`, its triples and `}`. In a valid file no other full stop or
//! brace looks like that, except within strings, IRIs and comments.

use super::shape::{Purpose, Shape, may_keep_dot_segments};
use std::ops::Range;
use std::sync::Arc;

/// What precedes the brace of a TriG graph, such as `GRAPH <g>`.
pub(super) type Graph = Arc<[u8]>;

/// The bytes that begin a token which ends a statement, hides such a token, or is a bracket.
const MATTERS: [bool; 256] = {
    let (mut table, mut bytes) = ([false; 256], b"#<>\"'\\.{|}[]()".as_slice());
    while let [byte, rest @ ..] = bytes {
        table[*byte as usize] = true;
        bytes = rest;
    }
    table
};

/// How far a text was searched.
#[derive(Clone, Debug, Default)]
pub(super) struct Statements {
    /// The next byte to look at.
    at: usize,
    /// Where the statement begins.
    begin: usize,
    token: Token,
    /// The graph that the statement is in.
    graph: Option<Graph>,
    /// The statement is a graph that must not be divided: its name is a new blank node.
    whole_graph: bool,
    shape: Shape,
    /// The purpose of the next IRI. It is noted before a comment, too, which may separate the IRI
    /// from its keyword.
    purpose: Purpose,
    /// Where the last IRI begins.
    iri_begin: usize,
    /// Where the text after the last IRI, string, comment or statement begins, if the search is in
    /// it.
    names_begin: Option<usize>,
    /// If set, it collects the IRIs for [`remove_dot_segments`], with their brackets.
    dotted: Option<Vec<Range<usize>>>,
}

#[derive(Clone, Copy, Debug, Default)]
enum Token {
    #[default]
    Other,
    Comment,
    Iri,
    String {
        quote: u8,
        /// Between three quotes.
        long: bool,
    },
}

impl Statements {
    /// For a text that begins within a graph. What precedes its brace is parsed again with the
    /// text, so it counts for the shape.
    pub(super) fn within(graph: Option<Graph>) -> Statements {
        let mut before = Statements::default();
        while graph.as_ref().is_some_and(|name| before.next(name, true).is_some()) {}
        Statements { graph, shape: before.shape, ..Statements::default() }
    }

    /// The graph at the end that was found last.
    pub(super) fn graph(&self) -> Option<&Graph> {
        self.graph.as_ref()
    }

    /// The shape of all that was searched.
    pub(super) fn shape(&self) -> Shape {
        self.shape
    }

    /// The first bytes of the text were removed.
    pub(super) fn removed(&mut self, count: usize) {
        self.at = self.at.saturating_sub(count);
        self.begin = self.begin.saturating_sub(count);
        self.iri_begin = self.iri_begin.saturating_sub(count);
        self.names_begin = None;
    }

    /// The end of the next statement; none if the text ends before. Called again with more text, it
    /// goes on.
    pub(super) fn next(&mut self, text: &[u8], is_all: bool) -> Option<usize> {
        let end = self.search(text, is_all);
        if end.is_some() || is_all {
            self.end_names(text);
        }
        end
    }

    fn end_names(&mut self, text: &[u8]) {
        if let Some(begin) = self.names_begin.take() {
            self.shape.names(&text[begin..self.at]);
        }
    }

    fn search(&mut self, text: &[u8], is_all: bool) -> Option<usize> {
        while self.at < text.len() {
            let rest = &text[self.at..];
            match self.token {
                Token::Comment => _ = self.pass(rest, memchr::memchr2(b'\n', b'\r', rest)),
                Token::Iri => {
                    if self.pass(rest, memchr::memchr(b'>', rest)) {
                        self.end_iri(text);
                    }
                }
                Token::String { quote, long } => {
                    // A line break ends an invalid string, so that it spoils no more than two
                    // statements.
                    let ends = |c| c == quote || c == b'\\' || !long && matches!(c, b'\n' | b'\r');
                    let Some(at) = rest.iter().position(|c| ends(*c)) else {
                        self.at = text.len();
                        return None;
                    };
                    self.at += at;
                    let rest = &rest[at..];
                    if rest.len() < 3 && !is_all {
                        return None;
                    }
                    match rest {
                        [b'\\', ..] => self.at += 2,
                        [a, b, c, ..] if long && a == b && b == c => {
                            (self.at, self.token) = (self.at + 3, Token::Other)
                        }
                        _ if long => self.at += 1,
                        _ => (self.at, self.token) = (self.at + 1, Token::Other),
                    }
                }
                Token::Other => {
                    self.names_begin.get_or_insert(self.at);
                    let Some(at) = rest.iter().position(|c| MATTERS[usize::from(*c)]) else {
                        self.at = text.len();
                        return None;
                    };
                    self.at += at;
                    let rest = &rest[at..];
                    if rest.len() < 3 && !is_all {
                        return None;
                    }
                    if self.token(rest, text) {
                        self.begin = self.at;
                        return Some(self.at);
                    }
                }
            }
        }
        None
    }

    fn end_iri(&mut self, text: &[u8]) {
        let (purpose, range) = (std::mem::take(&mut self.purpose), self.iri_begin..self.at);
        self.shape.iri(purpose, &text[range.clone()]);
        if let Some(dotted) =
            self.dotted.as_mut().filter(|_| may_keep_dot_segments(purpose, &text[range.clone()]))
        {
            dotted.push(range);
        }
    }

    /// Passes the rest of a comment or an IRI. Returns whether it has ended.
    fn pass(&mut self, rest: &[u8], end: Option<usize>) -> bool {
        self.at += end.map_or(rest.len(), |at| at + 1);
        if end.is_some() {
            self.token = Token::Other;
        }
        end.is_some()
    }

    /// Passes a token that `rest` begins with. Returns whether it ends a statement.
    fn token(&mut self, rest: &[u8], text: &[u8]) -> bool {
        let (length, token) = match *rest {
            [b'#', ..] => (1, Token::Comment),
            // Triple terms, an escaped character of a name, the braces of an annotation.
            [b'<', b'<', ..]
            | [b'>', b'>', ..]
            | [b'\\', _, ..]
            | [b'{', b'|', ..]
            | [b'|', b'}', ..] => (2, Token::Other),
            [b'<', ..] => (1, Token::Iri),
            [quote @ (b'"' | b'\''), b, c, ..] if quote == b && b == c => {
                (3, Token::String { quote, long: true })
            }
            [quote @ (b'"' | b'\''), b, ..] if quote == b => (2, Token::Other),
            [quote @ (b'"' | b'\''), ..] => (1, Token::String { quote, long: false }),
            _ => (1, Token::Other),
        };
        if matches!(token, Token::Comment | Token::Iri) && self.purpose == Purpose::Term {
            self.purpose = Purpose::after(&text[self.begin..self.at]);
        }
        if !matches!(token, Token::Other) {
            self.end_names(text);
        }
        self.shape.bracket(rest);
        self.iri_begin = self.at;
        self.at += length;
        self.token = token;
        match *rest {
            [b'.'] => !self.whole_graph,
            [b'.', next, ..] => {
                !self.whole_graph && (next.is_ascii_whitespace() || matches!(next, b'#' | b'}'))
            }
            [b'{', ..] if length == 1 && !self.whole_graph => {
                let name = &text[self.begin..self.at - 1];
                self.whole_graph = name.contains(&b'[');
                self.graph = (!self.whole_graph).then(|| name.into());
                !self.whole_graph
            }
            [b'}', ..] => {
                (self.graph, self.whole_graph) = (None, false);
                true
            }
            _ => false,
        }
    }
}

/// Removes `.` and `..` from each absolute base, and from each IRI that begins with `//`, as RFC
/// 3986 demands when they are resolved. Spaces fill the gaps, so that all else keeps its place.
pub(super) fn remove_dot_segments(text: &mut [u8]) {
    let mut statements = Statements { dotted: Some(Vec::new()), ..Statements::default() };
    while statements.next(text, true).is_some() {}

    for range in statements.dotted.unwrap_or_default() {
        let before = text[..range.start].trim_ascii_end();
        let word =
            before.rsplit(|c| c.is_ascii_whitespace() || *c == b'>').next().unwrap_or_default();
        let is_base =
            word.eq_ignore_ascii_case(b"base") || word == b"@base" || word.ends_with(b".@base");
        let Ok(iri) = str::from_utf8(&text[range.start + 1..range.end - 1]) else { continue };
        if iri.starts_with("//") || (is_base && beam_iri::is_absolute(iri)) {
            let short = format!("<{}>", beam_iri::without_dot_segments(iri));
            text[range.clone()].fill(b' ');
            text[range][..short.len()].copy_from_slice(short.as_bytes());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The statements, with the name of the graph after each.
    fn split(text: &str, chunk: usize) -> Vec<(&str, Option<String>)> {
        let (mut statements, mut begin, mut found) = (Statements::default(), 0, Vec::new());
        for end in (chunk..text.len()).step_by(chunk).chain([text.len()]) {
            while let Some(at) = statements.next(&text.as_bytes()[..end], end == text.len()) {
                let graph =
                    statements.graph().map(|name| String::from_utf8_lossy(name).trim().to_owned());
                found.push((text[begin..at].trim(), graph));
                begin = at;
            }
        }
        if !text[begin..].trim().is_empty() {
            found.push((text[begin..].trim(), None));
        }
        found
    }

    #[test]
    fn statements_end_outside_of_strings_and_iris() {
        let statements = [
            "@prefix a.b: <http://a/. .> .",
            "a.b:c.d a.b:p 1.5, 'x. \\' . ', \"\"\"two\n. \"lines\" . \\\"\"\"\" .",
            "a:b a:p \"\", '' , a:it\\'s . # don't. \n a:c a:p 1.",
            "<<( a:s a:p \". \" )>> a:p a:o {| a:q '. ' |} .",
            "a:last a:p a:one .",
        ];
        // A comment is a part of the next statement.
        let expected = [
            &statements[..2],
            &["a:b a:p \"\", '' , a:it\\'s .", "# don't. \n a:c a:p 1."],
            &statements[3..],
        ]
        .concat();
        let text = statements.join("\n");
        for chunk in [1, 2, 3, 7, 1000] {
            let found = split(&text, chunk);
            assert_eq!(
                found.iter().map(|(text, _)| *text).collect::<Vec<_>>(),
                expected,
                "{chunk}"
            );
            assert!(found.iter().all(|(_, graph)| graph.is_none()));
        }
    }

    #[test]
    fn graphs_are_divided_unless_their_name_is_new() {
        let text =
            "GRAPH <g> { <a> <b> 1 . <a> <b> 2 } [] { <a> <b> 1 . <a> <b> 2 . } { <a> <b> 3 . }";
        let (named, default) = (Some("GRAPH <g>".to_owned()), Some(String::new()));
        let expected = [
            ("GRAPH <g> {", named.clone()),
            ("<a> <b> 1 .", named),
            ("<a> <b> 2 }", None),
            ("[] { <a> <b> 1 . <a> <b> 2 . }", None),
            ("{", default.clone()),
            ("<a> <b> 3 .", default),
            ("}", None),
        ];
        for chunk in [1, 5, 1000] {
            assert_eq!(split(text, chunk), expected);
        }
    }

    #[test]
    fn a_string_without_its_end_spoils_its_line_only() {
        let text = "<a> <b> \"x .\n<c> <d> \"y\" .\n<e> <f> 'z' .\n";
        let found = split(text, 1000);
        assert_eq!(found.iter().map(|(text, _)| text.lines().count()).collect::<Vec<_>>(), [2, 1]);
    }
}
