//! Pike's matcher: it follows all ways through the program at once, one character at a time (Cox,
//! "Regular Expression Matching: the Virtual Machine Approach").
//!
//! Each way is a thread with its own slots. Threads are kept in the order of preference, and only
//! the first that reaches an instruction goes on, so the match is the one that the backtracker
//! finds. Its memory does not depend on the text. It knows no back-references.

use super::meter::Meter;
use super::program::{INSTRUCTION_STEPS, Instruction, Program, Slots, UNSET};
use super::text::character_at;
use crate::budget::Error;
use smallvec::SmallVec;

/// Finds the first match at `from` or later, and leaves its groups in `found`.
pub fn find(
    program: &Program,
    text: &[u8],
    from: usize,
    found: &mut Slots,
    meter: &mut Meter<'_>,
) -> Result<bool, Error> {
    let mut machine = Machine::new(program, text, meter)?;
    let mut current = Threads::new();
    let mut slots = program.new_slots();
    let mut is_found = false;
    let mut at = from;
    loop {
        if machine.threads.is_empty() {
            let start = if is_found { None } else { program.next_start(text, at, meter)? };
            let Some(start) = start else { return Ok(is_found) };
            at = start;
        }
        // A match that begins here is the least preferred.
        if !is_found {
            slots.fill(UNSET);
            slots[0] = at as u32;
            machine.spread(0, at, &mut slots, meter)?;
        }
        std::mem::swap(&mut current, &mut machine.threads);
        machine.threads.clear();
        let character = character_at(text, at);
        for thread in current.chunks_exact_mut(1 + slots.len()) {
            let (address, slots) =
                thread.split_first_mut().expect("a thread begins with its address");
            let instruction = program.instructions[*address as usize];
            meter.work(INSTRUCTION_STEPS + slots.len())?;
            if let Instruction::Match = instruction {
                found.copy_from_slice(slots);
                found[1] = at as u32;
                is_found = true;
                // Only threads that are preferred to this one may still find another match.
                break;
            }
            if let Some((c, after)) = character
                && program.accepts(instruction, c, meter)?
            {
                machine.spread(*address + 1, after, slots, meter)?;
            }
        }
        let Some((_, after)) = character else { return Ok(is_found) };
        at = after;
    }
}

/// For each thread, the address of an instruction that reads a character or ends the match, and
/// then its slots.
type Threads = SmallVec<u32, 32>;

struct Machine<'m> {
    program: &'m Program,
    text: &'m [u8],
    /// The threads that wait for the next character.
    threads: Threads,
    /// For each instruction, the last position at which a thread has reached it.
    reached: Vec<u32>,
    stack: SmallVec<Task, 16>,
}

#[derive(Clone, Copy)]
enum Task {
    Follow(u32),
    Restore { slot: u32, value: u32 },
}

impl<'m> Machine<'m> {
    fn new(program: &'m Program, text: &'m [u8], meter: &mut Meter<'_>) -> Result<Self, Error> {
        let instructions = program.instructions.len();
        meter.scratch(instructions * size_of::<u32>())?;
        meter.work(instructions)?;
        Ok(Self {
            program,
            text,
            threads: Threads::new(),
            reached: vec![UNSET; instructions],
            stack: SmallVec::new(),
        })
    }

    /// Adds the threads that an instruction leads to without reading a character. `slots` are the
    /// same afterwards.
    fn spread(
        &mut self,
        address: u32,
        at: usize,
        slots: &mut [u32],
        meter: &mut Meter<'_>,
    ) -> Result<(), Error> {
        meter.work(slots.len())?;
        self.follow(address, at, slots, meter)?;
        while let Some(task) = self.stack.pop() {
            match task {
                Task::Follow(address) => self.follow(address, at, slots, meter)?,
                Task::Restore { slot, value } => slots[slot as usize] = value,
            }
        }
        Ok(())
    }

    /// Follows the preferred way, and leaves the others on the stack.
    #[inline]
    fn follow(
        &mut self,
        mut address: u32,
        at: usize,
        slots: &mut [u32],
        meter: &mut Meter<'_>,
    ) -> Result<(), Error> {
        while std::mem::replace(&mut self.reached[address as usize], at as u32) != at as u32 {
            meter.work(INSTRUCTION_STEPS)?;
            address = match self.program.instructions[address as usize] {
                Instruction::Look(look) if look.holds_at(self.text, at) => address + 1,
                Instruction::Look(_) => break,
                Instruction::Save(slot) => {
                    let value = std::mem::replace(&mut slots[slot as usize], at as u32);
                    meter.push(&mut self.stack, Task::Restore { slot, value })?;
                    address + 1
                }
                Instruction::Jump(to) => to,
                Instruction::Fork { to, jumps_first, .. } => {
                    let (first, second) =
                        if jumps_first { (to, address + 1) } else { (address + 1, to) };
                    meter.push(&mut self.stack, Task::Follow(second))?;
                    first
                }
                Instruction::Character(_) | Instruction::Class(_) | Instruction::Match => {
                    meter.work(slots.len())?;
                    meter.make_room(&mut self.threads, 1 + slots.len())?;
                    self.threads.push(address);
                    self.threads.extend(slots.iter());
                    break;
                }
                Instruction::BackReference { .. } | Instruction::JumpIfEmpty { .. } => {
                    unreachable!("the backtracker runs all programs with back-references")
                }
            };
        }
        Ok(())
    }
}
