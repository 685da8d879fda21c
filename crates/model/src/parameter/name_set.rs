//! Decides whether two patterns can match the same name.

use fancy_regex::{Assertion, Expr};

use super::pattern::Pattern;

/// A part of a pattern with more alternatives counts as any text.
const ALTERNATIVES_MAX: usize = 32;

/// A superset of the names that a policy's pattern matches.
#[derive(Debug)]
pub struct NameSet {
    pattern: Option<Pattern>,
    alternatives: Vec<Affixes>,
}

impl NameSet {
    /// An invalid pattern stands for all names.
    #[must_use]
    pub fn of_pattern(text: &str) -> Self {
        let pattern = Pattern::new(text).ok();
        let tree = pattern.as_ref().and_then(|_| Expr::parse_tree(text).ok());
        let sequences = tree.map_or_else(any_text, |it| expand(&it.expr));
        let alternatives = sequences.iter().map(|it| Affixes::of(it)).collect();
        Self {
            pattern,
            alternatives,
        }
    }

    /// Whether the set has this name.
    #[must_use]
    pub fn contains(&self, name: &str) -> bool {
        self.pattern.as_ref().is_none_or(|it| it.matches(name))
    }

    /// False only if no name is in both sets.
    #[must_use]
    pub fn may_overlap(&self, other: &Self) -> bool {
        self.alternatives.iter().any(|a| {
            if a.is_exact {
                return other.contains(&a.prefix);
            }
            other.alternatives.iter().any(|b| match b.is_exact {
                true => self.contains(&b.prefix),
                false => a.agrees_with(b),
            })
        })
    }
}

/// How all names of one alternative start and end.
#[derive(Debug)]
struct Affixes {
    prefix: String,
    reversed_suffix: String,
    /// The prefix is the whole name.
    is_exact: bool,
}

impl Affixes {
    fn of(tokens: &[Token]) -> Self {
        let after_start = tokens.strip_prefix(&[Token::Start]).unwrap_or_default();
        let before_end = tokens.strip_suffix(&[Token::End]).unwrap_or_default();
        let between = after_start.strip_suffix(&[Token::End]);
        Self {
            prefix: after_start.iter().map_while(Token::literal).collect(),
            reversed_suffix: before_end.iter().rev().map_while(Token::literal).collect(),
            is_exact: between.is_some_and(|all| all.iter().all(|it| it.literal().is_some())),
        }
    }

    fn agrees_with(&self, other: &Self) -> bool {
        let agree = |a: &str, b: &str| a.starts_with(b) || b.starts_with(a);
        agree(&self.prefix, &other.prefix) && agree(&self.reversed_suffix, &other.reversed_suffix)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Token {
    Start,
    End,
    Literal(char),
    AnyText,
}

impl Token {
    const fn literal(&self) -> Option<char> {
        if let Self::Literal(it) = self {
            Some(*it)
        } else {
            None
        }
    }
}

fn any_text() -> Vec<Vec<Token>> {
    vec![vec![Token::AnyText]]
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "any text is a superset of every construct"
)]
fn expand(expr: &Expr) -> Vec<Vec<Token>> {
    match expr {
        Expr::Assertion(Assertion::StartText) => vec![vec![Token::Start]],
        Expr::Assertion(Assertion::EndText) => vec![vec![Token::End]],
        Expr::Literal { val, casei: false } => vec![val.chars().map(Token::Literal).collect()],
        Expr::Group(_) | Expr::Alt(_) => {
            let all: Vec<_> = expr.children_iter().flat_map(expand).collect();
            if all.len() > ALTERNATIVES_MAX {
                any_text()
            } else {
                all
            }
        }
        Expr::Concat(parts) => parts.iter().map(expand).fold(vec![Vec::new()], concatenate),
        _ => any_text(),
    }
}

fn concatenate(heads: Vec<Vec<Token>>, mut tails: Vec<Vec<Token>>) -> Vec<Vec<Token>> {
    if heads.len() * tails.len() > ALTERNATIVES_MAX {
        tails = any_text();
    }
    let join = |head: Vec<Token>| {
        tails
            .iter()
            .map(move |tail| [head.as_slice(), tail].concat())
    };
    heads.into_iter().flat_map(join).collect()
}
