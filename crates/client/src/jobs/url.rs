//! The URL of a broker's HTTP API.

use percent_encoding::percent_decode_str;

use super::JobError;

/// The parts of `http[s]://[USER:PASSWORD@]HOST:PORT[,HOST:PORT...][/PREFIX]`.
pub(super) struct Url {
    /// One URL for each host, without the login.
    pub(super) hosts: Vec<String>,
    pub(super) is_https: bool,
    /// The user and the password. Without a user, the password is an API key.
    pub(super) login: Option<(String, String)>,
}

impl Url {
    pub(super) fn parse(url: &str) -> Result<Self, JobError> {
        // The error omits the URL, which may have a password.
        Self::split(url.trim()).ok_or_else(|| JobError::Invalid(INVALID.to_owned()))
    }

    fn split(url: &str) -> Option<Self> {
        let (scheme, rest) = url.split_once("://")?;
        let (authority, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        let (login, hosts) = match authority.rsplit_once('@') {
            None => (None, authority),
            Some((login, hosts)) => {
                let (user, password) = login.split_once(':')?;
                (Some((decode(user)?, decode(password)?)), hosts)
            }
        };
        let is_valid = matches!(scheme, "http" | "https")
            && !prefix.contains('@')
            && !rest.contains(['?', '#'])
            && !hosts.split(',').any(str::is_empty);
        let url = |host| format!("{scheme}://{host}/{prefix}");
        is_valid.then(|| Self {
            hosts: hosts.split(',').map(url).collect(),
            is_https: scheme == "https",
            login,
        })
    }
}

pub(super) fn decode(text: &str) -> Option<String> {
    Some(percent_decode_str(text).decode_utf8().ok()?.into_owned())
}

const INVALID: &str = "the broker's URL is invalid: use \
                       http[s]://[USER:PASSWORD@]HOST:PORT[,HOST:PORT...][/PREFIX] with the HTTP \
                       port, and percent-encode the login";
