//! The syntax of `rabbitmq-env.conf`, which is a shell script. Tanda runs no command, and so knows
//! only the values that need none.

use std::{
    collections::BTreeMap,
    iter::{Peekable, from_fn},
    str::Chars,
};

/// After one of these words, an assignment may be skipped or repeated.
const BRANCHES: [&str; 6] = ["if", "case", "for", "while", "until", "{"];

#[derive(Default)]
pub(super) struct EnvFile {
    /// The last value of each variable.
    pub(super) variables: BTreeMap<String, Word>,
    /// The numbers of the lines with other commands than assignments.
    pub(super) commands: Vec<usize>,
    has_branched: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Word {
    pub(super) text: String,
    /// Only a shell can tell the real text.
    pub(super) needs_shell: bool,
}

impl EnvFile {
    pub(super) fn parse(text: &str) -> Self {
        let text = text.replace("\r\n", "\n").replace('\r', "\n");
        let mut file = Self::default();
        let mut scanner = Scanner {
            chars: text.chars().peekable(),
            line: 1,
        };
        while scanner.chars.peek().is_some() {
            let line = scanner.line;
            let words = Vec::from_iter(from_fn(|| scanner.word(&file.variables)));
            file.add_command(&words, line);
        }
        file.commands.dedup();
        file
    }

    fn add_command(&mut self, words: &[Word], line: usize) {
        let is_export = words.first().is_some_and(|it| it.text == "export");
        let is_plain = is_export || words.iter().all(|it| assignment(&it.text).is_some());
        self.has_branched |= words.iter().any(|it| BRANCHES.contains(&it.text.as_str()));
        if !is_plain {
            self.commands.push(line);
        }
        // `NAME = VALUE` is no assignment, but is meant as one.
        if let [name, next, ..] = words
            && next.text.starts_with('=')
        {
            let value = Word {
                text: String::new(),
                needs_shell: true,
            };
            self.variables.insert(name.text.clone(), value);
        }
        for word in words {
            // `${NAME:=VALUE}` assigns a default.
            let text = word
                .text
                .strip_prefix("${")
                .map(|it| it.replacen(":=", "=", 1));
            if let Some((name, text)) = assignment(text.as_ref().unwrap_or(&word.text)) {
                let value = Word {
                    text: text.to_owned(),
                    needs_shell: word.needs_shell || self.has_branched || !is_plain,
                };
                self.variables.insert(name.to_owned(), value);
            }
        }
    }
}

fn assignment(word: &str) -> Option<(&str, &str)> {
    let (name, value) = word.split_once('=')?;
    (!name.is_empty() && name.chars().all(is_in_name)).then_some((name, value))
}

const fn is_in_name(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_'
}

struct Scanner<'a> {
    chars: Peekable<Chars<'a>>,
    line: usize,
}

impl Scanner<'_> {
    /// The next word of a command. `None` consumes the command's end.
    fn word(&mut self, variables: &BTreeMap<String, Word>) -> Option<Word> {
        let is_end = |it: &char| matches!(it, '\n' | ';');
        while self
            .chars
            .next_if(|it| it.is_whitespace() && !is_end(it))
            .is_some()
        {}
        if self.chars.peek() == Some(&'#') {
            while self.chars.next_if(|it| *it != '\n').is_some() {}
        }
        if self.chars.peek().is_none_or(is_end) {
            self.next();
            return None;
        }
        let mut word = Word::default();
        let mut quote = None;
        while (self.chars.peek())
            .is_some_and(|it| quote.is_some() || !it.is_whitespace() && *it != ';')
        {
            match (quote, self.next()?) {
                (Some(open), it) if it == open => quote = None,
                (Some('\''), it) => word.text.push(it),
                (None, it @ ('\'' | '"')) => quote = Some(it),
                (_, '\\') => word.text.extend(self.next().filter(|it| *it != '\n')),
                (_, '$') => self.expand(&mut word, variables),
                (_, it) => {
                    word.needs_shell |= it == '`' || quote.is_none() && "&|<>()~".contains(it);
                    word.text.push(it);
                }
            }
        }
        word.needs_shell |= quote.is_some();
        Some(word)
    }

    /// Appends the value of a variable that the file has set, after its `$`.
    fn expand(&mut self, word: &mut Word, variables: &BTreeMap<String, Word>) {
        /// Bounds the growth of `A=$A$A`.
        const BYTES_MAX: usize = 1 << 16;
        let brace = self.chars.next_if_eq(&'{');
        let name = String::from_iter(from_fn(|| self.chars.next_if(|it| is_in_name(*it))));
        let is_whole = brace.is_none() || self.chars.next_if_eq(&'}').is_some();
        match variables
            .get(&name)
            .filter(|_| is_whole && word.text.len() < BYTES_MAX)
        {
            Some(value) => {
                word.text.push_str(&value.text);
                word.needs_shell |= value.needs_shell;
            }
            // The callers search the rest of the word, as in `"$OTHER_ARGS -rabbit KEY VALUE"`.
            None if is_whole => word.needs_shell = true,
            None => {
                word.text.extend(["${", &name]);
                word.needs_shell = true;
            }
        }
    }

    fn next(&mut self) -> Option<char> {
        let next = self.chars.next();
        self.line += usize::from(next == Some('\n'));
        next
    }
}
