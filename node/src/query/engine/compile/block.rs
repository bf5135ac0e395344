//! The steps of a pattern, and the conditions under which they may be reordered and given bindings from outside.
//!
//! A variable that every row binds may be bound early, by anything: the rows that remain agree on it. But FILTER, BIND, OPTIONAL and
//! MINUS notice whether one of the others is bound. So they run after the earlier steps that mention it, and the pattern is
//! *sensitive* to it: it is hidden from the pattern, and compared afterwards.

use super::Compiler;
use crate::query::engine::Result;
use crate::query::engine::bits::Bits;
use crate::query::engine::plan::{Action, Join, Node, Role, Step, Subquery};

#[derive(Default)]
pub struct Block {
    pub steps: Vec<Step>,
    /// Variables that every row binds, and those that some may.
    pub certain: Bits,
    pub maybe: Bits,
    pub sensitive: Bits,
    /// Each row comes from a fact of the current graph.
    pub reads_graph: bool,
    /// It has other rows each time that it is run.
    pub volatile: bool,
}

impl Block {
    pub fn mentions(&self) -> Bits {
        self.steps.iter().fold(Bits::default(), |all, step| &all | &step.mentions)
    }

    /// What is known of its rows, without its steps.
    pub fn outline(&self) -> Block {
        let [certain, maybe, sensitive] = [&self.certain, &self.maybe, &self.sensitive].map(Bits::clone);
        Block { steps: Vec::new(), certain, maybe, sensitive, ..*self }
    }

    /// Joins a block, if neither is sensitive to what the other binds.
    pub fn append(&mut self, other: Block) {
        let first = self.steps.len();
        let moved = |step: Step| Step { after: step.after.iter().map(|i| first + i).collect(), ..step };
        self.steps.extend(other.steps.into_iter().map(moved));
        self.certain |= &other.certain;
        self.maybe |= &other.maybe;
        self.sensitive |= &other.sensitive;
        self.reads_graph |= other.reads_graph;
        self.volatile |= other.volatile;
    }
}

impl Compiler<'_> {
    pub(super) fn step(&mut self, action: Action, mentions: Bits, binds: Bits) -> Step {
        Step { number: self.number(), action, mentions, binds, needs: Bits::default(), after: Bits::default() }
    }

    /// Adds a step that binds these variables in every row.
    pub(super) fn add(&mut self, block: &mut Block, action: Action, vars: Bits) {
        block.certain |= &vars;
        block.maybe |= &vars;
        block.steps.push(self.step(action, &vars | &self.each_graph, vars));
    }

    /// Adds a step that notices which of the variables that it `reads` are bound.
    pub(super) fn add_dependent(&mut self, block: &mut Block, action: Action, reads: &Bits, binds: Bits) {
        let mut step = self.step(action, reads | &binds, binds);
        let uncertain = &(&step.mentions - &block.certain) - &self.each_graph;
        step.needs = reads & &block.certain;
        step.after = (0..block.steps.len()).filter(|i| block.steps[*i].mentions.meets(&uncertain)).collect();
        block.sensitive |= &(reads & &uncertain);
        block.maybe |= &step.binds;
        block.steps.push(step);
    }

    /// Compiles a pattern in which these variables count as constants.
    pub(super) fn substituting(
        &mut self,
        vars: Bits,
        compile: impl FnOnce(&mut Self) -> Result<Block>,
    ) -> Result<Block> {
        let outer = std::mem::replace(&mut self.substituted, vars);
        let block = compile(self);
        self.substituted = outer;
        block
    }

    /// The same rows, also when these variables are bound before.
    pub(super) fn embed(&mut self, block: Block, outside: &Bits) -> Block {
        let hidden = if block.volatile { &block.maybe | outside } else { &block.sensitive & outside };
        let hidden = &hidden - &self.substituted;
        if hidden.is_empty() { block } else { self.hide(block, &hidden, Role::Plain) }
    }

    /// A block that runs without some variables.
    pub(super) fn hide(&mut self, block: Block, hidden: &Bits, role: Role) -> Block {
        let outline = Block { sensitive: &block.sensitive - hidden, volatile: false, ..block.outline() };
        let (forced, node) = (&outline.sensitive | &self.each_graph, Box::new(Node::Join(self.join(block))));
        let pushable = &(&outline.certain - hidden) | &forced;
        self.subquery(outline, Subquery { node, pushable, forced, role })
    }

    /// A block with a modifier, which allows that the `pushable` variables are bound below it.
    pub(super) fn sealed(
        &mut self,
        block: Block,
        pushable: &Bits,
        modify: impl FnOnce(&mut Self, Node) -> Node,
    ) -> Block {
        let allowed = match &block.steps[..] {
            _ if block.volatile => Bits::default(),
            [Step { action: Action::Subquery(below), .. }] => &below.pushable & &block.certain,
            _ => block.certain.clone(),
        };
        let (pushable, role) = match self.each_graph.is_empty() {
            true => (&(pushable & &allowed) - &block.sensitive, Role::Plain),
            false => (self.each_graph.clone(), Role::EachKey),
        };
        let (outline, input) =
            (Block { sensitive: Bits::default(), volatile: false, ..block.outline() }, self.node(block));
        let node = Box::new(modify(self, input));
        self.subquery(outline, Subquery { node, pushable, forced: self.each_graph.clone(), role })
    }

    fn subquery(&mut self, outline: Block, subquery: Subquery) -> Block {
        let mentions = &outline.maybe | &subquery.forced;
        let mut step = self.step(Action::Subquery(subquery), mentions, outline.maybe.clone());
        step.needs = self.each_graph.clone();
        Block { steps: vec![step], ..outline }
    }

    pub(super) fn join(&mut self, block: Block) -> Join {
        let (number, mentions) = (self.number(), block.mentions());
        Join { number, mentions, steps: block.steps, releases: false, top: None, choices: Default::default() }
    }

    /// Its seed may bind only what is pushable, if the block is one subquery.
    pub(super) fn node(&mut self, mut block: Block) -> Node {
        if let [Step { action: Action::Subquery(Subquery { role: Role::Plain | Role::EachKey, .. }), .. }] =
            &block.steps[..]
            && let Some(Step { action: Action::Subquery(only), .. }) = block.steps.pop()
        {
            return *only.node;
        }
        Node::Join(self.join(block))
    }
}
