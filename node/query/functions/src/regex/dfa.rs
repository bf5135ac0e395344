//! A deterministic automaton that is built while it runs (Cox, "Regular Expression Matching Can Be
//! Simple And Fast", lazy DFA).
//!
//! A state is the set of instructions at which attempts wait after some text, with the kind of the
//! last character. A transition is computed when it is first taken, and is one look-up in a table
//! from then on, for all rows of the query. The cache has a fixed size. When it is full, a text
//! that needs another transition is left to the other matchers.

use super::meter::Meter;
use super::program::{INSTRUCTION_STEPS, Instruction, Program};
use super::text::{Side, character_at};
use crate::budget::{Budget, Error};
use foldhash::HashMap;
use smallvec::SmallVec;
use std::sync::Arc;

/// The cache has room for about one state for each instruction, which is what lists of words and
/// most other patterns need.
const CACHE_BYTES_BASE: usize = 1024;
const CACHE_BYTES_PER_INSTRUCTION: usize = 256;
const CACHE_BYTES_MAX: usize = 4 << 20;

/// What a state holds besides its addresses and transitions, and what a transition beyond ASCII
/// holds, with room for growth.
const STATE_BYTES: usize = 112;
const TRANSITION_BYTES: usize = 32;

/// The bytes that are read between two calls of [`Budget::work`], and the steps for each.
const CHUNK_BYTES: usize = 64 << 10;
const BYTE_STEPS: usize = 3;

/// Targets that are not states. A state is named by the offset of its row in the table.
const UNKNOWN: u32 = u32::MAX;
const MATCHED: u32 = u32::MAX - 1;
const FAILED: u32 = u32::MAX - 2;

pub struct Dfa {
    /// The column of each ASCII character. Characters that no instruction tells apart share one.
    /// Column 0 is for the end of the text.
    columns: [u8; 128],
    row_length: usize,
    table: Vec<u32>,
    /// The transitions for characters beyond ASCII.
    others: HashMap<(u32, char), u32>,
    states: Vec<State>,
    rows: HashMap<State, u32>,
    /// The first state, by what is before the first character.
    starts: [u32; 4],
    /// Whether the program tells the kinds of [`Side`] apart, other than the edge.
    has_looks: bool,
    bytes_left: usize,
    /// The part of the cache that is kept for states, since a text can have thousands of characters
    /// beyond ASCII.
    bytes_for_states: usize,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct State {
    before: Side,
    /// In ascending order.
    addresses: Arc<[u32]>,
}

impl Dfa {
    pub fn new(program: &Program, budget: &dyn Budget) -> Result<Dfa, Error> {
        use super::text::Look::{TextEnd, TextStart};
        let instructions = &program.instructions;
        let bytes = (CACHE_BYTES_BASE + CACHE_BYTES_PER_INSTRUCTION * instructions.len())
            .min(CACHE_BYTES_MAX);
        budget.reserve(bytes)?;
        let mut meter = Meter::new(budget);
        meter.work(2 * instructions.len())?;
        let has_looks = instructions
            .iter()
            .any(|i| matches!(i, Instruction::Look(l) if ![TextStart, TextEnd].contains(l)));
        let (columns, row_length) = columns(program, has_looks, &mut meter)?;
        Ok(Dfa {
            columns,
            row_length,
            table: Vec::new(),
            others: HashMap::default(),
            states: Vec::new(),
            rows: HashMap::default(),
            starts: [UNKNOWN; _],
            has_looks,
            bytes_left: bytes,
            bytes_for_states: bytes / 2,
        })
    }

    /// Whether a match begins at `from` or later. `None` if the cache is full.
    #[inline]
    pub fn is_match(
        &mut self,
        program: &Program,
        text: &[u8],
        from: usize,
        budget: &dyn Budget,
    ) -> Result<Option<bool>, Error> {
        let before =
            if self.has_looks || from == 0 { Side::before(text, from) } else { Side::Other };
        if self.starts[before as usize] == UNKNOWN {
            self.starts[before as usize] = self.row(before, &[]);
        }
        let mut state = self.starts[before as usize];
        let mut meter = Meter::new(budget);
        let mut at = from;
        while state < FAILED {
            let chunk = &text[at..text.len().min(at + CHUNK_BYTES)];
            let read;
            (state, read) = self.run(state, chunk);
            at += read;
            meter.work((read + INSTRUCTION_STEPS) * BYTE_STEPS)?;
            let character = character_at(text, at);
            state = self.next(program, state, character.map(|(c, _)| c), &mut meter)?;
            at = character.map_or(at, |(_, after)| after);
        }
        Ok((state != UNKNOWN).then_some(state == MATCHED))
    }

    /// Takes known transitions between states for ASCII characters. Returns the last state and the
    /// number of bytes read.
    #[inline]
    fn run(&self, mut state: u32, bytes: &[u8]) -> (u32, usize) {
        for (read, byte) in bytes.iter().enumerate() {
            let Some(column) = self.columns.get(usize::from(*byte)) else { return (state, read) };
            let next = self.table[state as usize + usize::from(*column)];
            if next >= FAILED {
                return (state, read);
            }
            state = next;
        }
        (state, bytes.len())
    }

    /// The target for a character, or for the end of the text. [`UNKNOWN`] if the cache has no room
    /// for it.
    #[inline]
    fn next(
        &mut self,
        program: &Program,
        state: u32,
        character: Option<char>,
        meter: &mut Meter<'_>,
    ) -> Result<u32, Error> {
        if let Some(c) = character.filter(|c| !c.is_ascii()) {
            if let Some(target) = self.others.get(&(state, c)) {
                return Ok(*target);
            }
            if self.bytes_left < self.bytes_for_states {
                return Ok(UNKNOWN);
            }
            let target = meter.scoped(|meter| self.compute(program, state, character, meter))?;
            self.bytes_left = self.bytes_left.saturating_sub(TRANSITION_BYTES);
            self.others.insert((state, c), target);
            return Ok(target);
        }
        let cell = state as usize + character.map_or(0, |c| usize::from(self.columns[c as usize]));
        if self.table[cell] == UNKNOWN {
            self.table[cell] =
                meter.scoped(|meter| self.compute(program, state, character, meter))?;
        }
        Ok(self.table[cell])
    }

    /// Follows all attempts of a state, and a new one, up to a character and over it.
    #[cold]
    fn compute(
        &mut self,
        program: &Program,
        state: u32,
        character: Option<char>,
        meter: &mut Meter<'_>,
    ) -> Result<u32, Error> {
        let State { before, addresses } = &self.states[state as usize / self.row_length];
        let after = Side::of(character);
        let words = program.instructions.len().div_ceil(64);
        meter.work(words + addresses.len())?;
        let mut reached = SmallVec::<u64, 4>::new();
        meter.make_room(&mut reached, words)?;
        reached.resize(words, 0);
        let mut stack = SmallVec::<u32, 16>::new();
        meter.make_room(&mut stack, addresses.len() + 1)?;
        stack.extend(addresses.iter());
        stack.push(0);
        let mut targets = SmallVec::<u32, 16>::new();
        while let Some(address) = stack.pop() {
            meter.work(2 * INSTRUCTION_STEPS)?;
            let word = &mut reached[address as usize / 64];
            if std::mem::replace(word, *word | 1 << (address % 64)) >> (address % 64) & 1 == 1 {
                continue;
            }
            match program.instructions[address as usize] {
                Instruction::Match => return Ok(MATCHED),
                Instruction::Look(look) if !look.holds(*before, after) => {}
                Instruction::Look(_) | Instruction::Save(_) => stack.push(address + 1),
                Instruction::Jump(to) => stack.push(to),
                Instruction::Fork { to, .. } => {
                    stack.push(to);
                    meter.push(&mut stack, address + 1)?;
                }
                instruction => {
                    if character.map_or(Ok(false), |c| program.accepts(instruction, c, meter))? {
                        meter.push(&mut targets, address + 1)?;
                    }
                }
            }
        }
        if character.is_none() || (targets.is_empty() && program.is_anchored) {
            return Ok(FAILED);
        }
        meter.work(targets.len() * 4 * INSTRUCTION_STEPS)?;
        meter.scratch(size_of_val(&*targets))?;
        targets.sort_unstable();
        Ok(self.row(self.side(after), &targets))
    }

    /// Leaves out what the program does not ask, so that it makes no further states.
    fn side(&self, side: Side) -> Side {
        if self.has_looks || side == Side::Edge { side } else { Side::Other }
    }

    /// Finds or adds a state. [`UNKNOWN`] if there is no room for it.
    fn row(&mut self, before: Side, addresses: &[u32]) -> u32 {
        let state = State { before, addresses: addresses.into() };
        if let Some(row) = self.rows.get(&state) {
            return *row;
        }
        // The table grows by a quarter.
        let bytes =
            STATE_BYTES + size_of_val(addresses) + self.row_length * size_of::<u32>() * 5 / 4;
        let Some(left) = self.bytes_left.checked_sub(bytes) else { return UNKNOWN };
        self.bytes_left = left;
        let row = self.table.len();
        if self.table.capacity() < row + self.row_length {
            self.table.reserve_exact(self.row_length + row / 4);
        }
        self.table.resize(row + self.row_length, UNKNOWN);
        self.states.push(state.clone());
        self.rows.insert(state, row as u32);
        row as u32
    }
}

/// Splits ASCII by each set that the program tests. Returns the column of each character, and the
/// number of columns.
fn columns(
    program: &Program,
    has_looks: bool,
    meter: &mut Meter<'_>,
) -> Result<([u8; 128], usize), Error> {
    let bit = |c: char| 1u128.checked_shl(c as u32).unwrap_or(0);
    let mut singles = if has_looks { bit('\n') } else { 0 };
    for instruction in &program.instructions {
        if let Instruction::Character(c) = instruction {
            singles |= bit(*c);
        }
    }
    let word = has_looks
        .then(|| ('\0'..='\x7f').filter(|c| Side::of(Some(*c)) == Side::Word).map(bit).sum());
    let mut parts = vec![!singles];
    for set in program.classes.iter().map(|class| class.ascii.bits()).chain(word) {
        meter.work(2 * parts.len())?;
        for index in 0..parts.len() {
            let inside = parts[index] & set;
            if inside != 0 && inside != parts[index] {
                parts[index] &= !set;
                parts.push(inside);
            }
        }
    }
    parts.extend(('\0'..='\x7f').map(bit).filter(|single| singles & single != 0));
    let mut columns = [0; 128];
    for (index, mut part) in parts.iter().copied().enumerate() {
        while part != 0 {
            columns[part.trailing_zeros() as usize] = index as u8 + 1;
            part &= part - 1;
        }
    }
    Ok((columns, parts.len() + 1))
}
