//! The user and password with which a command logs in.

use std::{
    io::{self, IsTerminal},
    path::{Path, PathBuf},
};

use clap::Args;
use percent_encoding::percent_decode_str;

use crate::{
    connect::{
        credentials::{KeyArgs, Secret},
        token_file::TokenFile,
        variable,
    },
    failure::Failure,
    input::password,
};

const USER_ENV: &str = "TANDA_USER";
const PASSWORD_ENV: &str = "TANDA_PASSWORD";
const PASSWORD_FILE_ENV: &str = "TANDA_PASSWORD_FILE";

/// Each login flag, with the name that it has unless the command has its own flag of that name.
/// For example, `user create --password` is the new user's password.
pub(crate) const PREFERRED_FLAGS: [(&str, &str); 3] = [
    ("username", "user"),
    ("login-password", "password"),
    ("login-password-file", "password-file"),
];

#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LoginArgs {
    /// User to log in as [env: TANDA_USER]
    #[arg(long, value_name = "USER", hide_short_help = true)]
    username: Option<String>,
    /// File whose first line is that user's password; without a password the command prompts for it
    /// [env: TANDA_PASSWORD_FILE]
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    login_password_file: Option<PathBuf>,
    /// That user's password. Other users of this machine can see it in the process list, so prefer
    /// a file or the environment [env: TANDA_PASSWORD]
    #[arg(
        long,
        value_name = "PASSWORD",
        conflicts_with = "login_password_file",
        hide_short_help = true
    )]
    login_password: Option<Secret>,
}

/// Credentials for HTTP or FireMQ.
#[derive(Clone, Debug)]
pub(crate) enum Credentials {
    Key(Secret),
    Token(TokenFile),
    User { name: String, password: Secret },
}

/// How a command logs in over FireMQ.
#[derive(Debug)]
pub(crate) enum FireLogin {
    Given(Option<Credentials>),
    /// As `guest`, and with the environment's API key if the broker refuses that. The key may be
    /// set for Fila and lack the grants that exchanges need.
    GuestThenKey,
}

impl LoginArgs {
    /// Merges with the flags given before the subcommand; `self` takes precedence.
    pub(crate) fn or(self, mut before: Self) -> Self {
        if self.has_password() {
            before.login_password = self.login_password;
            before.login_password_file = self.login_password_file;
        }
        before.username = self.username.or(before.username);
        before
    }

    pub(crate) fn is_given(&self) -> bool {
        *self != Self::default()
    }

    /// Whether a flag or the environment names a user.
    pub(crate) fn has_user(&self) -> bool {
        self.username.is_some() || variable(USER_ENV).is_some()
    }

    /// Uses a command's own `--user` for the login if a password is given without another user.
    pub(crate) fn claim_user(&mut self, user: &mut Option<String>) {
        if self.has_password() && !self.has_user() {
            self.username = user.take();
        }
    }

    /// Chooses the credentials. Precedence: flags, the URL's `user:password`, a user in the
    /// environment, an API key or token in the environment.
    pub(crate) fn credentials(
        &self,
        key: &KeyArgs,
        userinfo: Option<&str>,
    ) -> Result<Option<Credentials>, Failure> {
        if key.is_given() && self.is_given() {
            let other = if key.has_token() {
                "a token"
            } else {
                "an API key"
            };
            let text = format!("both {other} and a user's login are given; use one of them");
            return Err(Failure::Usage(text));
        }
        let (name, in_url) = match (&self.username, userinfo) {
            _ if key.is_given() => (None, None),
            (Some(name), _) => (Some(name.clone()), None),
            (None, Some(userinfo)) => match userinfo.split_once(':') {
                Some((name, password)) => (Some(decode(name)?), Some(decode(password)?)),
                None => (Some(decode(userinfo)?), None),
            },
            (None, None) => (variable(USER_ENV), None),
        };
        let Some(name) = name else {
            if self.has_password() {
                let text = format!("a password is given without a user; add --user or {USER_ENV}");
                return Err(Failure::Usage(text));
            }
            return key.load();
        };
        let password = match self.password(in_url)? {
            Some(password) => password,
            // The default password in FireMQ URLs.
            None if self.username.is_none() && userinfo.is_some() => "guest".to_owned(),
            None => ask()?,
        };
        let password = password.into();
        Ok(Some(Credentials::User { name, password }))
    }

    /// Like [`Self::credentials`], but prompts for the password that a URL's user lacks.
    pub(crate) fn url_credentials(
        &self,
        key: &KeyArgs,
        userinfo: Option<&str>,
    ) -> Result<Option<Credentials>, Failure> {
        let mut login = self.clone();
        if let Some(name) = userinfo.filter(|it| !it.contains(':') && !key.is_given()) {
            login.username.get_or_insert(decode(name)?);
        }
        login.credentials(key, userinfo)
    }

    const fn has_password(&self) -> bool {
        self.login_password.is_some() || self.login_password_file.is_some()
    }

    fn password(&self, in_url: Option<String>) -> Result<Option<String>, Failure> {
        if let Some(path) = &self.login_password_file {
            return password::from_file(path).map(Some);
        }
        let flag = self
            .login_password
            .as_ref()
            .map(|it| it.reveal().to_owned());
        if let Some(password) = flag.or(in_url).or_else(|| variable(PASSWORD_ENV)) {
            return Ok(Some(password));
        }
        let read = |path: String| password::from_file(Path::new(&path));
        variable(PASSWORD_FILE_ENV).map(read).transpose()
    }
}

/// Prompts for the password. The user name is never printed, because it may have been typed as
/// `user:password`.
fn ask() -> Result<String, Failure> {
    if io::stdin().is_terminal() {
        return password::prompt("Login password");
    }
    Err(Failure::Usage(format!(
        "the login has no password, and standard input is not a terminal to prompt on; pass \
         --login-password-file FILE, or set {PASSWORD_FILE_ENV} or {PASSWORD_ENV}"
    )))
}

pub(crate) fn decode(text: &str) -> Result<String, Failure> {
    let decoded = percent_decode_str(text).decode_utf8().map_err(|_error| {
        Failure::Usage("the user or password in the URL is not percent-encoded UTF-8".to_owned())
    })?;
    Ok(decoded.into_owned())
}
