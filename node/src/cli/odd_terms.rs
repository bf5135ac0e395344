//! The option `--odd-terms` of `beam load` and `beam patch`.

use beam_rdf::read::OddTerms;

#[derive(clap::Args, Clone, Copy, Default)]
pub struct OddTermsArg {
    /// What to do with IRIs and language tags that RDF does not allow, but that a program may have stored in Beam
    #[arg(long, value_enum, value_name = "ACTION", default_value_t)]
    odd_terms: Action,
}

#[derive(Clone, Copy, Default, clap::ValueEnum)]
enum Action {
    /// Treat their facts as invalid
    #[default]
    Refuse,
    /// Store them as they are. Through a gateway, this needs an admin
    Keep,
}

impl OddTermsArg {
    pub fn get(self) -> OddTerms {
        match self.odd_terms {
            Action::Refuse => OddTerms::Refuse,
            Action::Keep => OddTerms::Keep,
        }
    }
}

/// What tells a gateway the same.
pub fn parameter(odd_terms: OddTerms) -> Option<(&'static str, &'static str)> {
    (odd_terms == OddTerms::Keep).then_some(("odd-terms", "keep"))
}
