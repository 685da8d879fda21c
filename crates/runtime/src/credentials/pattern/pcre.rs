//! Rewrites the PCRE syntax that `fancy-regex` lacks or reads differently.

use super::Variables;

/// An expression in the syntax of `fancy-regex`.
#[derive(Debug, Default)]
pub(super) struct Translated {
    pub(super) text: String,
    /// The expression has a non-ASCII class or a Unicode property, so it must match characters
    /// instead of bytes.
    pub(super) needs_unicode: bool,
}

/// Translates an expression and substitutes its variables. Syntax errors are left to the library.
pub(super) fn translate(pattern: &str, variables: &Variables<'_>) -> Translated {
    let mut translator = Translator {
        rest: pattern,
        out: Translated::default(),
        in_class: false,
        in_quote: false,
    };
    while translator.step(variables).is_some() {}
    translator.out
}

struct Translator<'a> {
    rest: &'a str,
    out: Translated,
    /// Between `[` and `]`.
    in_class: bool,
    /// Between `\Q` and `\E`.
    in_quote: bool,
}

impl Translator<'_> {
    /// Translates one token; `None` at the end.
    fn step(&mut self, variables: &Variables<'_>) -> Option<()> {
        if let Some((_, value)) = variables.iter().find(|(name, _)| self.eat(name)) {
            value.chars().for_each(|c| self.literal(c));
            return Some(());
        }
        if self.eat(r"\E") {
            self.in_quote = false;
            return Some(());
        }
        match self.next_char()? {
            c if self.in_quote => self.literal(c),
            '\\' => self.escape(),
            c if self.in_class => self.class_member(c),
            '[' => self.open_class(),
            c => self.out.text.push(c),
        }
        Some(())
    }

    fn escape(&mut self) {
        let Some(c) = self.next_char() else {
            return self.out.text.push('\\');
        };
        // The classes are spelled out so that they stay ASCII when the match is on characters.
        let replacement = match c {
            'Q' => {
                self.in_quote = true;
                ""
            }
            'Z' if !self.in_class => r"(?=\n?\z)",
            'd' => "[0-9]",
            'D' => "[^0-9]",
            'w' => "[0-9A-Za-z_]",
            'W' => "[^0-9A-Za-z_]",
            's' => r"[\t-\r\x20]",
            'S' => r"[^\t-\r\x20]",
            'h' => r"[\t\x20]",
            'H' => r"[^\t\x20]",
            'v' => r"[\n-\r]",
            'V' => r"[^\n-\r]",
            c if c.is_ascii_alphanumeric() => {
                self.out.needs_unicode |= matches!(c, 'p' | 'P');
                return self.out.text.extend(['\\', c]);
            }
            c => return self.literal(c),
        };
        self.out.text.push_str(replacement);
    }

    fn open_class(&mut self) {
        self.in_class = true;
        self.out.text.push('[');
        if self.eat("^") {
            self.out.text.push('^');
        }
        if self.eat("]") {
            self.literal(']');
        }
    }

    /// PCRE has neither nested classes nor the set operators `&&`, `~~` and `--`.
    fn class_member(&mut self, c: char) {
        if c == '['
            && self.rest.starts_with(':')
            && let Some((name, rest)) = self.rest.split_once(']')
            && name.ends_with(':')
        {
            self.out.text.extend(["[", name, "]"]);
            self.rest = rest;
        } else if c == ']' {
            self.in_class = false;
            self.out.text.push(c);
        } else if c == '-' && !self.out.text.ends_with('-') {
            self.out.text.push(c);
        } else {
            self.literal(c);
        }
    }

    fn literal(&mut self, c: char) {
        self.out.needs_unicode |= self.in_class && !c.is_ascii();
        if c.is_ascii() && !c.is_ascii_alphanumeric() {
            self.out.text.push_str(&format!(r"\x{:02X}", u32::from(c)));
        } else {
            self.out.text.push(c);
        }
    }

    fn eat(&mut self, prefix: &str) -> bool {
        let rest = self.rest.strip_prefix(prefix);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn next_char(&mut self) -> Option<char> {
        let mut chars = self.rest.chars();
        let c = chars.next()?;
        self.rest = chars.as_str();
        Some(c)
    }
}
