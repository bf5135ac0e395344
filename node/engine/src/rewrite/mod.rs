//! The list of rewrites: how the engine changes a query before it runs it.
//!
//! A [`Rewrite`] is needed for the result that the standard defines. An [`Optimization`] only saves time, and can be
//! [switched off](crate::Options::disabled); the differential tests run once without all of them. The file `script` beside this one shows
//! each at work, and its test fails if one is missing there.
//!
//! The list does not have the choices that a join makes while it runs, from statistics and from the rows so far: the order of its steps
//! ([`cost`](crate::cost)), which of them go to the views as a [fragment](crate::fragment) or a [traversal](crate::traversal), and which
//! columns they fetch. `tests/tests/plans/` records these.

mod algebra;
mod graph;
mod variables;

pub use algebra::Rewriter;
pub use graph::needs_each_graph;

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
    /// What the standard demands. The [`Rewriter`] applies these in this order to each part of the algebra, from the leaves up.
    Rewrite {
        /// A blank node in a pattern becomes a variable that no query can name, because it matches any term and is not returned.
        BlankNodes,
        /// A pattern with a triple term that no fact can have, such as one with a literal as its subject, becomes a table without rows.
        ImpossibleTerms,
        /// `BNODE(x)` gets a node that stands for the solution as a second argument, because it must make a new node in every solution,
        /// and the same one for the same `x`.
        LabelledBlankNodes,
        /// Inside of `GRAPH ?g`, `?g` becomes a variable of its own and sub-selects return the graph, because the pattern is defined for
        /// each graph by itself. [`graph`] has the details.
        GraphScope,
        /// `COUNT(DISTINCT *)` gets a projection, because the variables that other rewrites have made are not part of a solution.
        DistinctSolutions,
        /// Outside of a closure, `|` in a path becomes a union and `/` a join. The standard counts a solution once for each way to it,
        /// and an automaton would count it once in all.
        Paths,
        /// ADD, COPY and MOVE become the operations by which SPARQL 1.1 Update, 3.2.3 to 3.2.5, defines them.
        Transfers,
    }
}

listed! {
    /// What only saves time. The [compiler](crate::compile) applies these, because they depend on which variables are bound where.
    Optimization {
        /// `FILTER(a && b)` becomes two filters, so that each runs as soon as its own variables are bound.
        SplitConjunction,
        /// `FILTER EXISTS` and `FILTER NOT EXISTS` drop rows by themselves, without a column of booleans and a filter on it.
        SemiJoin,
        /// `FILTER(?x = :a)`, also with IN and `||`, adds a table of those IRIs, so that the join can look them up instead of scanning.
        ConstantIris,
        /// `FILTER(?a = ?b)` copies an IRI or a blank node from one variable to the other, so that a cross product becomes a join.
        EqualVariables,
        /// `FILTER(?a < ?b)` adds `!sameTerm(?a, ?b)`. No term is less than itself, ids show that without their terms, and a self-join
        /// has many such rows.
        StrictOrder,
        /// `FILTER(STR(?a) < STR(?b))` adds `!sameTerm(?a, ?b)`, for the reason of [`Optimization::StrictOrder`].
        StrictOrderOfStrings,
        /// Equality with an IRI or between variables, `!sameTerm`, isIRI, isBLANK and isLITERAL work on ids, so fewer terms are fetched.
        CompareIds,
        /// DISTINCT runs before ORDER BY if only selected variables are sorted, so that fewer rows are sorted.
        DistinctBeforeSort,
        /// ORDER BY below LIMIT keeps only the first rows. So do the views, if one fragment is its whole input.
        TopK,
    }
}
