//! The pattern of a policy, with bounded memory and matching time.

use fancy_regex::{BytesMode, Expr, Regex, RegexBuilder};

const PATTERN_BYTES_MAX: usize = 4096;
/// Memory of one compiled automaton, and of its cache.
const AUTOMATON_BYTES_MAX: usize = 128 << 10;
/// Backtracking steps of one match, and the size of a backtracking program. Ordinary look-around
/// takes one or two steps per byte of the name.
const STEPS_MAX: usize = 10_000;
/// Constructs that need backtracking. Each splits the pattern into more automata.
const IRREGULAR_MAX: usize = 16;

/// A compiled regular expression. As in RabbitMQ, it matches bytes, anywhere in the name.
#[derive(Debug)]
pub struct Pattern {
    regex: Regex,
    /// The pattern cannot run in linear time.
    pub backtracks: bool,
}

impl Pattern {
    /// Compiles a pattern.
    ///
    /// # Errors
    /// If it is too long or not a valid regular expression.
    pub fn new(text: &str) -> Result<Self, String> {
        let len = text.len();
        if len > PATTERN_BYTES_MAX {
            return Err(format!(
                "a pattern may have at most {PATTERN_BYTES_MAX} bytes, but this one has {len}"
            ));
        }
        let invalid = |error| format!("cannot use the pattern {text:?}: {error}");
        let tree = Expr::parse_tree(text).map_err(invalid)?;
        // The library does not count these as backtracking.
        if forced_repetitions(&tree.expr) > STEPS_MAX {
            return Err(format!(
                "the pattern {text:?} is too large; use smaller repetition counts"
            ));
        }
        let irregular = irregular_parts(&tree.expr);
        if irregular > IRREGULAR_MAX {
            return Err(format!(
                "the pattern {text:?} is too complex; use at most {IRREGULAR_MAX} look-arounds, \
                 word boundaries and back-references, and no subroutine calls"
            ));
        }
        let regex = RegexBuilder::new(text)
            .bytes_mode(BytesMode::Ascii)
            .backtrack_limit(STEPS_MAX)
            .max_prog_size(STEPS_MAX)
            .delegate_size_limit(AUTOMATON_BYTES_MAX)
            .delegate_dfa_size_limit(AUTOMATON_BYTES_MAX)
            .build()
            .map_err(invalid)?;
        let backtracks = irregular > 0;
        Ok(Self { regex, backtracks })
    }

    /// False also if the match reaches the step limit.
    pub fn matches(&self, name: &str) -> bool {
        self.regex.is_match(name.as_bytes()).unwrap_or(false)
    }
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

fn irregular_parts(expr: &Expr) -> usize {
    use fancy_regex::Assertion::{EndText, StartText};
    if matches!(expr, Expr::SubroutineCall(_)) {
        // The compiler copies the called group, so nested calls multiply the automata.
        return IRREGULAR_MAX + 1;
    }
    let is_plain = matches!(
        expr,
        Expr::Empty
            | Expr::Any { .. }
            | Expr::Assertion(StartText | EndText)
            | Expr::Literal { .. }
            | Expr::Concat(_)
            | Expr::Alt(_)
            | Expr::Group(_)
            | Expr::Repeat { .. }
            | Expr::Delegate { .. }
    );
    usize::from(!is_plain) + expr.children_iter().map(irregular_parts).sum::<usize>()
}
