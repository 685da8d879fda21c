//! Turns one entry into an option, a warning or an error.

use super::entries::{Entries, Entry};
use crate::config::{
    Config, OPTIONS,
    load::{ConfigError, Layers},
};

/// The warning for an entry that nothing translates.
pub(super) const NO_EQUIVALENT: &str = "has no effect, because Tanda has no equivalent; remove it";

pub(super) struct Translation<'a> {
    pub(super) entries: Entries,
    /// The options that Tanda's own sources set.
    pub(super) own: Vec<String>,
    pub(super) layers: &'a mut Layers,
    pub(super) errors: &'a mut Vec<ConfigError>,
    pub(super) warnings: &'a mut Vec<String>,
}

impl Translation<'_> {
    /// Sets an option unless it has a value, and warns if the text is invalid for it.
    pub(super) fn set(&mut self, entry: &Entry, option: &str, text: &str) {
        if let Err(problem) = self.insert(entry, option, text) {
            self.warn(entry, &format!("has no effect: {problem}; correct it"));
        }
    }

    /// Like [`Self::set`], for an entry without which the broker must not start.
    pub(super) fn require(&mut self, entry: &Entry, option: &str, text: &str) {
        if let Err(problem) = self.insert(entry, option, text) {
            self.refuse(entry, &problem);
        }
    }

    pub(super) fn warn(&mut self, entry: &Entry, text: &str) {
        let Entry { source, key, .. } = entry;
        self.warnings.push(match entry.is_variable() {
            true => format!("the environment variable {key} {text}"),
            false => format!("{source}: {key} {text}"),
        });
    }

    pub(super) fn refuse(&mut self, entry: &Entry, why: &str) {
        let name = if entry.is_variable() {
            "the variable"
        } else {
            &entry.key
        };
        self.errors.push(ConfigError {
            source: entry.source.clone(),
            problem: format!(
                "{name} affects access or definitions, and cannot be honoured: {why}; correct or \
                 remove it"
            ),
        });
    }

    /// The text of an option, from any layer.
    pub(super) fn value(&self, option: &str) -> Option<&str> {
        self.layers.values.get(option).map(|it| it.0.trim())
    }

    pub(super) fn flag(&self, option: &str) -> Option<bool> {
        self.value(option).and_then(tanda_text::parse_bool)
    }

    pub(super) fn is_own(&self, option: &str) -> bool {
        self.own.iter().any(|it| it == option)
    }

    fn insert(&mut self, entry: &Entry, option: &str, text: &str) -> Result<(), String> {
        if self.layers.values.contains_key(option) {
            return Ok(());
        }
        // The usual error would quote the value.
        let mut alone = Layers::default();
        let value = (text.to_owned(), entry.source.clone());
        alone.values.insert(option.to_owned(), value);
        if text.starts_with("encrypted:") || Config::resolve(&alone, &mut Vec::new()).is_none() {
            let spec = OPTIONS.iter().find(|it| it.key == option);
            let range = spec.and_then(|it| it.range);
            let range = range.map(|(low, high)| format!(", which allows {low} to {high}"));
            let range = range.unwrap_or_default();
            return Err(format!("its value is invalid for {option}{range}"));
        }
        self.layers.values.append(&mut alone.values);
        Ok(())
    }
}
