//! A backtracking matcher: it follows the preferred way of each fork, and keeps the other on a
//! stack.
//!
//! It remembers at which positions it has taken each fork. A way that has failed once would fail
//! again, so it is not tried twice, and `(a*)*b` takes linear time (Cox, "Regular Expression
//! Matching in the Wild", bit state). That takes a bit for each fork and position, so the matcher
//! gives up when an attempt reaches too far into the text. With little memory it does so earlier.
//!
//! With back-references, the result of a way also depends on the groups, and nothing can be
//! remembered. The time can then be exponential, so the number of instructions is limited.

use super::class::case_variants;
use super::meter::Meter;
use super::program::{INSTRUCTION_STEPS, Instruction, Program, Slots, UNSET, group};
use super::text::character_at;
use crate::budget::{Error, Stopped};
use smallvec::SmallVec;

/// The size of the table of forks that have been taken. It fits into the processor's cache, and
/// bounds the stack.
const VISITED_BITS_MAX: usize = 1 << 20;

/// The entries of the stack before the matcher gives up, unless there are back-references.
const STACK_MAX: usize = 1 << 18;

/// The instructions that a pattern with back-references may run on one text: about half a second,
/// and more for a long text.
const INSTRUCTIONS_BASE: usize = 100_000_000;
const INSTRUCTIONS_PER_BYTE: usize = 100;

pub enum Outcome {
    Found,
    NotFound,
    /// No match begins before `start`. Another matcher has to go on from there.
    TooLong {
        start: usize,
    },
}

pub struct Backtracker {
    stack: SmallVec<Undo, 16>,
    /// Bit `(position - base) * forks + number` is set when that fork has been taken at that
    /// position.
    visited: SmallVec<u64, 8>,
    base: usize,
    instructions_left: usize,
    stack_max: usize,
    visited_bits_max: usize,
}

/// What to do when a way has failed.
#[derive(Clone, Copy)]
enum Undo {
    Try { address: u32, at: u32 },
    Restore { slot: u32, value: u32 },
}

impl Backtracker {
    /// Without back-references, its stack and its table each stay within `bytes_max`.
    pub fn new(text_bytes: usize, bytes_max: usize) -> Self {
        Self {
            stack: SmallVec::new(),
            visited: SmallVec::new(),
            base: 0,
            instructions_left: INSTRUCTIONS_BASE + text_bytes * INSTRUCTIONS_PER_BYTE,
            stack_max: STACK_MAX.min(bytes_max / size_of::<Undo>()),
            visited_bits_max: VISITED_BITS_MAX.min(bytes_max.saturating_mul(8)),
        }
    }

    /// Finds the first match at `from` or later, and leaves its groups in `slots`.
    pub fn find(
        &mut self,
        program: &Program,
        text: &[u8],
        mut from: usize,
        slots: &mut Slots,
        meter: &mut Meter<'_>,
    ) -> Result<Outcome, Error> {
        meter.work(slots.len())?;
        slots.fill(UNSET);
        self.stack.clear();
        self.visited.clear();
        self.base = from;
        while let Some(start) = program.next_start(text, from, meter)? {
            // The table moves on when it holds nothing of use, or when half of it is behind. So no
            // position is tried more than twice.
            let behind = (start - self.base) * program.forks;
            if behind >= self.visited.len() * 64 || behind > self.visited_bits_max / 2 {
                self.visited.clear();
                self.base = start;
            }
            match self.attempt(program, text, start, slots, meter)? {
                Outcome::NotFound => from = start + 1,
                outcome => return Ok(outcome),
            }
        }
        Ok(Outcome::NotFound)
    }

    /// Tries all ways for a match that begins at `start`.
    fn attempt(
        &mut self,
        program: &Program,
        text: &[u8],
        start: usize,
        slots: &mut [u32],
        meter: &mut Meter<'_>,
    ) -> Result<Outcome, Error> {
        let mut address = 0;
        let mut at = start;
        loop {
            meter.work(INSTRUCTION_STEPS)?;
            if program.has_back_references {
                self.count(1)?;
            } else if self.stack.len() >= self.stack_max {
                return Ok(Outcome::TooLong { start });
            }
            let instruction = program.instructions[address as usize];
            address += 1;
            // The position after the instruction, unless it fails.
            let after = match instruction {
                Instruction::Character(_) | Instruction::Class(_) => match character_at(text, at) {
                    Some((c, after)) => program.accepts(instruction, c, meter)?.then_some(after),
                    None => None,
                },
                Instruction::Look(look) => look.holds_at(text, at).then_some(at),
                Instruction::Save(slot) => {
                    let value = std::mem::replace(&mut slots[slot as usize], at as u32);
                    meter.push(&mut self.stack, Undo::Restore { slot, value })?;
                    Some(at)
                }
                Instruction::Jump(to) => {
                    address = to;
                    Some(at)
                }
                Instruction::JumpIfEmpty { slot, to } => {
                    if slots[slot as usize] == at as u32 {
                        address = to;
                    }
                    Some(at)
                }
                Instruction::Fork { to, jumps_first, number } => {
                    let bit = (at - self.base) * program.forks + number as usize;
                    if bit >= self.visited_bits_max && !program.has_back_references {
                        return Ok(Outcome::TooLong { start });
                    }
                    let is_new = program.has_back_references || self.visit(bit, meter)?;
                    if is_new {
                        let other =
                            if jumps_first { std::mem::replace(&mut address, to) } else { to };
                        meter.push(&mut self.stack, Undo::Try { address: other, at: at as u32 })?;
                    }
                    is_new.then_some(at)
                }
                Instruction::BackReference { group: number, ignores_case } => {
                    // A group that has not matched counts as empty.
                    let earlier = &text[group(slots, number as usize).unwrap_or_default()];
                    let (compared, after) = repeats(earlier, text, at, ignores_case, meter)?;
                    self.count(compared)?;
                    after
                }
                Instruction::Match => {
                    slots[..2].copy_from_slice(&[start as u32, at as u32]);
                    return Ok(Outcome::Found);
                }
            };
            let Some(next) = after.map(|after| (address, after)).or_else(|| self.back(slots))
            else {
                return Ok(Outcome::NotFound);
            };
            (address, at) = next;
        }
    }

    /// Returns to the last way that has not been tried: its instruction and its position.
    #[inline]
    fn back(&mut self, slots: &mut [u32]) -> Option<(u32, usize)> {
        loop {
            match self.stack.pop()? {
                Undo::Try { address, at } => return Some((address, at as usize)),
                Undo::Restore { slot, value } => slots[slot as usize] = value,
            }
        }
    }

    /// Sets a bit of the table, and returns whether it is new.
    #[inline]
    fn visit(&mut self, bit: usize, meter: &mut Meter<'_>) -> Result<bool, Error> {
        let word = bit / 64;
        if word >= self.visited.len() {
            let more = word + 1 - self.visited.len();
            meter.work(more)?;
            meter.make_room(&mut self.visited, more)?;
            self.visited.resize(word + 1, 0);
        }
        let mask = 1 << (bit % 64);
        let is_new = self.visited[word] & mask == 0;
        self.visited[word] |= mask;
        Ok(is_new)
    }

    #[inline]
    fn count(&mut self, instructions: usize) -> Result<(), Error> {
        let reason = "a regular expression with back-references takes too many steps for this \
                      text; remove nested repetitions, or anchor it with `^`";
        let left = self.instructions_left.checked_sub(instructions);
        self.instructions_left = left.ok_or_else(|| Error::TooLarge(reason.into()))?;
        Ok(())
    }
}

/// Compares the text at an offset with an earlier part. Returns the number of bytes that agree, and
/// the offset after them if all do.
fn repeats(
    earlier: &[u8],
    text: &[u8],
    mut at: usize,
    ignores_case: bool,
    meter: &mut Meter<'_>,
) -> Result<(usize, Option<usize>), Stopped> {
    if !ignores_case && earlier.len() > text.len() - at {
        return Ok((0, None));
    }
    let mut agreed = 0;
    while let Some((expected, next)) = character_at(earlier, agreed) {
        meter.work(if ignores_case { 4 * INSTRUCTION_STEPS } else { INSTRUCTION_STEPS })?;
        let is_variant =
            |c| ignores_case && case_variants((expected, expected)).contains(&(expected, c));
        match character_at(text, at) {
            Some((c, after)) if c == expected || is_variant(c) => (agreed, at) = (next, after),
            _ => return Ok((agreed, None)),
        }
    }
    Ok((agreed, Some(at)))
}
