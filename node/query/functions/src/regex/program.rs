//! Compiles a tree into instructions, by Thompson's construction. `a(b|c)*` becomes:
//!
//! ```text
//! 0 Character a    2 Save 2         4 Character b    6 Character c    8 Fork to 2, first
//! 1 Fork to 9      3 Fork to 6      5 Jump to 7      7 Save 3         9 Match
//! ```
//!
//! A counted repetition is written out: `x{2,3}` is `xxx?`.

use super::class::{Ascii, Class};
use super::meter::Meter;
use super::parse::too_large;
use super::text::{Look, character_start, is_continuation};
use super::tree::{Count, Node, Tree};
use crate::budget::{Error, Stopped};
use smallvec::SmallVec;

/// The size of a program. One character of a text can take a step for each instruction, which is
/// then about 10 ms.
const INSTRUCTIONS_MAX: usize = 1_000_000;

/// The steps of writing or running one instruction.
pub const INSTRUCTION_STEPS: usize = 8;

/// The steps of searching one table for a character beyond ASCII.
const TABLE_STEPS: usize = 16;

/// The bytes that are skipped between two looks at the meter.
const SKIP_BYTES: usize = 64 << 10;

/// Offsets in the text: slots `2n` and `2n + 1` are the start and the end of group `n`. The slots
/// of loops follow.
pub type Slots = SmallVec<u32, 8>;

/// In a slot whose group has not matched.
pub const UNSET: u32 = u32::MAX;

pub struct Program {
    pub instructions: Vec<Instruction>,
    pub classes: Vec<Class>,
    /// The number of capturing groups.
    pub groups: usize,
    /// The number of forks.
    pub forks: usize,
    pub has_back_references: bool,
    /// Whether all matches begin at the start of the text.
    pub is_anchored: bool,
    slots: usize,
    /// The ASCII characters with which a match can begin. `None` if it can be empty.
    first: Option<Ascii>,
    /// The characters of the longest match, if there is a bound and all matches end at the end of
    /// the text.
    longest_suffix: Option<usize>,
}

/// Each goes on with the next one, unless it says otherwise.
#[derive(Clone, Copy, Debug)]
pub enum Instruction {
    Character(char),
    Class(u32),
    Look(Look),
    /// Notes the position in a slot.
    Save(u32),
    Jump(u32),
    /// Goes on both with the next instruction and at `to`. The way that is taken first wins if both
    /// match.
    Fork {
        to: u32,
        jumps_first: bool,
        number: u32,
    },
    BackReference {
        group: u32,
        ignores_case: bool,
    },
    /// Leaves a loop if its last round, whose start is in the slot, matched nothing. Only programs
    /// with back-references need it: other programs never take a fork twice at one position.
    JumpIfEmpty {
        slot: u32,
        to: u32,
    },
    Match,
}

impl Program {
    /// Reserves what the program holds.
    pub fn compile(tree: Tree, pattern: &str, meter: &mut Meter<'_>) -> Result<Program, Error> {
        let Tree { root, mut classes, groups, has_back_references } = tree;
        let size = root.size(if has_back_references { 4 } else { 2 }).saturating_add(1);
        if size > INSTRUCTIONS_MAX {
            let reason = format!(
                "has more than {INSTRUCTIONS_MAX} parts when its counts are written out; use `*` \
                 or `+`, and test the length with STRLEN"
            );
            return Err(too_large(pattern, &reason));
        }
        meter.budget.reserve(
            size * size_of::<Instruction>() + classes.iter().map(Class::bytes).sum::<usize>(),
        )?;
        classes.shrink_to_fit();
        let beginning = root.beginning(&classes);
        let mut program = Program {
            instructions: Vec::with_capacity(size),
            classes,
            groups,
            forks: 0,
            has_back_references,
            is_anchored: root.is_anchored(Look::TextStart),
            slots: 2 * (groups + 1),
            first: (!beginning.can_be_empty).then(|| beginning.ascii.into()),
            longest_suffix: root.longest().filter(|_| root.is_anchored(Look::TextEnd)),
        };
        program.add(&root, program.slots, meter)?;
        program.instructions.push(Instruction::Match);
        debug_assert!(program.instructions.len() <= size);
        Ok(program)
    }

    /// `free_slot` is the first that no group and no loop around the node uses.
    fn add(&mut self, node: &Node, free_slot: usize, meter: &mut Meter<'_>) -> Result<(), Stopped> {
        meter.work(2 * INSTRUCTION_STEPS)?;
        match node {
            Node::Character(c) => self.instructions.push(Instruction::Character(*c)),
            Node::Class(class) => self.instructions.push(Instruction::Class(*class)),
            Node::Look(look) => self.instructions.push(Instruction::Look(*look)),
            &Node::BackReference { group, ignores_case } => {
                self.instructions.push(Instruction::BackReference { group, ignores_case });
            }
            Node::Group(number, body) => {
                self.instructions.push(Instruction::Save(2 * number));
                self.add(body, free_slot, meter)?;
                self.instructions.push(Instruction::Save(2 * number + 1));
            }
            Node::Sequence(nodes) => {
                nodes.iter().try_for_each(|node| self.add(node, free_slot, meter))?
            }
            Node::Alternatives(nodes) => {
                let (last, others) =
                    nodes.split_last().expect("there are two alternatives or more");
                let mut exits = UNSET;
                for node in others {
                    let fork = self.add_fork(UNSET, false);
                    self.add(node, free_slot, meter)?;
                    exits = self.add_open(Instruction::Jump(exits));
                    self.close(fork);
                }
                self.add(last, free_slot, meter)?;
                self.close(exits);
            }
            Node::Repeat { body, count } => self.add_repetition(body, *count, free_slot, meter)?,
        }
        Ok(())
    }

    fn add_repetition(
        &mut self,
        body: &Node,
        count: Count,
        slot: usize,
        meter: &mut Meter<'_>,
    ) -> Result<(), Stopped> {
        // Without an upper bound, the last required round is the first of the loop.
        let required =
            if count.most.is_some() { count.least } else { count.least.saturating_sub(1) };
        for _ in 0..required {
            self.add(body, slot, meter)?;
        }
        let mut exits = UNSET;
        if let Some(most) = count.most {
            for _ in count.least..most {
                exits = self.add_fork(exits, !count.is_greedy);
                self.add(body, slot, meter)?;
            }
        } else {
            if count.least == 0 {
                exits = self.add_fork(exits, !count.is_greedy);
            }
            let again = self.instructions.len() as u32;
            if self.has_back_references {
                self.slots = self.slots.max(slot + 1);
                self.instructions.push(Instruction::Save(slot as u32));
                self.add(body, slot + 1, meter)?;
                exits = self.add_open(Instruction::JumpIfEmpty { slot: slot as u32, to: exits });
            } else {
                self.add(body, slot, meter)?;
            }
            self.add_fork(again, count.is_greedy);
        }
        self.close(exits);
        Ok(())
    }

    fn add_fork(&mut self, to: u32, jumps_first: bool) -> u32 {
        self.forks += 1;
        self.add_open(Instruction::Fork { to, jumps_first, number: self.forks as u32 - 1 })
    }

    /// Adds an instruction whose target is not known yet, and returns its address. Until
    /// [`Program::close`], its target is the previous instruction that waits for the same one, or
    /// [`UNSET`].
    fn add_open(&mut self, instruction: Instruction) -> u32 {
        self.instructions.push(instruction);
        self.instructions.len() as u32 - 1
    }

    /// Lets a chain of open instructions go to the instruction that is added next.
    fn close(&mut self, mut open: u32) {
        let target = self.instructions.len() as u32;
        while let Some(
            Instruction::Jump(to)
            | Instruction::Fork { to, .. }
            | Instruction::JumpIfEmpty { to, .. },
        ) = self.instructions.get_mut(open as usize)
        {
            open = std::mem::replace(to, target);
        }
    }

    pub fn bytes(&self) -> usize {
        self.instructions.capacity() * size_of::<Instruction>()
            + self.classes.iter().map(Class::bytes).sum::<usize>()
    }

    pub fn new_slots(&self) -> Slots {
        std::iter::repeat_n(UNSET, self.slots).collect()
    }

    /// Whether an instruction reads this character.
    #[inline]
    pub fn accepts(
        &self,
        instruction: Instruction,
        c: char,
        meter: &mut Meter<'_>,
    ) -> Result<bool, Stopped> {
        Ok(match instruction {
            Instruction::Character(expected) => c == expected,
            Instruction::Class(class) => {
                let class = &self.classes[class as usize];
                if !c.is_ascii() {
                    meter.work(class.tables() * TABLE_STEPS)?;
                }
                class.contains(c)
            }
            _ => false,
        })
    }

    /// An offset before which no match begins.
    pub fn earliest_start(&self, text: &[u8]) -> usize {
        let Some(characters) = self.longest_suffix else { return 0 };
        let start = text.len().saturating_sub(characters);
        if text[start..].is_ascii() {
            return start;
        }
        character_start(
            text,
            text.len().saturating_sub(characters.saturating_mul(size_of::<char>())),
        )
    }

    /// The first offset at `from` or later at which a match might begin.
    #[inline]
    pub fn next_start(
        &self,
        text: &[u8],
        from: usize,
        meter: &mut Meter<'_>,
    ) -> Result<Option<usize>, Stopped> {
        if from > text.len() || (self.is_anchored && from > 0) {
            return Ok(None);
        }
        let Some(first) = self.first.filter(|_| !self.is_anchored) else {
            return Ok((from..=text.len())
                .find(|at| text.get(*at).is_none_or(|byte| !is_continuation(*byte))));
        };
        let can_begin = |byte: &u8| {
            if byte.is_ascii() { first.contains(*byte) } else { !is_continuation(*byte) }
        };
        for (number, chunk) in text[from..].chunks(SKIP_BYTES).enumerate() {
            let found = chunk.iter().position(can_begin);
            meter.work(found.unwrap_or(chunk.len()))?;
            if let Some(at) = found {
                return Ok(Some(from + number * SKIP_BYTES + at));
            }
        }
        Ok(None)
    }
}

/// The bytes of a group, if it has matched.
pub fn group(slots: &[u32], number: usize) -> Option<std::ops::Range<usize>> {
    let &[start, end] = slots.get(2 * number..)?.first_chunk()?;
    (start <= end && end != UNSET).then_some(start as usize..end as usize)
}
