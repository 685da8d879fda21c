//! Cargo requires a target, and builds this kind only on request. See `Cargo.toml`.
