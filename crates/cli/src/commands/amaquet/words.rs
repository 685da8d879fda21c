//! Splits lines into words with shell-style quoting.

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Word {
    /// The text without quotes.
    pub(super) text: String,
    /// Byte offset in the line.
    pub(super) start: usize,
}

/// An unclosed quote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("unclosed quote: add a closing {0}, or write \\{0} for a literal one")]
pub(super) struct Unclosed(pub(super) char);

/// Splits a line at whitespace outside quotes. A backslash escapes the next character, except
/// inside single quotes. A brace or bracket at the start of a word, or after its `=`, starts a JSON
/// value that extends to the matching closing one.
pub(super) fn split(line: &str) -> Result<Vec<Word>, Unclosed> {
    let mut words = Vec::new();
    let mut scan = Scan::new(line);
    while let Some(word) = scan.word()? {
        words.push(word);
    }
    Ok(words)
}

/// Whether the line ends inside a quote or JSON value, and so continues on the next line.
pub(super) fn is_open(line: &str) -> bool {
    let mut scan = Scan::new(line);
    loop {
        match scan.word() {
            Ok(Some(_)) => {}
            Ok(None) => return scan.is_json_open,
            Err(_) => return true,
        }
    }
}

struct Scan<'a> {
    rest: std::iter::Peekable<std::str::CharIndices<'a>>,
    is_json_open: bool,
}

impl<'a> Scan<'a> {
    fn new(line: &'a str) -> Self {
        Self {
            rest: line.char_indices().peekable(),
            is_json_open: false,
        }
    }

    fn peek(&mut self) -> Option<char> {
        self.rest.peek().map(|(_, c)| *c)
    }

    fn next(&mut self) -> Option<char> {
        self.rest.next().map(|(_, c)| c)
    }

    fn word(&mut self) -> Result<Option<Word>, Unclosed> {
        while self.peek().is_some_and(char::is_whitespace) {
            self.next();
        }
        let Some((start, _)) = self.rest.peek().copied() else {
            return Ok(None);
        };
        let mut text = String::new();
        while let Some(c) = self.peek() {
            match c {
                c if c.is_whitespace() => break,
                '{' | '[' if text.is_empty() || text.ends_with('=') => self.json(&mut text),
                '"' | '\'' => self.quoted(&mut text)?,
                '\\' => {
                    self.next();
                    text.extend(self.next());
                }
                c => {
                    self.next();
                    text.push(c);
                }
            }
        }
        Ok(Some(Word { text, start }))
    }

    fn quoted(&mut self, text: &mut String) -> Result<(), Unclosed> {
        let Some(quote) = self.next() else {
            return Ok(());
        };
        loop {
            match self.next() {
                None => return Err(Unclosed(quote)),
                Some(c) if c == quote => return Ok(()),
                Some('\\') if quote == '"' => text.extend(self.next()),
                Some(c) => text.push(c),
            }
        }
    }

    /// Copies a JSON value verbatim. An unclosed value takes the rest of the line; the JSON parser
    /// reports the error later.
    fn json(&mut self, text: &mut String) {
        let (mut depth, mut in_string) = (0_u32, false);
        while let Some(c) = self.next() {
            text.push(c);
            match c {
                '\\' if in_string => text.extend(self.next()),
                '"' => in_string = !in_string,
                '{' | '[' if !in_string => depth += 1,
                '}' | ']' if !in_string => depth = depth.saturating_sub(1),
                _ => {}
            }
            if depth == 0 {
                return;
            }
        }
        self.is_json_open = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(line: &str) -> Vec<String> {
        let words = split(line).unwrap();
        words.into_iter().map(|word| word.text).collect()
    }

    #[test]
    fn words_are_split_as_in_a_shell() {
        assert_eq!(texts("  value.get  key=a "), ["value.get", "key=a"]);
        assert_eq!(
            texts(r#"a "b c" 'd "e' f\ g"#),
            ["a", "b c", "d \"e", "f g"]
        );
        assert_eq!(texts(r#"value="a \" b"x"#), ["value=a \" bx"]);
        assert_eq!(texts(r#"k="" ''"#), ["k=", ""]);
        assert_eq!(texts(""), Vec::<String>::new());
        assert_eq!(split("a 'b").unwrap_err(), Unclosed('\''));
        let words = split("grün  x").unwrap();
        assert_eq!(words.last().unwrap().start, 7);
    }

    #[test]
    fn json_is_one_word_as_it_is() {
        assert_eq!(
            texts(r#"set value={"a b": "} \" ]", "c": [1, 2]} x"#),
            ["set", r#"value={"a b": "} \" ]", "c": [1, 2]}"#, "x"]
        );
        assert_eq!(
            texts(r#"{"command": "a"} [1, "[ "]"#),
            [r#"{"command": "a"}"#, r#"[1, "[ "]"#]
        );
        // Brackets inside a word are not special.
        assert_eq!(texts("scan:[a b{ c"), ["scan:[a", "b{", "c"]);
        assert_eq!(texts(r#"value={"a": 1"#), [r#"value={"a": 1"#]);
        for open in ["a {", "a 'b", r#"v={"x": "}"#, "[1,\n"] {
            assert!(is_open(open), "{open}");
        }
        for closed in ["", "a", "a {} b", "x[", "[1,\n2]"] {
            assert!(!is_open(closed), "{closed}");
        }
    }
}
