//! Reads the password of the user that a `tanda user` command operates on.

use std::{
    io::{self, IsTerminal},
    path::PathBuf,
};

use clap::Args;

use crate::{connect::credentials::Secret, failure::Failure, input::password, text::note};

#[derive(Args, Debug)]
pub(super) struct PasswordArgs {
    /// File whose first line is the password
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// The password. Other users of this machine can see it in the process list, so prefer
    /// --password-file or standard input
    #[arg(long, value_name = "PASSWORD", conflicts_with = "password_file")]
    password: Option<Secret>,
}

impl PasswordArgs {
    pub(super) const fn is_given(&self) -> bool {
        self.password.is_some() || self.password_file.is_some()
    }

    /// Reads the password from the flags or standard input, prompting on a terminal.
    pub(super) fn load(&self) -> Result<String, Failure> {
        let password = match (&self.password, &self.password_file) {
            (Some(password), _) => {
                note(format_args!(
                    "a password on the command line can be read by others on this machine"
                ));
                password.reveal().to_owned()
            }
            (None, Some(path)) => password::from_file(path)?,
            (None, None) if io::stdin().is_terminal() => password::prompt("Password")?,
            (None, None) => password::from_stdin()?,
        };
        if password.is_empty() {
            return Err(Failure::Usage(
                "the password is empty: pass it on standard input or with --password-file"
                    .to_owned(),
            ));
        }
        Ok(password)
    }
}
