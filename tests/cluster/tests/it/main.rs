//! Tests of whole clusters, in one program: it is linked once, and a long test leaves no core idle.
//!
//! Each module is a topic. `cargo test -p beam-tests --test it watch::` runs one of them.

mod backup;
mod bulk;
mod certificates;
mod conditional;
mod containment;
mod continuous;
mod cuts;
mod database_backups;
mod databases;
mod erase;
mod export;
mod exposure;
mod fallback;
mod follow;
mod frequent;
mod healing;
mod health;
mod history;
mod hosts;
mod local_reads;
mod log;
mod log_outage;
mod max_age;
mod open;
mod overload;
mod past;
mod patches;
mod put_back;
mod queries;
mod recovery;
mod refusals;
mod repartition;
mod retries;
mod sdk;
mod search;
mod sessions;
mod sizes;
mod slow_links;
mod small_graphs;
mod space;
mod spatial;
mod split;
mod spoiled;
mod status;
mod survivors;
mod texts;
mod transactions;
mod truncation;
mod upgrade;
mod verify;
mod views;
mod watch;
mod writes;

/// The allocator of the program. That of the system takes a tenth of these tests' time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
