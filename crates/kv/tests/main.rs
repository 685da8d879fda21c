//! The tests of the store's data structures and encodings, in one binary so that they link once.

mod change;
mod declaration;
mod id_map;
mod list;
mod ranking;
// Its test reads private state, so it stays in the module.
#[expect(
    dead_code,
    unreachable_pub,
    reason = "the library exports this module's type"
)]
#[path = "../src/shared_bytes.rs"]
mod shared_bytes;
mod text;
