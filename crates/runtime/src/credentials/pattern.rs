//! Regular expressions of permissions, applied as RabbitMQ does: anywhere in the name, on bytes,
//! and an empty one is `^$`.
//!
//! An expression that the `regex` crate accepts runs there, in linear time. Any other is read as
//! PCRE and runs in `fancy-regex`, which backtracks up to a limit. The order must stay: the two
//! read some expressions differently, and stored permissions must keep their meaning.

mod pcre;
#[cfg(test)]
mod tests;

use std::sync::Once;

use fancy_regex::{BytesMode, CompileError, Expr, ParseError};

/// Memory of one compiled automaton, and of its cache. An expression with look-around has one
/// automaton for each of its plain parts.
const COMPILED_BYTES_MAX: usize = 256 << 10;
const AUTOMATON_BYTES_MAX: usize = 256 << 10;
/// Backtracking steps of one match. Ordinary look-around takes one or two per byte of the name.
const BACKTRACKS_MAX: usize = 10_000;
/// Instructions of a backtracking program, and its forced repetitions: neither counts as
/// backtracking.
const STEPS_MAX: usize = 10_000;

/// What an expression is applied to.
#[derive(Clone, Copy, Debug)]
pub enum PatternOf {
    /// Names of queues and exchanges.
    Names,
    /// Routing keys; the expression may contain `{username}` and `{vhost}`.
    Topics,
}

/// Placeholders and the literal text that replaces each.
pub(crate) type Variables<'a> = [(&'static str, &'a str)];

/// The variables of a topic permission.
pub(crate) const fn topic_variables<'a>(
    user: &'a str,
    vhost: &'a str,
) -> [(&'static str, &'a str); 2] {
    [("{username}", user), ("{vhost}", vhost)]
}

/// A compiled expression.
#[derive(Debug)]
pub struct Pattern(Matcher);

#[derive(Debug)]
enum Matcher {
    Everything,
    Nothing,
    Linear(regex::bytes::Regex),
    Backtracking {
        regex: Box<fancy_regex::Regex>,
        /// Clients choose the names, so reaching the limit is logged only once.
        warning: Once,
    },
}

impl Pattern {
    /// Compiles an expression over names.
    ///
    /// # Errors
    /// The syntax error, or that the expression is too large.
    pub(crate) fn new(text: &str) -> Result<Self, String> {
        Self::compile(text, &[])
    }

    /// Checks an expression before it is stored.
    ///
    /// # Errors
    /// As `Pattern::new`.
    pub fn check(text: &str, of: PatternOf) -> Result<(), String> {
        let compiled = match of {
            PatternOf::Names => Self::new(text),
            PatternOf::Topics => Self::compile(text, &topic_variables("username", "vhost")),
        };
        compiled.map(drop)
    }

    /// Compiles a stored expression. One that does not compile allows nothing.
    pub(crate) fn checked(text: &str, variables: &Variables<'_>) -> Self {
        Self::compile(text, variables).unwrap_or_else(|problem| {
            tracing::error!(
                problem,
                "a permission has an invalid pattern and allows nothing"
            );
            Self(Matcher::Nothing)
        })
    }

    /// False also when the match reaches the backtracking limit.
    pub(crate) fn matches(&self, name: &str) -> bool {
        match &self.0 {
            Matcher::Everything => true,
            Matcher::Nothing => false,
            Matcher::Linear(regex) => regex.is_match(name.as_bytes()),
            Matcher::Backtracking { regex, warning } => {
                regex.is_match(name.as_bytes()).unwrap_or_else(|error| {
                    warning.call_once(|| {
                        tracing::warn!(
                            %error,
                            pattern = regex.as_str(),
                            name,
                            "a pattern reached the backtracking limit, which denies access: \
                             simplify the pattern"
                        );
                    });
                    false
                })
            }
        }
    }

    fn compile(text: &str, variables: &Variables<'_>) -> Result<Self, String> {
        if text == ".*" {
            return Ok(Self(Matcher::Everything));
        }
        let mut expanded = if text.is_empty() { "^$" } else { text }.to_owned();
        for (placeholder, value) in variables {
            expanded = expanded.replace(placeholder, &regex::escape(value));
        }
        let linear = regex::bytes::RegexBuilder::new(&expanded)
            .unicode(false)
            .size_limit(COMPILED_BYTES_MAX)
            .dfa_size_limit(AUTOMATON_BYTES_MAX)
            .build();
        let matcher = match linear {
            Ok(regex) => Ok(Matcher::Linear(regex)),
            Err(regex::Error::CompiledTooBig(_)) => Err(too_large()),
            Err(_syntax) => backtracking(&pcre::translate(text, variables)),
        };
        matcher
            .map(Self)
            .map_err(|reason| format!("cannot use the regular expression {text:?}: {reason}"))
    }
}

fn backtracking(translated: &pcre::Translated) -> Result<Matcher, String> {
    let tree = Expr::parse_tree(&translated.text).map_err(|error| explain(&error))?;
    if forced_repetitions(&tree.expr) > STEPS_MAX {
        return Err(too_large());
    }
    let mode = if translated.needs_unicode {
        BytesMode::UnicodeBytes
    } else {
        BytesMode::Ascii
    };
    let regex = fancy_regex::RegexBuilder::new(&translated.text)
        .bytes_mode(mode)
        .backtrack_limit(BACKTRACKS_MAX)
        .max_prog_size(STEPS_MAX)
        .delegate_size_limit(COMPILED_BYTES_MAX)
        .delegate_dfa_size_limit(AUTOMATON_BYTES_MAX)
        .build()
        .map_err(|error| explain(&error))?;
    Ok(Matcher::Backtracking {
        regex: Box::new(regex),
        warning: Once::new(),
    })
}

/// How often the innermost part must match at least: 6 for `(a{2}){3,}`.
fn forced_repetitions(expr: &Expr) -> usize {
    let inner = expr.children_iter().map(forced_repetitions).max();
    let inner = inner.unwrap_or(1);
    if let Expr::Repeat { lo, .. } = expr {
        return inner.saturating_mul((*lo).max(1));
    }
    inner
}

fn too_large() -> String {
    "it exceeds the size limit; use smaller repetition counts".to_owned()
}

/// One line, without the library's positions, which refer to the translated text.
fn explain(error: &fancy_regex::Error) -> String {
    if let fancy_regex::Error::ParseError(_, error) = error {
        if matches!(error, ParseError::UnclosedOpenParen) {
            return "unclosed group".to_owned();
        }
        return error.to_string();
    }
    let fancy_regex::Error::CompileError(error) = error else {
        return error.to_string();
    };
    if matches!(**error, CompileError::VariableLookBehindRequiresFeature) {
        return "a look-behind must have a fixed length".to_owned();
    }
    let CompileError::InnerError(inner) = &**error else {
        return error.to_string();
    };
    // A syntax error spans several lines; the last one is the message.
    let syntax = inner.syntax_error().map(ToString::to_string);
    let line = syntax.as_deref().and_then(|text| text.lines().next_back());
    line.map_or_else(too_large, |line| {
        line.trim_start_matches("error: ").to_owned()
    })
}
