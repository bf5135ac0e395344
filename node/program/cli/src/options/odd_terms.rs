//! The option `--odd-terms` of `beam load`, `beam serve` and `beam patch`.

use beam_rdf::read::OddTerms;
use std::path::PathBuf;

#[derive(clap::Args, Clone, Default)]
pub struct OddTermsArg {
    /// What to do with IRIs and language tags that RDF does not allow
    #[arg(long, value_enum, value_name = "ACTION", default_value_t)]
    odd_terms: Action,
    /// The file that lists the repairs; by default a new beam-repaired.txt
    #[arg(long, value_name = "FILE", requires = "odd_terms")]
    repaired: Option<PathBuf>,
}

#[derive(Clone, Copy, Default, clap::ValueEnum)]
enum Action {
    /// Treat their facts as invalid
    #[default]
    Refuse,
    /// Give them the nearest valid spelling, and list them in a file
    Repair,
    /// Store them as they are, as for an export of Beam. Through a gateway, this needs an admin
    Keep,
}

impl OddTermsArg {
    pub fn get(&self) -> OddTerms {
        match self.odd_terms {
            Action::Refuse => OddTerms::Refuse,
            Action::Repair => OddTerms::Repair,
            Action::Keep => OddTerms::Keep,
        }
    }

    pub fn list(&self) -> Option<PathBuf> {
        self.repaired.clone()
    }
}

/// What tells a gateway the same. Repairs are made before the facts are sent.
pub fn parameter(odd_terms: OddTerms) -> Option<(&'static str, &'static str)> {
    (odd_terms == OddTerms::Keep).then_some(("odd-terms", "keep"))
}
