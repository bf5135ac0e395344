//! Applies the rules to the facts that a reasoner has, without reading others.

use super::members::MemberSearch;
use super::{FACT_BYTES, Fact, Gets, NodeId, Reasoner, Subscriber, Subscription};
use crate::Result;
use crate::context::Cx;
use crate::schema::rules::{Body, Rule, Rules, Symbol};

/// The limits of the query are checked after so many facts, rules and subscribers.
const STEPS_BETWEEN_CHECKS: usize = 1024;

impl Reasoner {
    /// Goes on until only stated facts could add something.
    pub(super) async fn propagate(&mut self, cx: Cx<'_>) -> Result<()> {
        let schema = self.schema.clone();
        self.pass_facts_on(&schema.rules, cx).await?;
        while let Some(node) = self.to_visit.pop_front() {
            self.work_mut(node).is_to_visit = false;
            self.widen_needs(&schema.rules, node, cx).await?;
            self.pass_facts_on(&schema.rules, cx).await?;
            if self.rests(node) {
                continue;
            }

            self.to_read.push(node);
            for subscription in std::mem::take(&mut self.work_mut(node).postponed) {
                let facts = self.subscribe(subscription);
                self.account(cx, facts).await?;
            }
            self.pass_facts_on(&schema.rules, cx).await?;
        }
        self.account(cx, 0).await
    }

    pub(super) fn add_goal(&mut self, node: NodeId, goal: Symbol) {
        if !std::mem::replace(&mut self.table(node, goal).is_goal, true) {
            self.work_mut(node).goals.push(goal);
            self.visit_later(node);
        }
    }

    fn visit_later(&mut self, node: NodeId) {
        if !std::mem::replace(&mut self.work_mut(node).is_to_visit, true) {
            self.to_visit.push_back(node);
        }
    }

    /// The value counts only for a relation.
    pub(super) fn conclude(&mut self, node: NodeId, symbol: Symbol, value: NodeId) {
        let is_class = self.schema.rules.is_class(symbol);
        let fact = Fact { node, symbol, value: if is_class { node } else { value } };
        if !self.facts.insert(fact) {
            return;
        }
        self.bytes += FACT_BYTES;
        self.new_facts.push(fact);

        let is_first = is_class || {
            let values = &mut self.table(node, symbol).values;
            values.push(value);
            values.len() == 1
        };
        if is_first {
            self.work_mut(node).symbols.push(symbol);
        }
    }

    /// Gives each new fact to its rules and its subscribers.
    async fn pass_facts_on(&mut self, rules: &Rules, cx: Cx<'_>) -> Result<()> {
        let mut steps = 0;
        while let Some(fact) = self.new_facts.pop() {
            steps += self.set_off(rules, fact, 0);

            let table = self.tables.get(&(fact.node, fact.symbol));
            for subscriber in table.map(|table| table.subscribers.clone()).unwrap_or_default() {
                self.deliver(fact, subscriber);
                steps += 1;
            }
            if steps >= STEPS_BETWEEN_CHECKS {
                self.account(cx, std::mem::take(&mut steps)).await?;
            }
        }
        Ok(())
    }

    /// Adds what the new goals of a node need, and applies the rules for that to the facts that the
    /// node has.
    async fn widen_needs(&mut self, rules: &Rules, node: NodeId, cx: Cx<'_>) -> Result<()> {
        let old_needs = self.work(node).needs.len();
        let mut goals = std::mem::take(&mut self.work_mut(node).goals);
        goals.retain(|goal| !self.is_settled(node, *goal));
        for goal in &goals {
            if !self.is_needed(node, *goal) {
                self.add_needs(rules, node, *goal);
            }
        }
        self.work_mut(node).goals = goals;
        if self.work(node).needs.len() == old_needs {
            return Ok(());
        }

        for symbol in self.work(node).symbols.clone() {
            for fact in self.facts_of(node, symbol) {
                let steps = self.set_off(rules, fact, old_needs);
                self.account(cx, steps).await?;
            }
        }
        for rule in rules.about(self.resource(node).term) {
            if self.is_newly_needed(node, rule.head, old_needs) {
                self.apply(rule, node, node);
            }
        }
        self.use_spare_facts(node);
        self.account(cx, 0).await
    }

    fn add_needs(&mut self, rules: &Rules, node: NodeId, goal: Symbol) {
        let needs = self.needs.entry(goal).or_insert_with(|| {
            let needs = rules.needs(goal);
            self.bytes += needs.bytes();
            needs
        });
        let needs = needs.clone();
        self.work_mut(node).needs.push(needs);
    }

    /// Whether a node needs a symbol, but not by the first so many of its needs.
    fn is_newly_needed(&self, node: NodeId, symbol: Symbol, old_needs: usize) -> bool {
        self.work(node)
            .needs
            .iter()
            .position(|needs| needs.has(symbol))
            .is_some_and(|first| first >= old_needs)
    }

    fn facts_of(&self, node: NodeId, symbol: Symbol) -> Vec<Fact> {
        let fact = |value: &NodeId| Fact { node, symbol, value: *value };
        if self.is_settled(node, symbol) {
            return vec![fact(&node)];
        }
        self.tables
            .get(&(node, symbol))
            .into_iter()
            .flat_map(|table| &table.values)
            .map(fact)
            .collect()
    }

    /// Applies the rules of a fact whose heads are newly needed. Returns the work.
    fn set_off(
        &mut self,
        rules: &Rules,
        Fact { node, symbol, value }: Fact,
        old_needs: usize,
    ) -> usize {
        let term = (!rules.is_class(symbol)).then(|| self.resource(value).term);
        let mut steps = 1;
        for rule in rules.set_off_by(symbol, term) {
            if self.is_newly_needed(node, rule.head, old_needs) {
                self.apply(rule, node, value);
            }
            steps += 1;
        }
        steps
    }

    /// `found` is the value of the fact that has set the rule off.
    fn apply(&mut self, &Rule { head, ref body }: &Rule, node: NodeId, found: NodeId) {
        let subscriber = |gets| Subscriber { node, head, gets };
        match *body {
            Body::Implied(_) | Body::HasValue { .. } | Body::Reflexive(_) => {
                self.conclude(node, head, found)
            }
            Body::AllOf(ref classes) => {
                if classes.iter().all(|class| self.is_member(node, *class)) {
                    self.conclude(node, head, node);
                }
            }
            Body::GetsValue { value, .. } => {
                let value = self.node_beside(node, value);
                self.conclude(node, head, value);
            }
            Body::Join { then, .. } => self.postpone(found, then, subscriber(Gets::SameValue)),
            Body::HasSelf(_) if found == node => self.conclude(node, head, node),
            Body::HasSelf(_) => {}
            Body::Mutual(_) if found == node => {}
            Body::Mutual(relation) => {
                self.postpone(found, relation, subscriber(Gets::NodeIfMutual))
            }
            Body::Witnessed { value, witness, class, .. } => {
                let [value, witness] = [value, witness].map(|term| self.node_beside(node, term));
                self.postpone(witness, class, subscriber(Gets::Value(value)));
            }
            Body::Members { class, .. } => {
                self.searches.push(MemberSearch::new(class, subscriber(Gets::SameValue)))
            }
            Body::Stated(_) | Body::Includes(_) => unreachable!("no fact sets such a rule off"),
        }
    }

    fn postpone(&mut self, node: NodeId, goal: Symbol, subscriber: Subscriber) {
        self.bytes += 2 * size_of::<Subscription>();
        self.work_mut(subscriber.node).postponed.push(Subscription { node, goal, subscriber });
        self.visit_later(subscriber.node);
    }

    /// Returns the number of facts that the goal has already.
    pub(super) fn subscribe(
        &mut self,
        Subscription { node, goal, subscriber }: Subscription,
    ) -> usize {
        if self.is_settled(subscriber.node, subscriber.head) {
            return 0;
        }
        self.add_goal(node, goal);
        self.table(node, goal).subscribers.push(subscriber);

        let facts = self.facts_of(node, goal);
        facts.iter().for_each(|fact| self.deliver(*fact, subscriber));
        facts.len()
    }

    fn deliver(&mut self, fact: Fact, Subscriber { node, head, gets }: Subscriber) {
        match gets {
            Gets::SameValue => self.conclude(node, head, fact.value),
            Gets::Value(value) => self.conclude(node, head, value),
            Gets::NodeIfMutual if fact.value == node => self.conclude(node, head, fact.node),
            Gets::NodeIfMutual => {}
        }
    }
}
