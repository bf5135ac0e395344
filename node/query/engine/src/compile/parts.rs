//! Divides a join of very many steps into parts.
//!
//! A join chooses each next step among all that are pending, and passes all columns through each.
//! Both cost the square of its size, which is nothing for the joins that people write, and minutes
//! for the 10,000 BINDs that a program writes. So such a join becomes a tree of small joins, which
//! run in the order of the text. Each [part](Action::Part) sees only the columns that it mentions.
//!
//! The order of the text is always possible: every step needs only steps before it.

use super::Compiler;
use crate::plan::{Action, Join, JoinStep};
use crate::rows::bits::Bits;
use beam_wire::env::Size;

/// A part has this fraction of the steps that a join may have.
const PART_FRACTION: usize = 8;

impl Compiler<'_> {
    /// The same steps if they are few; otherwise a few parts.
    pub(super) fn in_parts(&mut self, mut steps: Vec<JoinStep>) -> Vec<JoinStep> {
        let max = self.cx.options.join_steps_max;
        if steps.len() <= max {
            return steps;
        }
        self.cx.sizes().note_reached(Size::JoinSteps);
        let width = (max / PART_FRACTION).max(2);
        while steps.len() > width {
            let count = steps.len().div_ceil(width);
            let mut rest = steps.into_iter();
            steps = (0..count)
                .map(|position| self.part(rest.by_ref().take(width).collect(), position, width))
                .collect();
        }
        steps
    }

    fn part(&mut self, mut steps: Vec<JoinStep>, position: usize, width: usize) -> JoinStep {
        let first = position * width;
        let mut binds = Bits::default();
        for step in &mut steps {
            step.after = (0..width).filter(|own| step.after.contains(first + own)).collect();
            binds |= &step.binds;
        }
        let join = Join { is_part: true, ..self.join_of(steps) };
        let mentions = join.mentions.clone();
        let tag = self.fresh();
        let part = self.step(Action::Part { join, tag }, mentions, binds);
        JoinStep { after: position.checked_sub(1).into_iter().collect(), ..part }
    }
}
