//! The kinds of resources, and how many there are of each. Facts and constants are both drawn from
//! them.

use std::fmt::{self, Display};

/// All IRIs begin with this.
pub const BASE: &str = "http://example.org/";
pub const XSD: &str = "http://www.w3.org/2001/XMLSchema#";
/// Even the smallest dataset has this many resources of each kind that grows.
const COUNT_MIN: u32 = 8;
/// Categories and topics form trees, in which each inner node has this many children.
pub const CHILDREN: u32 = 4;

/// A size and a seed determine a dataset.
#[derive(Clone, Copy)]
pub struct Population {
    pub millions: f64,
    pub seed: u64,
}

/// The name of a kind is also that of its class, and that of its placeholder in templates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Continent,
    Country,
    City,
    Category,
    Feature,
    Producer,
    Vendor,
    Product,
    Offer,
    Review,
    Topic,
    Tag,
    Person,
    Forum,
    Post,
    Comment,
    Order,
}

impl Kind {
    pub const ALL: [Kind; 17] = {
        use Kind::*;
        [
            Continent, Country, City, Category, Feature, Producer, Vendor, Product, Offer, Review,
            Topic, Tag, Person, Forum, Post, Comment, Order,
        ]
    };

    pub fn at(self, number: u32) -> Resource {
        Resource { kind: self, number }
    }
}

impl Population {
    /// Returns the number of resources of a kind. Together they have the wanted number of facts
    /// within a few per cent.
    pub fn count(self, kind: Kind) -> u32 {
        let per_million = |count: u32| COUNT_MIN.max((f64::from(count) * self.millions) as u32);
        match kind {
            Kind::Continent => 5,
            Kind::Country => 25,
            Kind::City => 200,
            Kind::Category => 341,
            Kind::Feature => 300,
            Kind::Topic => 21,
            Kind::Producer => per_million(150),
            Kind::Vendor => per_million(80),
            Kind::Product => per_million(8_000),
            Kind::Offer => per_million(25_000),
            Kind::Review => per_million(16_000),
            Kind::Tag => per_million(500),
            Kind::Person => per_million(4_000),
            Kind::Forum => per_million(400),
            Kind::Post => per_million(15_000),
            Kind::Comment => per_million(25_000),
            Kind::Order => per_million(6_700),
        }
    }
}

/// The resources of a kind are numbered from 0. One is displayed as its IRI in angle brackets.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Resource {
    pub kind: Kind,
    pub number: u32,
}

impl Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "<{BASE}{:?}/{}>", self.kind, self.number)
    }
}
