//! What a crate above the engine needs to run patterns of its own, with the limits and the read set
//! of a query.

pub use crate::algebra::parse::{Footprint, empty_query, given_dataset, metered, refusal};
pub use crate::algebra::rewrite::{Rewriter, graphs_meant_by};
pub use crate::compile::prepared::{Parameterized, Prepared, mistakes};
pub use crate::context::count::count_up_to;
pub use crate::context::look_up::look_up;
pub use crate::context::release::Releaser;
pub use crate::context::slices::terms_with;
pub use crate::context::streams::rows_for;
pub use crate::context::vocabulary::{Sight, Vocabulary, VocabularyReader};
pub use crate::context::{Context, Cx};
pub use crate::data::dataset::Dataset;
pub use crate::data::overlay::{FACT_BYTES, INDEXED_BYTES, Overlay, Planned};
pub use crate::limits::fact_key::Key;
pub use crate::limits::lock;
pub use crate::limits::meter::Meter;
pub use crate::limits::rights::readable;
pub use crate::plan::Join;
pub use crate::rows::batch::{Batch, Var};
pub use crate::rows::bits::Bits;
pub use crate::rows::ids::UNBOUND;
pub use crate::rows::sorted;
pub use crate::run::axioms::check_axioms;
