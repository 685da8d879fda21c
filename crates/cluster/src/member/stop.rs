//! Why a member stops taking part in its group.

/// The text of [`Stop::Removed`].
pub(crate) const REMOVED: &str =
    "this node was removed from its cluster; to add it again, delete its data directory first";

#[derive(Debug)]
pub(crate) enum Stop {
    Removed,
    /// The text says why, and what to do.
    Failed(String),
}

impl Stop {
    pub(crate) fn text(&self) -> &str {
        match self {
            Self::Removed => REMOVED,
            Self::Failed(problem) => problem,
        }
    }
}

impl From<String> for Stop {
    fn from(problem: String) -> Self {
        Self::Failed(problem)
    }
}
