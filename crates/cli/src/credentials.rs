//! Loads the API key that a command presents to the broker, and keeps it out of all output.

use std::{
    env, fmt,
    path::{Path, PathBuf},
};

use clap::Args;

use crate::failure::Failure;

pub(crate) const KEY_ENV: &str = "TANDA_API_KEY";
const FILE_ENV: &str = "TANDA_API_KEY_FILE";

/// How to pass a key, for error messages.
pub(crate) const HOW_TO_GIVE: &str = "--api-key-file FILE, or TANDA_API_KEY in the environment";

#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct KeyArgs {
    /// File whose only line is the API key [env: TANDA_API_KEY_FILE]
    #[arg(long, value_name = "FILE")]
    api_key_file: Option<PathBuf>,
    /// The API key. Other users of this machine can see it in the process list, so prefer
    /// --api-key-file or the environment [env: TANDA_API_KEY]
    #[arg(
        long,
        value_name = "KEY",
        conflicts_with = "api_key_file",
        hide_short_help = true
    )]
    api_key: Option<Secret>,
}

impl KeyArgs {
    /// Merges with the flags given before the subcommand; `self` takes precedence.
    pub(crate) fn or(self, before: Self) -> Self {
        if self.is_given() { self } else { before }
    }

    pub(crate) fn is_given(&self) -> bool {
        *self != Self::default()
    }

    /// Reads the key. Precedence: flags, then `TANDA_API_KEY`, then `TANDA_API_KEY_FILE`.
    pub(crate) fn load(&self) -> Result<Option<Secret>, Failure> {
        if let Some(key) = &self.api_key {
            return checked(&key.0, "--api-key").map(Some);
        }
        if let Some(path) = &self.api_key_file {
            return read_once(path).map(Some);
        }
        let set = |name| env::var_os(name).filter(|text| !text.is_empty());
        if let Some(key) = set(KEY_ENV) {
            let key = key.into_string();
            let key =
                key.map_err(|_other| Failure::Usage(format!("{KEY_ENV} is not valid UTF-8")))?;
            return checked(&key, KEY_ENV).map(Some);
        }
        set(FILE_ENV)
            .map(|path| read_once(Path::new(&path)))
            .transpose()
    }
}

/// A command may log in over HTTP and then over Fila, but a pipe can be read only once.
fn read_once(path: &Path) -> Result<Secret, Failure> {
    static PIPED: std::sync::OnceLock<(PathBuf, Secret)> = std::sync::OnceLock::new();
    if let Some((_, key)) = PIPED.get().filter(|it| it.0 == path) {
        return Ok(key.clone());
    }
    let key = read(path)?;
    if !path.is_file() {
        PIPED.get_or_init(|| (path.to_owned(), key.clone()));
    }
    Ok(key)
}

// Lets a script pass the same flags to every command, as it can with the variables.
#[derive(Args, Debug)]
pub(crate) struct UnusedKeyArgs {
    /// Ignored: this command does not connect to a broker
    #[arg(long = "api-key-file", value_name = "FILE")]
    _api_key_file: Option<PathBuf>,
    /// Ignored: this command does not connect to a broker
    #[arg(long = "api-key", value_name = "KEY")]
    _api_key: Option<Secret>,
}

fn read(path: &Path) -> Result<Secret, Failure> {
    let text = tanda_text::read_file(path)
        .map_err(|error| Failure::io(format!("read the API key in {}", path.display()), error))?;
    checked(&text, &path.display().to_string())
}

/// A key is also sent in an HTTP header, so it must be printable ASCII without whitespace.
fn checked(text: &str, from: &str) -> Result<Secret, Failure> {
    let key = text.trim();
    if key.is_empty() || !key.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(Failure::Usage(format!(
            "{from} holds no API key: expected a single line of letters, digits and punctuation"
        )));
    }
    Ok(Secret(key.to_owned()))
}

/// A string that is redacted in `Debug` output.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Secret(String);

impl Secret {
    pub(crate) fn reveal(&self) -> &str {
        &self.0
    }
}

impl From<String> for Secret {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(secret)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_one_line() {
        assert_eq!(checked("a-B_1= \r\n\r\n", "x").unwrap().reveal(), "a-B_1=");
        for text in ["", "a b", "a\nb", "grün"] {
            let error = checked(text, "the file").unwrap_err().to_string();
            assert!(error.starts_with("the file holds no API key"), "{error}");
        }
    }

    #[test]
    fn a_key_is_not_shown() {
        let args = KeyArgs {
            api_key_file: None,
            api_key: Some("topsecret".to_owned().into()),
        };
        assert!(!format!("{args:?}").contains("topsecret"));
    }

    #[test]
    fn flags_after_the_command_win() {
        let args = |name: &str| KeyArgs {
            api_key_file: Some(name.into()),
            api_key: None,
        };
        assert_eq!(args("b").or(args("a")), args("b"));
        assert_eq!(KeyArgs::default().or(args("a")), args("a"));
    }
}
