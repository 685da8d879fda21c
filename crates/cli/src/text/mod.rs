//! Formats values for a terminal, and writes notes to standard error.

pub(crate) mod key_parts;
pub(crate) mod note;
pub(crate) mod table;
pub(crate) mod timestamps;
