//! The `name` filter of a list.

use std::time::{Duration, Instant};

use fancy_regex::{Regex, RegexBuilder};

use super::{Query, bad_query};
use crate::http::protocol::Problem;

const EXPRESSION_CHARS_MAX: usize = 1024;
/// Memory limit for a compiled expression.
const EXPRESSION_BYTES_MAX: usize = 1 << 20;
/// Backtracking steps for one name.
const STEPS_MAX: usize = 10_000;
/// Time for all names, since the steps of a long list add up.
const TIME_MAX: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) enum Filter {
    All,
    /// In lower case.
    Contains(String),
    Matches(Box<Regex>),
}

impl Filter {
    pub(super) fn read(query: &Query<'_>) -> Result<Self, Problem> {
        let name = query.text("name").unwrap_or_default();
        if name.is_empty() {
            return Ok(Self::All);
        }
        if !query.is("use_regex")? {
            return Ok(Self::Contains(name.to_lowercase()));
        }
        if name.chars().count() > EXPRESSION_CHARS_MAX {
            return Err(bad_query(format!(
                "name is longer than {EXPRESSION_CHARS_MAX} characters"
            )));
        }
        let expression = RegexBuilder::new(name)
            .case_insensitive(true)
            .backtrack_limit(STEPS_MAX)
            .delegate_size_limit(EXPRESSION_BYTES_MAX)
            .build()
            .map_err(|error| {
                bad_query(format!("name is not a valid regular expression: {error}"))
            })?;
        Ok(Self::Matches(Box::new(expression)))
    }

    /// The indexes of the items whose name or alias passes.
    pub(super) fn apply<T>(
        &self,
        all: &[T],
        name: fn(&T) -> &str,
        alias: fn(&T) -> Option<String>,
    ) -> Result<Vec<usize>, Problem> {
        let started = Instant::now();
        let mut passed = Vec::new();
        for (index, item) in all.iter().enumerate() {
            let matches = |name: &str| match self {
                Self::All => Ok(true),
                Self::Contains(part) => Ok(name.to_lowercase().contains(part)),
                Self::Matches(expression) => {
                    let is_in_time = index % 64 != 0 || started.elapsed() < TIME_MAX;
                    let outcome = expression.is_match(name).ok().filter(|_| is_in_time);
                    outcome.ok_or_else(|| too_slow(expression))
                }
            };
            let passes =
                matches(name(item))? || alias(item).map_or(Ok(false), |it| matches(&it))?;
            passed.extend(passes.then_some(index));
        }
        Ok(passed)
    }
}

fn too_slow(expression: &Regex) -> Problem {
    bad_query(format!(
        "the regular expression {:?} takes too many steps; simplify it",
        expression.as_str()
    ))
}
