//! Reads a password from a file, from standard input, or at a prompt that does not echo it.

use std::{
    io::{self, Write},
    path::Path,
};

use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};

use crate::{failure::Failure, note::note};

/// The first line of a file.
pub(crate) fn from_file(path: &Path) -> Result<String, Failure> {
    let text = tanda_text::read_file(path)
        .map_err(|error| Failure::io(format!("read the password in {}", path.display()), error))?;
    Ok(checked(first_line(&text).to_owned()))
}

/// The first line of standard input.
pub(crate) fn from_stdin() -> Result<String, Failure> {
    let line = tanda_text::read_lines(io::stdin()).next().transpose();
    Ok(checked(line.map_err(failed)?.unwrap_or_default()))
}

/// Prompts on the terminal attached to standard input.
pub(crate) fn prompt(label: &str) -> Result<String, Failure> {
    let stdin = io::stdin();
    let set = |modes| tcsetattr(&stdin, OptionalActions::Flush, modes).map_err(failed);
    let before = tcgetattr(&stdin).map_err(failed)?;
    let mut silent = before.clone();
    silent.local_modes.remove(LocalModes::ECHO);
    // Disable echo first, so that input typed as soon as the prompt appears is neither shown nor
    // lost.
    set(&silent)?;
    drop(write!(io::stderr(), "{label}: "));
    let password = from_stdin();
    set(&before)?;
    drop(writeln!(io::stderr()));
    password
}

/// Warns about surrounding whitespace. It may be intended, but `echo pw > file` on Windows also
/// writes a trailing space.
fn checked(password: String) -> String {
    if password.trim() != password {
        note("warning: the password starts or ends with whitespace, which counts as part of it");
    }
    password
}

fn first_line(text: &str) -> &str {
    let line = text.split('\n').next().unwrap_or_default();
    line.strip_suffix('\r').unwrap_or(line)
}

fn failed(error: impl Into<io::Error>) -> Failure {
    Failure::io("read the password", error.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_the_first_line() {
        for (text, password) in [
            ("pw", "pw"),
            ("pw\n", "pw"),
            (" p w \r\nmore\n", " p w "),
            ("", ""),
        ] {
            assert_eq!(first_line(text), password, "{text:?}");
        }
    }
}
