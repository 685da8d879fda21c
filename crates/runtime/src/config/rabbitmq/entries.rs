//! The syntax of `rabbitmq.conf`. No error quotes a value, because it may be a password.

use std::{collections::BTreeMap, fmt};

use crate::config::{ConfigError, Source};

/// One `key = value` line, or a variable or term that stands for one.
#[derive(Clone)]
pub(super) struct Entry {
    pub(super) key: String,
    pub(super) value: String,
    pub(super) source: Source,
}

/// The entries that have not been translated yet. A later line replaces one with the same key.
#[derive(Default)]
pub(super) struct Entries(BTreeMap<String, Entry>);

impl Entries {
    /// Adds the lines of a file. `env` has the variables for `$(NAME)`.
    pub(super) fn read(
        &mut self,
        (path, text): &(String, String),
        env: &[(String, String)],
        errors: &mut Vec<ConfigError>,
    ) {
        let lines = text.lines().flat_map(|it| it.split('\r'));
        for (number, line) in (1..).zip(lines.map(str::trim)) {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let source = Source::File(path.clone());
            match parse(line, env) {
                Ok((key, value)) => self.insert(Entry { key, value, source }),
                Err(problem) => {
                    let problem = format!("line {number}: {problem}");
                    errors.push(ConfigError { source, problem });
                }
            }
        }
    }

    pub(super) fn insert(&mut self, entry: Entry) {
        self.0.insert(entry.key.clone(), entry);
    }

    /// The first entry that [`Self::take_all`] would take.
    pub(super) fn first(&self, prefix: &str) -> Option<&Entry> {
        self.0.values().find(|it| is_below(&it.key, prefix))
    }

    pub(super) fn take(&mut self, key: &str) -> Option<Entry> {
        self.0.remove(key)
    }

    /// Takes the entry with this key, and those whose keys continue it after a dot.
    pub(super) fn take_all(&mut self, prefix: &str) -> Vec<Entry> {
        let taken = self.0.extract_if(.., |key, _| is_below(key, prefix));
        taken.map(|it| it.1).collect()
    }

    pub(super) fn take_rest(&mut self) -> impl Iterator<Item = Entry> + use<> {
        std::mem::take(&mut self.0).into_values()
    }
}

/// Omits the value, which may be a password.
impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.source, f)
    }
}

impl Entry {
    pub(super) fn new(key: &str, value: String, source: &Source) -> Self {
        Self {
            key: key.to_owned(),
            value,
            source: source.clone(),
        }
    }

    /// Whether the entry is a whole variable of the process, which its source names.
    pub(super) fn is_variable(&self) -> bool {
        matches!(&self.source, Source::Env(name) if *name == self.key)
    }

    pub(super) fn is_true(&self) -> bool {
        tanda_text::parse_bool(&self.value) == Some(true)
    }

    pub(super) fn is_false(&self) -> bool {
        tanda_text::parse_bool(&self.value) == Some(false)
    }

    /// Whether the entry turns a feature or a verification off.
    pub(super) fn is_off(&self) -> bool {
        self.is_false() || self.value == "verify_none"
    }
}

fn is_below(key: &str, prefix: &str) -> bool {
    let rest = key.strip_prefix(prefix);
    rest.is_some_and(|it| it.is_empty() || it.starts_with('.'))
}

fn parse(line: &str, env: &[(String, String)]) -> Result<(String, String), &'static str> {
    if line.split_whitespace().next() == Some("include") {
        return Err(
            "Tanda does not follow `include`; put those lines into this file, or into a \
                    file conf.d/NAME.conf",
        );
    }
    let is_key = |key: &str| {
        let is_allowed = |it: char| it.is_alphanumeric() || "_-.@\\/:".contains(it);
        !key.is_empty() && key.chars().all(is_allowed)
    };
    let pair = line.split_once('=').map(|it| (it.0.trim(), it.1.trim()));
    let (key, value) = pair
        .filter(|it| is_key(it.0))
        .ok_or("expected `key = value` or a comment that starts with #")?;
    if value.starts_with("'''") {
        return Err("Tanda does not read a value in triple quotes; write it on one line");
    }
    let quoted = value.strip_prefix('\'').and_then(|it| it.split_once('\''));
    let value = match quoted {
        Some((inner, _)) => inner,
        None => value.split('#').next().unwrap_or_default().trim_end(),
    };
    Ok((key.replace("\\.", "."), expand(value, env)?))
}

fn expand(mut text: &str, env: &[(String, String)]) -> Result<String, &'static str> {
    let mut expanded = String::new();
    while let Some((before, rest)) = text.split_once("$(")
        && let Some((name, after)) = rest.split_once(')')
    {
        if name.starts_with('<') {
            return Err(
                "Tanda does not read a value from a file, as in $(<FILE); write the value, \
                        or pass it as $(VARIABLE)",
            );
        }
        let variable = env.iter().find(|it| it.0 == name);
        let (_, value) = variable.ok_or("the variable in $(...) is not set; set it")?;
        expanded.extend([before, value.trim_end_matches(['\r', '\n'])]);
        text = after;
    }
    Ok(expanded + text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comment_ends_at_any_line_ending() {
        for end in ["\n", "\r\n", "\r"] {
            let text = ["# comment", "a = 1", "b = 2", ""].join(end);
            let (mut entries, mut errors) = (Entries::default(), Vec::new());
            entries.read(&("rabbitmq.conf".to_owned(), text), &[], &mut errors);
            assert!(errors.is_empty());
            assert!(entries.0.keys().eq(["a", "b"]), "{end:?}");
        }
    }
}
