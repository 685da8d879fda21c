//! Script errors.

/// Maximum length of an error message, in bytes. A script could raise one as large as its memory.
pub const ERROR_BYTES_MAX: usize = 512;

/// Why a hook produced no result for a message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScriptError {
    /// The script raised an error, ran out of memory or returned an invalid value. Retrying will
    /// not help. The text has at most [`ERROR_BYTES_MAX`] bytes.
    #[error("{0}")]
    Failed(String),
    /// The script exceeded its time limit. Retrying may help.
    #[error("the script exceeded its time limit")]
    TimedOut,
}

/// A failed call, classified by whether the Lua state can be reused.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum CallError {
    /// A script error; the state is reusable.
    Failed(String),
    /// The memory limit was reached; the state may hold too much to continue.
    Memory,
    /// The time limit was reached; the state was interrupted at an arbitrary point.
    Time,
}

impl CallError {
    pub(crate) fn of(error: &mlua::Error) -> Self {
        let error = root(error);
        if let mlua::Error::MemoryError(_) = error {
            return Self::Memory;
        }
        if let mlua::Error::RuntimeError(text) | mlua::Error::SyntaxError { message: text, .. } =
            error
        {
            return Self::Failed(bounded(strip(text)));
        }
        Self::Failed(bounded(strip(&error.to_string())))
    }
}

/// Unwraps nested callback errors.
fn root(mut error: &mlua::Error) -> &mlua::Error {
    while let mlua::Error::CallbackError { cause, .. } = error {
        error = cause;
    }
    error
}

/// Removes the stack trace, which adds nothing to the first line, and table addresses, which are
/// meaningless to users.
fn strip(text: &str) -> &str {
    let text = text.split("\nstack traceback:").next().unwrap_or(text);
    if text.starts_with("table: 0x") {
        return "the script raised a table as its error; raise a string";
    }
    text
}

/// Truncates `text` to [`ERROR_BYTES_MAX`] bytes.
pub(crate) fn bounded(text: &str) -> String {
    const MORE: &str = "..";
    if text.len() <= ERROR_BYTES_MAX {
        return text.to_owned();
    }
    let mut end = ERROR_BYTES_MAX - MORE.len();
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    let mut short = text.get(..end).unwrap_or_default().to_owned();
    short.push_str(MORE);
    short
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_texts_are_cut_between_characters() {
        let long = "ä".repeat(ERROR_BYTES_MAX);
        let cut = bounded(&long);
        assert!(cut.len() <= ERROR_BYTES_MAX && cut.ends_with("ä.."));
        assert_eq!(bounded("short"), "short");
    }

    #[test]
    fn stacks_and_addresses_are_left_out() {
        assert_eq!(strip("a: b\nstack traceback:\nx"), "a: b");
        assert!(!strip("table: 0x55aa").contains("0x"));
    }
}
