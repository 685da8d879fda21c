//! Option types and their parsers.
//!
//! Every value is parsed from text, so an option means the same as a flag, an environment variable
//! or a key in the file.

use std::{
    fmt,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::PathBuf,
    str::FromStr,
    time::Duration,
};

use tanda_model::QueueKind;

/// An option's type. It determines how the option is displayed and how a bare number in the file is
/// treated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A path.
    Path,
    /// `IP:PORT`, or a URL with them; port 0 picks a free one.
    Address,
    /// True or false.
    Flag,
    /// A number without a unit.
    Count,
    /// A duration such as `30s` or `1h30m`.
    Duration,
    /// A size such as `512MB`, `1.5GiB` or a number of bytes.
    Size,
    /// One of these words.
    Choice(&'static [&'static str]),
    /// Free text.
    Text,
    /// Comma-separated words; an array in the file.
    List,
    /// Text that is never shown.
    Secret,
}

impl Kind {
    /// The type's name, for help and errors.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Path => "path",
            Self::Address => "address",
            Self::Flag => "flag",
            Self::Count => "count",
            Self::Duration => "duration",
            Self::Size => "size",
            Self::Choice(_) => "choice",
            Self::Text => "text",
            Self::List => "list",
            Self::Secret => "secret",
        }
    }

    /// Removes surrounding whitespace, such as the CR from an environment file with CRLF, unless it
    /// can be part of the value.
    pub(super) fn trim(self, text: &str) -> &str {
        if matches!(self, Self::Path | Self::Text) {
            text.trim_end_matches(['\r', '\n'])
        } else {
            text.trim()
        }
    }
}

pub(super) trait Setting: Sized {
    const KIND: Kind;

    /// Parses a value. The error states what is allowed and does not repeat the value.
    fn parse(text: &str) -> Result<Self, String>;

    /// Whether `low <= self <= high`; types without an order have no bounds.
    fn within(&self, _low: &Self, _high: &Self) -> bool {
        true
    }
}

/// A number of bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ByteSize(pub u64);

impl fmt::Display for ByteSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (shift, unit) in [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")] {
            if self.0 != 0 && self.0.is_multiple_of(1 << shift) {
                return write!(f, "{}{unit}", self.0 >> shift);
            }
        }
        write!(f, "{}B", self.0)
    }
}

/// Log verbosity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogLevel {
    /// Failures only.
    Error,
    /// Also conditions that need an operator's attention.
    Warn,
    /// Also process lifecycle events.
    Info,
    /// Also connection lifecycle events.
    Debug,
    /// Everything.
    Trace,
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// For people.
    Text,
    /// One JSON object per line.
    Json,
}

/// Backoff strategy for retries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackoffShape {
    /// Retry immediately.
    None,
    /// The same delay each time.
    Fixed,
    /// Doubling up to the maximum.
    Exponential,
}

/// Whether clients must present an API key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Authenticate {
    /// If a bootstrap key is configured, or was ever created.
    Auto,
    /// Always.
    True,
    /// Never.
    False,
}

/// A configured secret, redacted in `Debug` output.
#[derive(Clone, PartialEq, Eq)]
pub struct ConfiguredSecret(String);

impl ConfiguredSecret {
    const CHARS_MIN: usize = 32;
    const CHARS_MAX: usize = 1024;

    /// The secret.
    #[must_use]
    pub fn reveal(&self) -> &str {
        &self.0
    }

    /// Validates a secret. The error does not repeat it.
    pub(crate) fn new(text: &str) -> Result<Self, String> {
        let (min, max) = (Self::CHARS_MIN, Self::CHARS_MAX);
        let chars = text.chars().count();
        if !(min..=max).contains(&chars) {
            return Err(format!("expected {min} to {max} characters, not {chars}"));
        }
        if text.chars().any(|c| c.is_whitespace() || c.is_control()) {
            return Err("expected no spaces and no control characters".to_owned());
        }
        Ok(Self(text.to_owned()))
    }
}

impl fmt::Debug for ConfiguredSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(HIDDEN)
    }
}

pub(super) const HIDDEN: &str = "(hidden)";

impl Setting for ConfiguredSecret {
    const KIND: Kind = Kind::Secret;

    fn parse(text: &str) -> Result<Self, String> {
        Self::new(text)
    }
}

impl Setting for Authenticate {
    const KIND: Kind = Kind::Choice(&["auto", "true", "false"]);

    fn parse(text: &str) -> Result<Self, String> {
        match word(text).as_str() {
            "auto" => Ok(Self::Auto),
            _ => match bool::parse(text) {
                Ok(true) => Ok(Self::True),
                Ok(false) => Ok(Self::False),
                Err(_) => Err("expected auto, true or false".to_owned()),
            },
        }
    }
}

/// Whether TLS clients must present a certificate when client CAs are configured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientAuth {
    /// Every client must present a certificate.
    Required,
    /// A certificate is optional, but must be valid if presented.
    Optional,
}

/// Which name in a client certificate is the user name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CertificateName {
    /// The subject's common name.
    CommonName,
    /// The subject's full distinguished name, in RFC 4514 format.
    DistinguishedName,
}

/// Empty text parses as `None`.
impl<T: Setting> Setting for Option<T> {
    const KIND: Kind = T::KIND;

    fn parse(text: &str) -> Result<Self, String> {
        if text.is_empty() {
            return Ok(None);
        }
        T::parse(text).map(Some)
    }
}

impl Setting for PathBuf {
    const KIND: Kind = Kind::Path;

    fn parse(text: &str) -> Result<Self, String> {
        if text.is_empty() {
            return Err("expected a path".to_owned());
        }
        Ok(Self::from(text))
    }
}

impl Setting for SocketAddr {
    const KIND: Kind = Kind::Address;

    fn parse(text: &str) -> Result<Self, String> {
        let text = text.to_ascii_lowercase();
        let numeric = text
            .strip_prefix("localhost:")
            .map(|port| format!("127.0.0.1:{port}"));
        Self::from_str(numeric.as_deref().unwrap_or(&text)).map_err(|_error| {
            "expected an IP address and a port, like \"127.0.0.1:5555\" or \"[::1]:5555\""
                .to_owned()
        })
    }
}

impl Setting for IpAddr {
    const KIND: Kind = Kind::Text;

    fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim();
        if text.eq_ignore_ascii_case("localhost") {
            return Ok(Ipv4Addr::LOCALHOST.into());
        }
        let bare = text.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
        bare.unwrap_or(text).parse().map_err(|_error| {
            "expected an IP address without a port, like \"0.0.0.0\" or \"::\"".to_owned()
        })
    }
}

impl Setting for bool {
    const KIND: Kind = Kind::Flag;

    fn parse(text: &str) -> Result<Self, String> {
        tanda_text::parse_bool(text).ok_or_else(|| "expected true or false".to_owned())
    }
}

impl Setting for u32 {
    const KIND: Kind = Kind::Count;

    fn parse(text: &str) -> Result<Self, String> {
        text.parse()
            .map_err(|_error| "expected a whole number without a unit".to_owned())
    }

    fn within(&self, low: &Self, high: &Self) -> bool {
        low <= self && self <= high
    }
}

impl Setting for Duration {
    const KIND: Kind = Kind::Duration;

    fn parse(text: &str) -> Result<Self, String> {
        tanda_text::parse_duration(text).map_err(|error| error.to_string())
    }

    fn within(&self, low: &Self, high: &Self) -> bool {
        low <= self && self <= high
    }
}

impl Setting for ByteSize {
    const KIND: Kind = Kind::Size;

    fn parse(text: &str) -> Result<Self, String> {
        let bytes = tanda_text::parse_size(text);
        bytes.map(Self).map_err(|error| error.to_string())
    }

    fn within(&self, low: &Self, high: &Self) -> bool {
        low <= self && self <= high
    }
}

impl Setting for String {
    const KIND: Kind = Kind::Text;

    fn parse(text: &str) -> Result<Self, String> {
        Ok(text.to_owned())
    }
}

impl Setting for Vec<String> {
    const KIND: Kind = Kind::List;

    fn parse(text: &str) -> Result<Self, String> {
        Ok(tanda_text::split_list(text).map(str::to_owned).collect())
    }
}

/// Implements [`Setting`] for an enum of words. A word after `|` is accepted but not listed.
macro_rules! choices {
    ($type:ident { $($word:literal $(| $alias:literal)? => $variant:ident),+ }) => {
        impl Setting for $type {
            const KIND: Kind = Kind::Choice(&[$($word),+]);

            fn parse(text: &str) -> Result<Self, String> {
                let [others @ .., last] = [$($word),+];
                match word(text).as_str() {
                    $($word $(| $alias)? => Ok(Self::$variant),)+
                    _ => Err(format!("expected {} or {last}", others.join(", "))),
                }
            }
        }
    };
}

choices!(CertificateName {
    "common_name" => CommonName,
    "distinguished_name" => DistinguishedName
});
choices!(ClientAuth { "required" => Required, "optional" => Optional });
choices!(LogLevel {
    "error" => Error,
    "warn" | "warning" => Warn,
    "info" => Info,
    "debug" => Debug,
    "trace" => Trace
});
choices!(QueueKind { "classic" => Classic, "quorum" => Quorum });
choices!(LogFormat { "text" => Text, "json" => Json });
choices!(BackoffShape { "none" => None, "fixed" => Fixed, "exponential" => Exponential });

/// Normalizes a choice: lower case, with `-` replaced by `_`.
pub(super) fn word(text: &str) -> String {
    text.to_ascii_lowercase().replace('-', "_")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_print_back() {
        for text in ["64MiB", "1GiB", "1000B", "0B", "2TiB"] {
            let size = ByteSize::parse(text);
            assert_eq!(size.map(|s| s.to_string()), Ok(text.to_owned()));
        }
    }

    #[test]
    fn addresses_may_say_localhost_but_no_other_name() {
        assert_eq!(
            SocketAddr::parse("localhost:1"),
            SocketAddr::parse("127.0.0.1:1")
        );
        assert!(SocketAddr::parse("example.com:1").is_err());
        assert!(SocketAddr::parse("127.0.0.1").is_err());
    }
}
