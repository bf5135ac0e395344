//! The list of rewrites: how the engine changes a query before it runs it.
//!
//! A [`Rewrite`] is needed for the result that the standard defines. An [`Optimization`] only saves
//! time, and can be [switched off](crate::Options::disabled); the differential tests run once
//! without all of them. The file `script` beside this one shows each at work that needs no view,
//! and its test fails if one is missing there.
//!
//! The list does not have the choices that a join makes while it runs, from statistics and from the
//! rows so far: the order of its steps ([`cost`](crate::plan::cost)), which of them go to the views
//! as a [fragment](crate::operators::fragment) or a [traversal](crate::operators::traversal), and
//! which columns they fetch. `tests/cluster/tests/plans/` records these.

mod algebra;
mod extensions;
mod graph;
mod labels;
mod noticed;
pub mod relations;
mod special_graphs;
mod variables;

pub use extensions::{TEXT_QUERY, instead_of_function};
pub use labels::{expand_labels, expand_labels_of_update};
pub use noticed::noticed;
pub use special_graphs::{check_written_graph, graphs_meant_by, resolve_dataset};
pub use variables::in_scope;

pub use algebra::{Rewriter, is_transfer};
pub use graph::{name_inside_graph, needs_each_graph};

/// An enum with the list of its variants. Each must give its reason.
macro_rules! listed {
    ($(#[$doc:meta])+ $list:ident { $($(#[$reason:meta])+ $name:ident,)+ }) => {
        $(#[$doc])+
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $list {
            $($(#[$reason])+ $name,)+
        }

        impl $list {
            /// All of them, in the order of the list.
            pub const ALL: &[$list] = &[$($list::$name,)+];
        }
    };
}

listed! {
    /// What the standard demands. The [`Rewriter`] applies these in this order to each part of the
    /// algebra, from the leaves up.
    Rewrite {
        /// A blank node in a pattern becomes a variable that no query can name, because it matches
        /// any term and is not returned.
        BlankNodes,
        /// A pattern with a triple term that no fact can have, such as one with a literal as its
        /// subject, becomes a table without rows.
        ImpossibleTerms,
        /// `BNODE(x)` gets a node that stands for the solution as a second argument, because it
        /// must make a new node in every solution, and the same one for the same `x`.
        LabelledBlankNodes,
        /// Inside of `GRAPH ?g`, `?g` becomes a variable of its own and sub-selects return the
        /// graph, because the pattern is defined for each graph by itself. [`graph`] has the
        /// details.
        GraphScope,
        /// `COUNT(DISTINCT *)` gets a projection, because the variables that other rewrites have
        /// made are not part of a solution.
        DistinctSolutions,
        /// Outside of a closure, `|` in a path becomes a union and `/` a join. The standard counts
        /// a solution once for each way to it, and an automaton would count it once in all.
        Paths,
        /// ADD, COPY and MOVE become the operations by which SPARQL 1.1 Update, 3.2.3 to 3.2.5,
        /// defines them.
        Transfers,
    }
}

listed! {
    /// What only saves time. The [compiler](crate::compile) and the operators apply these, because
    /// they depend on what is bound where.
    Optimization {
        /// `FILTER(a && b)` becomes two filters, so that each runs as soon as its own variables are
        /// bound.
        SplitConjunction,
        /// `FILTER EXISTS` and `FILTER NOT EXISTS` drop rows by themselves, without a column of
        /// booleans and a filter on it.
        SemiJoin,
        /// `FILTER(?x = :a)`, also with strings, IN and `||`, adds a table of those terms, so that
        /// the join can look them up.
        Constants,
        /// A variable predicate that a filter or a table confines to a few IRIs is replaced by
        /// these, so that their lists serve it.
        FixedPredicates,
        /// `FILTER(?s = :a || ?o = :a)` adds a row for each side, so that the join can look up
        /// both. So does `?s = ?x || ?o = ?x`.
        Alternatives,
        /// A filter or a pattern with a variable that BIND has only renamed counts for the
        /// original, too.
        Definitions,
        /// An OPTIONAL is a plain join if a filter drops the rows in which it finds nothing, so
        /// that the join can begin with it.
        RequiredOptional,
        /// An OPTIONAL runs as NOT EXISTS if `!BOUND` drops the rows in which it finds something,
        /// so that it stops at the first match.
        NegatedOptional,
        /// Below DISTINCT, EXISTS, ASK and templates, a join drops repeated rows, and stops at the
        /// first match of what only has to exist.
        Sets,
        /// If no triple of a template has all variables, the pattern may run for each by itself, so
        /// that their values are not multiplied.
        SplitTemplates,
        /// `FILTER(?x > 5)` and the like give ranges of ids to the patterns with that object, so
        /// that a view reads only those.
        ObjectRanges,
        /// `FILTER(?a = ?b)` copies an IRI, a blank node or a string from one variable to the
        /// other, so that it can be looked up.
        EqualVariables,
        /// An equality of any two expressions turns the cross product of their rows into a hash
        /// join.
        EquiJoin,
        /// `FILTER EXISTS` adds the matches of its patterns, so that the join can begin with them
        /// if they are few.
        LeadingExists,
        /// `FILTER(STR(?a) < STR(?b))` adds `!sameTerm(?a, ?b)`. No text is less than itself, ids
        /// show that without their terms, and a self-join has many such rows.
        StrictOrder,
        /// Equality with an IRI or between variables, `!sameTerm`, isIRI, isBLANK and isLITERAL
        /// work on ids, so fewer terms are fetched.
        CompareIds,
        /// DISTINCT runs before ORDER BY if only selected variables are sorted, so that fewer rows
        /// are sorted.
        DistinctBeforeSort,
        /// ORDER BY below LIMIT keeps only the first rows. So do the views, if one fragment is its
        /// whole input.
        TopK,
        /// Below ORDER BY with LIMIT, OPTIONAL and BIND run only for the first rows of each batch.
        EarlyTopK,
        /// Expressions, aggregates and ORDER BY compute with the values in ids, so that numbers and
        /// times are not printed and parsed.
        Kernels,
        /// A function of one term keeps its results, so that it does not run again when a later
        /// batch has the same term.
        Memo,
        /// Matches that are only counted become the weight of one row, so that a join does not
        /// multiply its rows.
        Weights,
        /// MIN, MAX and ORDER BY with LIMIT go through the objects of a predicate in their order,
        /// and stop when they have enough rows.
        OrderedScan,
        /// `?s ?p ?o` is read one predicate at a time if the distinct terms of each are counted, so
        /// that only one group is in memory.
        ByPredicate,
        /// A view divides large work into tasks, which its idle cores take, too.
        Morsels,
        /// CONTAINS, STRSTARTS, STRENDS and REGEX add the candidates of a text index, so that the
        /// join can look them up.
        TextFilters,
        /// A pattern whose objects must meet a geometry, or be near it, reads only the objects that
        /// a spatial index proposes.
        SpatialIndex,
        /// Groups, DISTINCT and the incoming patterns of a star run in the views, if the rows are
        /// partitioned by their variable.
        Partitioning,
    }
}
