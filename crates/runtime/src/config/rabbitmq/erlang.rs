//! The syntax of Erlang's terms, as far as RabbitMQ's files and arguments need it.
//!
//! The parser finds only the nesting, and so accepts more than Erlang does.

use std::{iter::Peekable, str::Chars};

const DEPTH_MAX: usize = 64;
const SEPARATORS: &str = ",<>";
const DELIMITERS: &str = "[]{}\"',<>";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Term {
    /// An atom, a number or an operator.
    Word(String),
    /// A string or a binary.
    Text(String),
    Tuple(Vec<Self>),
    List(Vec<Self>),
}

/// One setting of an Erlang application. A flag without settings has only `application`.
#[derive(Clone, Debug)]
pub(super) struct Setting {
    pub(super) application: String,
    pub(super) key: String,
    pub(super) value: Vec<Term>,
}

/// Why a text cannot be read. It quotes nothing, because the text may have a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum SyntaxError {
    #[error("the bracket or quote in line {0} has no partner")]
    Unpaired(usize),
    #[error("it has another form than {0}")]
    Form(&'static str),
}

/// Whether a file has Erlang's terms, like `advanced.config`, instead of `key = value` lines.
pub(super) fn is_term_file(text: &str) -> bool {
    let mut lines = text.split(['\r', '\n']).map(str::trim);
    let first = lines.find(|it| !it.is_empty() && !it.starts_with('%'));
    first.map_or_else(|| text.contains('%'), |it| it.starts_with('['))
}

/// The items of a file that has one list.
pub(super) fn list(text: &str) -> Result<Vec<Term>, SyntaxError> {
    let mut terms = Parser::new(text, Some('%')).terms(None, 0)?;
    terms.retain(|it| !matches!(it, Term::Word(word) if word == "."));
    match (terms.pop(), terms.is_empty()) {
        (None, _) => Ok(Vec::new()),
        (Some(Term::List(items)), true) => Ok(items),
        (Some(_), _) => Err(SyntaxError::Form("one list in square brackets")),
    }
}

/// The settings of a file like `advanced.config`.
pub(super) fn file_settings(text: &str) -> Result<Vec<Setting>, SyntaxError> {
    const FORM: SyntaxError = SyntaxError::Form("[{APPLICATION, [{KEY, VALUE}]}].");
    let mut settings = Vec::new();
    for item in list(text)? {
        let Some((application, [Term::List(pairs)])) = item.named() else {
            return Err(FORM);
        };
        for pair in pairs {
            let (key, value) = pair.named().ok_or(FORM)?;
            settings.push(Setting::new(application, key, value));
        }
    }
    Ok(settings)
}

/// The settings in arguments like `+S 2 -rabbit KEY VALUE KEY VALUE`.
pub(super) fn argument_settings(text: &str) -> Result<Vec<Setting>, SyntaxError> {
    // Compose keeps the quotes in `- NAME="VALUE"`.
    let inner = text.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
    let text = inner.unwrap_or(text);
    // People protect the quotes of a string from a shell.
    let terms = Parser::new(&text.replace(['\\', '\''], ""), None).terms(None, 0)?;
    let mut settings = Vec::new();
    for group in terms.chunk_by(|_, next| next.flag().is_none()) {
        let flag = group.first().and_then(Term::flag);
        let flag = flag.ok_or(SyntaxError::Form("-APPLICATION KEY VALUE"))?;
        let pairs = group.get(1..).unwrap_or_default().chunks(2);
        let pairs = Vec::from_iter(pairs.map(|pair| match pair {
            [Term::Word(key), value] if is_name(key) && flag != "-setcookie" => {
                let application = flag.trim_start_matches('-');
                Some(Setting::new(application, key, std::slice::from_ref(value)))
            }
            _ => None,
        }));
        if pairs.is_empty() || pairs.iter().any(Option::is_none) {
            settings.push(Setting::new(flag, "", &[]));
        }
        settings.extend(pairs.into_iter().flatten());
    }
    Ok(settings)
}

pub(super) fn is_name(word: &str) -> bool {
    word.starts_with(|it: char| it.is_ascii_alphabetic())
        && word
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || it == '_')
}

impl Setting {
    fn new(application: &str, key: &str, value: &[Term]) -> Self {
        Self {
            application: application.to_owned(),
            key: key.to_owned(),
            value: value.to_vec(),
        }
    }
}

impl Term {
    /// The words and texts in `terms`, at any depth.
    pub(super) fn leaves(terms: &[Self]) -> Vec<&str> {
        let leaves = terms.iter().flat_map(|term| match term {
            Self::Word(text) | Self::Text(text) => vec![text.as_str()],
            Self::Tuple(items) | Self::List(items) => Self::leaves(items),
        });
        leaves.collect()
    }

    /// The first atom of a tuple, and its other items.
    fn named(&self) -> Option<(&str, &[Self])> {
        let Self::Tuple(items) = self else {
            return None;
        };
        match items.as_slice() {
            [Self::Word(name), rest @ ..] => Some((name, rest)),
            _ => None,
        }
    }

    fn flag(&self) -> Option<&str> {
        let Self::Word(word) = self else { return None };
        let name = word.strip_prefix(['-', '+'])?;
        name.starts_with(char::is_alphabetic).then_some(word)
    }
}

struct Parser<'a> {
    chars: Peekable<Chars<'a>>,
    line: usize,
    /// The character that starts a comment.
    comment: Option<char>,
}

impl<'a> Parser<'a> {
    fn new(text: &'a str, comment: Option<char>) -> Self {
        Self {
            chars: text.chars().peekable(),
            line: 1,
            comment,
        }
    }

    /// Reads up to the bracket `end`, or else to the end of the text.
    fn terms(&mut self, end: Option<char>, depth: usize) -> Result<Vec<Term>, SyntaxError> {
        let unpaired = SyntaxError::Unpaired(self.line);
        let mut terms = Vec::new();
        if depth > DEPTH_MAX {
            return Err(unpaired);
        }
        loop {
            let term = match self.next() {
                next if next == end => return Ok(terms),
                None => return Err(unpaired),
                Some(']' | '}') => return Err(SyntaxError::Unpaired(self.line)),
                Some('[') => Term::List(self.terms(Some(']'), depth + 1)?),
                Some('{') => Term::Tuple(self.terms(Some('}'), depth + 1)?),
                Some('"') => Term::Text(self.quoted('"')?),
                Some('\'') => Term::Word(self.quoted('\'')?),
                next if next == self.comment => {
                    while self.chars.next_if(|it| !"\r\n".contains(*it)).is_some() {}
                    continue;
                }
                Some(it) if it.is_whitespace() || SEPARATORS.contains(it) => continue,
                Some(first) => Term::Word(self.word(first)),
            };
            // As in `<<"é"/utf8>>`. All texts have that encoding here.
            if !matches!(&term, Term::Word(word) if word == "/utf8") {
                terms.push(term);
            }
        }
    }

    fn quoted(&mut self, quote: char) -> Result<String, SyntaxError> {
        let unpaired = SyntaxError::Unpaired(self.line);
        let mut text = String::new();
        loop {
            match self.next().ok_or(unpaired)? {
                it if it == quote => return Ok(text),
                '\\' => text.extend(self.next()),
                it => text.push(it),
            }
        }
    }

    fn word(&mut self, first: char) -> String {
        let comment = self.comment;
        let ends = |it: char| it.is_whitespace() || DELIMITERS.contains(it) || comment == Some(it);
        let rest = std::iter::from_fn(|| self.chars.next_if(|it| !ends(*it)));
        [first].into_iter().chain(rest).collect()
    }

    fn next(&mut self) -> Option<char> {
        let next = self.chars.next();
        self.line += usize::from(next == Some('\n'));
        next
    }
}
