//! The `tanda` binary. Its code is a library, which Cargo compiles beside the broker's crates; a
//! binary must wait until they have finished.

/// Message bodies are allocated on one thread and freed on another, and an idle broker should stay
/// small. mimalloc handles both well.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    tanda_cli::run()
}
