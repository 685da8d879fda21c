//! Repository rules, enforced as tests.
//!
//! These are the rules that the compiler and clippy cannot express: crate layering, file sizes,
//! leftover markers and document links. Each rule is a pure function from files or cargo metadata
//! to [`Finding`]s, so each can be tested with a bad sample; `tests/repo.rs` runs them on the
//! repository. Nothing may depend on this crate.
//!
//! ```text
//! disk ──> tree::read ──> SourceFile ─┐
//! cargo metadata ──> Workspace ───────┼──> rule ──> Vec<Finding>
//! ratchet.txt ──> Ratchet ────────────┘
//! ```

pub mod advice;
pub mod conformance;
pub mod disabled_tests;
pub mod dispatch;
pub mod docs;
pub mod folders;
mod imports;
pub mod layers;
pub mod manifest;
pub mod modules;
pub mod page_paths;
pub mod ratchet;
pub mod sizes;
pub mod tree;
pub mod words;
pub mod workspace;

use std::fmt;

/// A rule violation, with its location and remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The `/`-separated path from the repository root.
    pub path: String,
    /// Line counted from 1, or 0 when the finding is about the whole file.
    pub line: usize,
    /// The rule, the value found and the remedy.
    pub what: String,
}

impl Finding {
    /// A finding about one line, counted from 1.
    #[must_use]
    pub fn at(path: &str, line: usize, what: impl Into<String>) -> Self {
        Self {
            path: path.to_owned(),
            line,
            what: what.into(),
        }
    }

    /// A finding about a file or crate as a whole.
    #[must_use]
    pub fn whole(path: &str, what: impl Into<String>) -> Self {
        Self::at(path, 0, what)
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            0 => write!(f, "{}: {}", self.path, self.what),
            line => write!(f, "{}:{line}: {}", self.path, self.what),
        }
    }
}
