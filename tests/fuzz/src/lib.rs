//! The oracles of all fuzz targets: an input must not panic, nor exceed a limit of time, stack or
//! memory.
//!
//! A target in `targets/` passes each input to [`Limits::check`]. `run` builds and starts it; see
//! docs/internals/contributing.md.

use cap::Cap;
use cpu_time::ProcessTime;
use std::alloc::System;
use std::sync::Once;
use std::time::Duration;

/// Fails an allocation above its limit, which aborts the process. libFuzzer's own
/// `-malloc_limit_mb` has no effect without a sanitizer, and stable Rust has none.
#[global_allocator]
static ALLOCATOR: Cap<System> = Cap::new(System, usize::MAX);

/// Room for libFuzzer's report of a crash.
const SIGNAL_STACK_BYTES: usize = 1 << 20;

/// What one input may take.
pub struct Limits {
    /// Processor time, so that a busy machine causes no findings.
    pub time: Duration,
    /// The size of the stack that the product gives to this code.
    pub stack_bytes: usize,
    /// The heap that all threads together may allocate beyond what they held before the input.
    pub memory_bytes: usize,
}

impl Limits {
    /// Runs `work` on a stack of its own. If it exceeds a limit, the process ends, and libFuzzer
    /// saves the input.
    pub fn check(&self, work: impl FnOnce()) {
        static SIGNAL_STACK: Once = Once::new();
        SIGNAL_STACK.call_once(install_signal_stack);

        let began = ProcessTime::now();
        ALLOCATOR
            .set_limit(ALLOCATOR.allocated() + self.memory_bytes)
            .expect("the limit is above what is allocated");
        stacker::grow(self.stack_bytes, work);
        ALLOCATOR.set_limit(usize::MAX).expect("the limit is above what is allocated");
        let took = began.elapsed();
        assert!(took <= self.time, "the input took {took:?}; the limit is {:?}", self.time);
    }
}

/// libFuzzer saves an input from its handler of SIGSEGV, which can't run on the stack that has
/// overflowed.
fn install_signal_stack() {
    let memory = vec![0_u8; SIGNAL_STACK_BYTES].leak();
    let stack =
        libc::stack_t { ss_sp: memory.as_mut_ptr().cast(), ss_flags: 0, ss_size: memory.len() };
    // SAFETY: the memory is never freed, and nothing else refers to it.
    let status = unsafe { libc::sigaltstack(&stack, std::ptr::null_mut()) };
    assert_eq!(status, 0, "sigaltstack: {}", std::io::Error::last_os_error());
}
