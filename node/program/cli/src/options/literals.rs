//! The option `--literals`, for loads and patches that copy Fuseki.

use beam_rdf::tdb2::Literals;

#[derive(clap::Args, Clone, Copy, Default)]
pub struct LiteralsArg {
    /// The form in which numbers, times and booleans are stored
    #[arg(long, value_enum, value_name = "FORM", default_value_t)]
    literals: Form,
}

#[derive(Clone, Copy, Default, clap::ValueEnum)]
enum Form {
    /// As the file has them
    #[default]
    Written,
    /// As Fuseki's TDB2 stores them, so that its patches find them
    Tdb2,
}

impl LiteralsArg {
    pub fn get(self) -> Literals {
        match self.literals {
            Form::Written => Literals::Written,
            Form::Tdb2 => Literals::Tdb2,
        }
    }
}
