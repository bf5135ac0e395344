//! Generates a shop and a social network, which share their persons and places.
//!
//! Each order is a small named graph, and all else is in the default graph. The named graphs have
//! predicates of their own, so `GRAPH ?g` matches the same facts in Virtuoso, where the default
//! graph has a name too.

use super::calendar::{ACTIVE_DAYS, BIRTH_DAYS, date};
use super::chance::{Chance, LANGUAGES, word};
use super::population::{BASE, CHILDREN, Kind, Population, Resource};
use super::quads::Quads;
use std::collections::BTreeSet;
use std::io::{self, Write};

const BUFFER_BYTES: usize = 1 << 20;
/// This share of prices, stocks, weights and times is not written in its canonical form.
const NON_CANONICAL_PERCENT: u32 = 1;
const ZONES: [&str; 5] = ["Z", "+01:00", "-05:00", "+09:00", "+05:30"];
/// Half of all friends are at most this far apart in number. That makes communities, and so
/// triangles.
const NEIGHBOURS: u32 = 30;
/// A reply to a comment answers one of this many before it.
const RECENT_COMMENTS: u32 = 20;

/// Writes all facts as N-Quads, and returns their number. No fact is written twice.
pub fn generate(population: Population, out: &mut impl Write) -> io::Result<u64> {
    let mut chance = Chance::new(population, "facts");
    let mut quads = Quads::default();
    for kind in Kind::ALL {
        for number in 0..population.count(kind) {
            describe(kind.at(number), population, &mut quads, &mut chance);
            if quads.lines.len() >= BUFFER_BYTES {
                out.write_all(quads.lines.as_bytes())?;
                quads.lines.clear();
            }
        }
    }
    out.write_all(quads.lines.as_bytes())?;
    Ok(quads.facts)
}

fn describe(resource: Resource, population: Population, quads: &mut Quads, chance: &mut Chance) {
    let Resource { kind, number } = resource;
    let evenly = |parent: Kind| Some(parent.at(number % population.count(parent)));
    let parent_in_tree = number.checked_sub(1).map(|before| kind.at(before / CHILDREN));
    quads.begin(resource);
    match kind {
        Kind::Continent | Kind::Feature => quads.string("name", chance.text(1, 2)),
        Kind::Country => named("partOf", evenly(Kind::Continent), quads, chance),
        Kind::City => named("partOf", evenly(Kind::Country), quads, chance),
        Kind::Category | Kind::Topic => named("broader", parent_in_tree, quads, chance),
        Kind::Producer | Kind::Vendor => {
            named("basedIn", Some(chance.skewed(Kind::Country)), quads, chance)
        }
        Kind::Tag => named("topic", evenly(Kind::Topic), quads, chance),
        Kind::Product => product(quads, chance),
        Kind::Offer => offer(quads, chance),
        Kind::Review => review(quads, chance),
        Kind::Person => person(resource, quads, chance),
        Kind::Forum => forum(quads, chance),
        Kind::Post => post(quads, chance),
        Kind::Comment => comment(number, quads, chance),
        Kind::Order => order(resource, quads, chance),
    }
}

/// Describes a resource by a name and by what it belongs to.
fn named(predicate: &str, parent: Option<Resource>, quads: &mut Quads, chance: &mut Chance) {
    quads.string("name", chance.text(1, 3));
    quads.add_all(predicate, parent);
}

fn product(quads: &mut Quads, chance: &mut Chance) {
    quads.string("label", chance.text(2, 5));
    quads.tagged("description", chance.text(15, 120), "en");
    if chance.percent(30) {
        quads.tagged(
            "description",
            chance.text(15, 120) + " für Größe é 日本",
            chance.among(&LANGUAGES[1..]),
        );
    }
    quads.add("category", chance.any(Kind::Category));
    quads.add("producer", chance.skewed(Kind::Producer));
    quads.add_all("feature", chance.several(Kind::Feature, 24));
    quads.date("released", chance.within(ACTIVE_DAYS));
    quads.typed("weight", weight(chance), "double");
    quads.integer("width", chance.within(0..1000));
    if chance.percent(60) {
        quads.integer("height", chance.within(0..1000));
    }
    if chance.percent(5) {
        quads.add("replaces", chance.any(Kind::Product));
    }
}

fn offer(quads: &mut Quads, chance: &mut Chance) {
    quads.add("product", chance.skewed(Kind::Product));
    quads.add("vendor", chance.skewed(Kind::Vendor));
    quads.typed("price", price(chance), "decimal");
    let day = chance.within(ACTIVE_DAYS);
    quads.date("validFrom", day);
    quads.date("validTo", day + chance.within(30..700));
    quads.integer("deliveryDays", 1 + chance.zipf(21));
    let padding = if chance.percent(NON_CANONICAL_PERCENT) { "+0" } else { "" };
    quads.integer("stock", format_args!("{padding}{}", chance.zipf(5000)));
}

fn review(quads: &mut Quads, chance: &mut Chance) {
    quads.add("about", chance.skewed(Kind::Product));
    quads.add("reviewer", chance.skewed(Kind::Person));
    quads.string("title", chance.text(2, 8));
    quads.tagged("text", chance.text(10, 200), chance.among(&LANGUAGES));
    quads.typed("reviewed", time(chance), "dateTime");
    quads.typed("verified", chance.percent(70), "boolean");
    if chance.percent(85) {
        quads.integer("rating", 10 - chance.zipf(10));
    }
    if chance.percent(40) {
        quads.integer("votes", chance.zipf(1000));
    }
}

fn person(person: Resource, quads: &mut Quads, chance: &mut Chance) {
    quads.string("firstName", String::from_iter(word(chance.zipf(500))));
    quads.string("lastName", chance.text(1, 1));
    quads.date("born", chance.within(BIRTH_DAYS));
    quads.typed("joined", time(chance), "dateTime");
    quads.add("livesIn", chance.skewed(Kind::City));
    quads.add_all("interest", chance.several(Kind::Tag, 10));
    quads.add_all("likes", chance.several(Kind::Post, 60));
    if chance.percent(70) {
        quads.string("email", format_args!("{}{}@example.org", chance.text(1, 1), person.number));
    }
    if chance.percent(40) {
        quads.add("worksFor", chance.skewed(Kind::Producer));
    }
    let friends = earlier_friends(person.number, chance);
    quads.add_all("knows", friends.iter().copied());
    for friend in friends {
        quads.about(friend, None);
        quads.add("knows", person);
    }
}

/// A person chooses only among those with lower numbers, so no friendship is made twice.
fn earlier_friends(number: u32, chance: &mut Chance) -> BTreeSet<Resource> {
    let count = number.min(2 + chance.zipf(24));
    let friend = |_| match chance.percent(50) {
        true => Kind::Person.at(chance.within(number.saturating_sub(NEIGHBOURS)..number)),
        false => Kind::Person.at(chance.zipf(number)),
    };
    (0..count).map(friend).collect()
}

fn forum(quads: &mut Quads, chance: &mut Chance) {
    named("moderator", Some(chance.any(Kind::Person)), quads, chance);
    quads.add_all("member", chance.several(Kind::Person, 150));
}

fn post(quads: &mut Quads, chance: &mut Chance) {
    message(&chance.text(5, 80), quads, chance);
    quads.add("forum", chance.skewed(Kind::Forum));
    quads.add_all("tag", chance.several(Kind::Tag, 4));
    if chance.percent(20) {
        quads.add("mentions", chance.skewed(Kind::Product));
    }
}

fn comment(number: u32, quads: &mut Quads, chance: &mut Chance) {
    message(&chance.text(1, 20), quads, chance);
    let answers_comment = number >= RECENT_COMMENTS && chance.percent(55);
    match answers_comment {
        true => {
            quads.add("replyTo", Kind::Comment.at(chance.within(number - RECENT_COMMENTS..number)))
        }
        false => quads.add("replyTo", chance.skewed(Kind::Post)),
    }
}

fn message(content: &str, quads: &mut Quads, chance: &mut Chance) {
    quads.add("author", chance.skewed(Kind::Person));
    quads.typed("created", time(chance), "dateTime");
    quads.string("content", content);
    quads.integer("length", content.len());
}

fn order(order: Resource, quads: &mut Quads, chance: &mut Chance) {
    quads.about(order, Some(order));
    quads.add("buyer", chance.skewed(Kind::Person));
    quads.date("ordered", chance.within(ACTIVE_DAYS));
    quads.string("status", chance.among(&["delivered", "sent", "open", "returned"]));
    for (line, product) in chance.several(Kind::Product, 11).into_iter().enumerate() {
        quads.about(format_args!("<{BASE}Line/{}-{line}>", order.number), Some(order));
        quads.add("item", product);
        quads.integer("quantity", 1 + chance.zipf(10));
        quads.typed("paid", price(chance), "decimal");
    }
}

/// Draws a double below 1000.
fn weight(chance: &mut Chance) -> String {
    let weight = f64::from(chance.within(1..1_000_000)) / 1e3;
    if chance.percent(NON_CANONICAL_PERCENT) {
        return format!("{weight:.4}");
    }
    let lexical = format!("{weight:E}");
    if lexical.contains('.') { lexical } else { lexical.replace('E', ".0E") }
}

/// Draws a decimal from 1 to about 5000. Low prices are more frequent.
fn price(chance: &mut Chance) -> String {
    let price = f64::from(100 + chance.zipf(500_000)) / 1e2;
    if chance.percent(NON_CANONICAL_PERCENT) { format!("{price:.3}") } else { price.to_string() }
}

/// Draws a dateTime in one of several zones.
fn time(chance: &mut Chance) -> String {
    let date = date(chance.within(ACTIVE_DAYS));
    let [hour, minute, second] = [24, 60, 60].map(|count| chance.within(0..count));
    let end =
        if chance.percent(NON_CANONICAL_PERCENT) { ".000+00:00" } else { chance.among(&ZONES) };
    format!("{date}T{hour:02}:{minute:02}:{second:02}{end}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_determines_the_facts_and_none_is_repeated() {
        let text_of = |seed| {
            let mut bytes = Vec::new();
            let facts = generate(Population { millions: 0.005, seed }, &mut bytes).unwrap();
            let text = String::from_utf8(bytes).unwrap();
            assert_eq!(BTreeSet::from_iter(text.lines()).len() as u64, facts);
            text
        };
        assert!(text_of(1) == text_of(1));
        assert!(text_of(1) != text_of(2));
    }
}
