//! Reads a password from a file, from standard input, or at a prompt that does not echo it.

use std::{
    fs::File,
    io::{self, Write},
    path::Path,
};

use crate::{failure::Failure, text::note};

/// The first line of a file.
pub(crate) fn from_file(path: &Path) -> Result<String, Failure> {
    let text = tanda_text::read_file(path)
        .map_err(|error| Failure::io(format!("read the password in {}", path.display()), error))?;
    Ok(checked(first_line(&text).to_owned()))
}

/// The first line of standard input.
pub(crate) fn from_stdin() -> Result<String, Failure> {
    let line = tanda_text::read_lines(io::stdin().lock())
        .next()
        .transpose();
    let line = line.map_err(|error| Failure::io("read the password", error))?;
    Ok(checked(line.unwrap_or_default()))
}

/// Prompts on standard error, and reads from the terminal.
pub(crate) fn prompt(label: &str) -> Result<String, Failure> {
    let mut stderr = io::stderr();
    // A process in a new session has no `/dev/tty`.
    let terminal = File::open("/dev/tty").map_or("/dev/stdin", |_| "/dev/tty");
    let config = rpassword::ConfigBuilder::new()
        .input_file_path(terminal)
        .output_writer(&mut stderr);
    match rpassword::prompt_password_with_config(format!("{label}: "), config.build()) {
        Ok(password) => Ok(checked(password)),
        // Ctrl-D.
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
            drop(writeln!(stderr));
            Ok(String::new())
        }
        Err(error) => Err(Failure::Usage(format!(
            "cannot read the password from {terminal}: {error}; pass it in a file"
        ))),
    }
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
