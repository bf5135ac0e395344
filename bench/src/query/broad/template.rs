//! Reads the templates in `bench/query`, where each group has one file.
//!
//! A template begins with a line `## NAME`. With `## NAME (rows only)`, the standard leaves its
//! result open, and only the numbers of rows are compared. An update is followed by a line
//! `# Check:` and a query that shows its effect. The prefixes `:` and `xsd:` are declared, and
//! [`constants`](super::constants) lists the placeholders.

use super::constants::Constants;
use super::population::{BASE, Population, XSD};
use anyhow::Result;

/// Updates are last, so that all queries see the facts as they were loaded.
const GROUPS: [(&str, &str); 7] = [
    ("features", include_str!("../../../query/features.txt")),
    ("explore", include_str!("../../../query/explore.txt")),
    ("intelligence", include_str!("../../../query/intelligence.txt")),
    ("shapes", include_str!("../../../query/shapes.txt")),
    ("social", include_str!("../../../query/social.txt")),
    ("graphs", include_str!("../../../query/graphs.txt")),
    ("update", include_str!("../../../query/update.txt")),
];

pub struct Template {
    pub group: &'static str,
    /// The name begins with the group.
    pub name: String,
    pub compares_rows_only: bool,
    text: &'static str,
    check: Option<&'static str>,
}

/// A template with constants.
pub struct Draw {
    pub text: String,
    /// If the text is an update, this query shows its effect.
    pub check: Option<String>,
}

impl Template {
    /// Returns all templates in the order in which they run.
    pub fn all() -> impl Iterator<Item = Template> {
        GROUPS.into_iter().flat_map(|(group, file)| Template::of_file(group, file))
    }

    /// Returns the templates that have [several wordings](Draw::wordings), or a SELECT to compare
    /// an update with.
    pub fn with_wordings() -> impl Iterator<Item = Template> {
        Template::of_file("wordings", include_str!("../../../query/wordings.txt"))
    }

    fn of_file(group: &'static str, file: &'static str) -> impl Iterator<Item = Template> {
        file.split("\n## ").skip(1).map(move |section| Template::read(group, section))
    }

    fn read(group: &'static str, section: &'static str) -> Template {
        let (heading, body) = section.split_once('\n').expect("a text follows each heading");
        let name = heading.trim_end_matches(" (rows only)");
        let (text, check) =
            body.split_once("# Check:\n").map_or((body, None), |(text, check)| (text, Some(check)));
        Template {
            group,
            name: format!("{group}-{name}"),
            compares_rows_only: name != heading,
            text,
            check,
        }
    }

    pub fn is_update(&self) -> bool {
        self.check.is_some()
    }

    /// Fills in the constants of a turn, and leaves out the comments.
    pub fn draw(&self, population: Population, turn: usize) -> Result<Draw> {
        let mut constants = Constants::new(population, &self.name, turn);
        let mut fill = |text| {
            let mut request = prefixes();
            request.extend(
                constants.fill(text)?.split_inclusive('\n').filter(|line| !line.starts_with('#')),
            );
            anyhow::Ok(request)
        };
        Ok(Draw { text: fill(self.text)?, check: self.check.map(fill).transpose()? })
    }
}

impl Draw {
    /// The queries between lines of `<=>`.
    pub fn wordings(&self) -> impl Iterator<Item = String> {
        self.text[prefixes().len()..].split("<=>\n").map(|wording| prefixes() + wording)
    }
}

fn prefixes() -> String {
    format!("PREFIX : <{BASE}terms#>\nPREFIX xsd: <{XSD}>\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use spargebra::SparqlParser;
    use std::collections::HashSet;

    const POPULATION: Population = Population { millions: 2.0, seed: 1 };

    #[test]
    fn every_template_parses_and_has_its_own_name() {
        let mut names = HashSet::new();
        for template in Template::all().chain(Template::with_wordings()) {
            let draw = template.draw(POPULATION, 0).unwrap();
            if template.is_update() {
                SparqlParser::new().parse_update(&draw.text).expect(&template.name);
            }
            for query in
                draw.check.clone().map_or_else(|| draw.wordings().collect(), |check| vec![check])
            {
                SparqlParser::new().parse_query(&query).expect(&template.name);
            }
            assert!(names.insert(template.name));
        }
    }

    #[test]
    fn constants_change_with_the_turn_and_are_shared_with_the_check() {
        let template = Template::read("group", "name\n%Offer%\n# Check:\n%Offer%\n");
        let [first, second] = [0, 1].map(|turn| template.draw(POPULATION, turn).unwrap());
        assert_ne!(first.text, second.text);
        assert_eq!(Some(first.text), first.check);
    }
}
