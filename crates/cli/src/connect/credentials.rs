//! Loads the API key or token that a command presents, and keeps it out of all output.

use std::{
    env, fmt,
    path::{Path, PathBuf},
};

use clap::Args;

use crate::{
    connect::{login::Credentials, token_file::TokenFile, variable},
    failure::Failure,
};

pub(crate) const KEY_ENV: &str = "TANDA_API_KEY";
const FILE_ENV: &str = "TANDA_API_KEY_FILE";
const TOKEN_FILE_ENV: &str = "TANDA_TOKEN_FILE";

const API_KEY: &str = "API key";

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
    /// File whose only line is an access token (JWT); it is reread to renew the login [env:
    /// TANDA_TOKEN_FILE]
    #[arg(
        long,
        value_name = "FILE",
        conflicts_with_all = ["api_key", "api_key_file"],
        hide_short_help = true
    )]
    token_file: Option<PathBuf>,
}

impl KeyArgs {
    /// Merges with the flags given before the subcommand; `self` takes precedence.
    pub(crate) fn or(self, before: Self) -> Self {
        if self.is_given() { self } else { before }
    }

    pub(crate) fn is_given(&self) -> bool {
        *self != Self::default()
    }

    /// Whether the flags, or without them the environment, name a token.
    pub(crate) fn has_token(&self) -> bool {
        self.token_path().is_some()
    }

    /// Reads the key or the token.
    pub(crate) fn load(&self) -> Result<Option<Credentials>, Failure> {
        let Some(path) = self.token_path() else {
            return Ok(self.load_key()?.map(Credentials::Key));
        };
        if !self.is_given()
            && let Some(other) = [KEY_ENV, FILE_ENV].iter().find(|it| variable(it).is_some())
        {
            return Err(Failure::Usage(format!(
                "both {TOKEN_FILE_ENV} and {other} are set; unset one, or choose with a flag"
            )));
        }
        Ok(Some(Credentials::Token(TokenFile::open(&path)?)))
    }

    fn token_path(&self) -> Option<PathBuf> {
        match self.is_given() {
            true => self.token_file.clone(),
            false => variable(TOKEN_FILE_ENV).map(PathBuf::from),
        }
    }

    /// Precedence: flags, then `TANDA_API_KEY`, then `TANDA_API_KEY_FILE`.
    fn load_key(&self) -> Result<Option<Secret>, Failure> {
        if let Some(key) = &self.api_key {
            return checked(&key.0, "--api-key", API_KEY).map(Some);
        }
        if let Some(path) = &self.api_key_file {
            return read_once(path, API_KEY).map(Some);
        }
        let set = |name| env::var_os(name).filter(|text| !text.is_empty());
        if let Some(key) = set(KEY_ENV) {
            let key = key.into_string();
            let key =
                key.map_err(|_other| Failure::Usage(format!("{KEY_ENV} is not valid UTF-8")))?;
            return checked(&key, KEY_ENV, API_KEY).map(Some);
        }
        set(FILE_ENV)
            .map(|path| read_once(Path::new(&path), API_KEY))
            .transpose()
    }
}

/// A command may log in over HTTP and then over Fila, but a pipe can be read only once.
pub(crate) fn read_once(path: &Path, what: &str) -> Result<Secret, Failure> {
    static PIPED: std::sync::OnceLock<(PathBuf, Secret)> = std::sync::OnceLock::new();
    if let Some((_, key)) = PIPED.get().filter(|(piped, _)| *piped == path) {
        return Ok(key.clone());
    }
    // A token's file can be missing for a moment, which must not mark it as a pipe.
    let is_pipe = path.metadata().is_ok_and(|it| !it.is_file());
    let key = read(path, what)?;
    if is_pipe {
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
    /// Ignored: this command does not connect to a broker
    #[arg(long = "token-file", value_name = "FILE")]
    _token_file: Option<PathBuf>,
}

fn read(path: &Path, what: &str) -> Result<Secret, Failure> {
    let text = tanda_text::read_file(path)
        .map_err(|error| Failure::io(format!("read the {what} in {}", path.display()), error))?;
    checked(&text, &path.display().to_string(), what)
}

/// A key is also sent in an HTTP header, so it must be printable ASCII without whitespace.
fn checked(text: &str, from: &str, what: &str) -> Result<Secret, Failure> {
    let key = text.trim();
    if key.is_empty() || !key.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(Failure::Usage(format!(
            "{from} holds no {what}: expected a single line of letters, digits and punctuation"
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
        assert_eq!(
            checked("a-B_1= \r\n\r\n", "x", API_KEY).unwrap().reveal(),
            "a-B_1="
        );
        for text in ["", "a b", "a\nb", "grün"] {
            let error = checked(text, "the file", API_KEY).unwrap_err().to_string();
            assert!(error.starts_with("the file holds no API key"), "{error}");
        }
    }

    #[test]
    fn a_key_is_not_shown() {
        let args = KeyArgs {
            api_key_file: None,
            token_file: None,
            api_key: Some("topsecret".to_owned().into()),
        };
        assert!(!format!("{args:?}").contains("topsecret"));
    }

    #[test]
    fn flags_after_the_command_win() {
        let args = |name: &str| KeyArgs {
            api_key_file: Some(name.into()),
            api_key: None,
            token_file: None,
        };
        assert_eq!(args("b").or(args("a")), args("b"));
        assert_eq!(KeyArgs::default().or(args("a")), args("a"));
    }
}
