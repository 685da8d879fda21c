//! The parts of the Fila client that its public types use.

pub mod core;
pub(crate) mod shell;
