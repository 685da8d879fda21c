//! The address of each protocol, and where the user gave it.

use std::fmt;

use tanda_text::{Endpoint, redact_url};

const URL_FLAG: &str = "--url";
const URL_ENV: &str = "TANDA_URL";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    Fila,
    Http,
    FireMq,
    Amaquet,
}

impl Protocol {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Fila => "Fila",
            Self::Http => "HTTP",
            Self::FireMq => "FireMQ",
            Self::Amaquet => "Amaquet",
        }
    }

    pub(super) const fn flag(self) -> &'static str {
        match self {
            Self::Fila => "--addr",
            Self::Http => "--http",
            Self::FireMq => "--firemq",
            Self::Amaquet => "--amaquet",
        }
    }

    /// The variables, in order of precedence, and the default.
    const fn fallbacks(self, is_tls: bool) -> (&'static [&'static str], &'static str) {
        match (self, is_tls) {
            (Self::Fila, false) => (&["TANDA_ADDR", "TANDA_FILA"], "127.0.0.1:5555"),
            (Self::Fila, true) => (&["TANDA_ADDR", "TANDA_FILA_TLS"], "127.0.0.1:5556"),
            (Self::Http, _) => (&["TANDA_HTTP"], "http://127.0.0.1:15672"),
            (Self::FireMq, _) => (&["TANDA_FIREMQ"], "fire://127.0.0.1:5673"),
            (Self::Amaquet, false) => (&["TANDA_AMAQUET"], "127.0.0.1:7272"),
            (Self::Amaquet, true) => (&["TANDA_AMAQUET"], "127.0.0.1:7273"),
        }
    }
}

/// Where an address comes from, in rising order of precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Source {
    Default,
    Variable,
    FlagBefore,
    FlagAfter,
}

#[derive(Clone, Debug)]
pub(super) struct Address {
    pub(super) protocol: Protocol,
    /// As given, so it may hold a password.
    pub(super) text: String,
    pub(super) source: Source,
    /// The flag or variable, for errors.
    origin: &'static str,
}

impl Address {
    fn url(mut text: String, source: Source, origin: &'static str) -> Self {
        // As in a browser, a URL without a port has that of its scheme.
        if let Ok(url) = Endpoint::parse(&text)
            && url.port.is_none()
            && url.path.is_empty()
            && let Some(scheme @ ("http" | "https")) = url.scheme.as_deref()
        {
            let port = if scheme == "https" { 443 } else { 80 };
            text = format!("{}:{port}", text.trim().trim_end_matches('/'));
        }
        Self {
            protocol: Protocol::Http,
            text,
            source,
            origin,
        }
    }

    /// Whether this is the broker's URL, which serves every protocol.
    pub(super) fn is_url(&self) -> bool {
        matches!(self.origin, URL_FLAG | URL_ENV)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (protocol, text) = (self.protocol.name(), redact_url(&self.text));
        write!(f, "the {protocol} address {text} ({})", self.origin)
    }
}

/// All addresses that the user gave.
#[derive(Clone, Debug)]
pub(super) struct Addresses {
    /// Serves the protocols that `given` lacks.
    url: Option<Address>,
    /// At most one for each protocol.
    given: Vec<Address>,
    /// `TANDA_FILA` with TLS: no command uses it, but it still names a broker.
    plain_fila: Option<Address>,
    is_tls: bool,
}

impl Addresses {
    pub(super) fn from_variables(is_tls: bool, read: impl Fn(&str) -> Option<String>) -> Self {
        if let Some(text) = read(URL_ENV) {
            return Self::of_url(Address::url(text, Source::Variable, URL_ENV), is_tls);
        }
        let find = |protocol: Protocol, is_tls| {
            protocol.fallbacks(is_tls).0.iter().find_map(|&origin| {
                let (text, source) = (read(origin)?, Source::Variable);
                Some(Address {
                    protocol,
                    text,
                    source,
                    origin,
                })
            })
        };
        let all = [
            Protocol::Fila,
            Protocol::Http,
            Protocol::FireMq,
            Protocol::Amaquet,
        ];
        let has_fila = find(Protocol::Fila, is_tls).is_some();
        Self {
            url: None,
            given: all.into_iter().filter_map(|it| find(it, is_tls)).collect(),
            plain_fila: find(Protocol::Fila, false).filter(|_| !has_fila),
            is_tls,
        }
    }

    const fn of_url(url: Address, is_tls: bool) -> Self {
        Self {
            url: Some(url),
            given: Vec::new(),
            plain_fila: None,
            is_tls,
        }
    }

    /// Replaces all addresses with the value of `--url`, if there is one.
    pub(super) fn apply_url(&mut self, source: Source, text: Option<String>) {
        if let Some(text) = text {
            *self = Self::of_url(Address::url(text, source, URL_FLAG), self.is_tls);
        }
    }

    /// Replaces a protocol's address with the value of its flag, if there is one.
    pub(super) fn apply_flag(&mut self, protocol: Protocol, source: Source, text: Option<String>) {
        let Some(text) = text else { return };
        let origin = protocol.flag();
        self.given.retain(|it| it.protocol != protocol);
        self.given.push(Address {
            protocol,
            text,
            source,
            origin,
        });
    }

    pub(super) fn of(&self, protocol: Protocol) -> Address {
        let given = self.given.iter().find(|it| it.protocol == protocol);
        given
            .or(self.url.as_ref())
            .cloned()
            .unwrap_or_else(|| Address {
                protocol,
                text: protocol.fallbacks(self.is_tls).1.to_owned(),
                source: Source::Default,
                origin: "the default",
            })
    }

    /// The addresses of the highest precedence, which name the broker, unless `needed` is one.
    pub(super) fn above(&self, needed: &Address) -> Vec<&Address> {
        let all = || self.given.iter().chain(&self.plain_fila).chain(&self.url);
        let highest = all().map(|it| it.source).max();
        let highest = highest.filter(|it| *it > needed.source);
        all().filter(|it| Some(it.source) == highest).collect()
    }

    /// Fila's address, if it names the broker and `needed` is only a default. In the image,
    /// `TANDA_FILA` is an option of the container's broker, and must not fail the health check.
    pub(super) fn only_fila(&self, needed: &Address, is_in_image: bool) -> Option<&Address> {
        let is_option = |it: &Address| is_in_image && it.origin.starts_with("TANDA_FILA");
        let mut named = self.above(needed).into_iter();
        let fila = named.find(|it| it.protocol == Protocol::Fila && !is_option(it));
        fila.filter(|_| needed.source == Source::Default)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(is_tls: bool, names: &[&str]) -> Addresses {
        Addresses::from_variables(is_tls, |it| names.contains(&it).then(|| "a:1".to_owned()))
    }

    fn above(addresses: &Addresses, protocol: Protocol) -> Vec<&'static str> {
        let named = addresses.above(&addresses.of(protocol));
        named.iter().map(|it| it.origin).collect()
    }

    #[test]
    fn every_variable_outranks_the_defaults_of_the_other_protocols() {
        let all = [
            (Protocol::Fila, "TANDA_ADDR"),
            (Protocol::Fila, "TANDA_FILA"),
            (Protocol::Http, "TANDA_HTTP"),
            (Protocol::FireMq, "TANDA_FIREMQ"),
            (Protocol::Amaquet, "TANDA_AMAQUET"),
        ];
        for (needed, _) in all {
            assert!(above(&with(false, &[]), needed).is_empty());
            for (named, name) in all {
                let expected = Vec::from_iter((named != needed).then_some(name));
                assert_eq!(above(&with(false, &[name]), needed), expected);
            }
        }
        assert_eq!(
            above(&with(true, &["TANDA_FILA"]), Protocol::Fila),
            ["TANDA_FILA"]
        );
    }

    #[test]
    fn only_the_image_uses_the_default_http_address_beside_filas() {
        for (names, is_in_image, expected) in [
            (&["TANDA_FILA"][..], false, Some("TANDA_FILA")),
            (&["TANDA_FILA"], true, None),
            (&["TANDA_ADDR"], true, Some("TANDA_ADDR")),
            (&["TANDA_ADDR", "TANDA_HTTP"], false, None),
        ] {
            let addresses = with(false, names);
            let fila = addresses.only_fila(&addresses.of(Protocol::Http), is_in_image);
            assert_eq!(fila.map(|it| it.origin), expected, "{names:?}");
        }
    }

    #[test]
    fn a_url_replaces_earlier_addresses_and_yields_to_later_flags() {
        let mut addresses = with(false, &["TANDA_URL", "TANDA_ADDR"]);
        assert_eq!(addresses.of(Protocol::Fila).origin, "TANDA_URL");
        addresses.apply_flag(Protocol::Fila, Source::FlagBefore, Some("b:1".to_owned()));
        assert_eq!(addresses.of(Protocol::Fila).origin, "--addr");
        assert_eq!(above(&addresses, Protocol::Amaquet), ["--addr"]);
        for (given, complete) in [
            ("https://u:p@c/", "https://u:p@c:443"),
            ("http://[::1]", "http://[::1]:80"),
            ("http://c:1", "http://c:1"),
        ] {
            addresses.apply_url(Source::FlagAfter, Some(given.to_owned()));
            assert_eq!(addresses.of(Protocol::Fila).text, complete);
            assert!(above(&addresses, Protocol::Amaquet).is_empty());
        }
    }

    #[test]
    fn only_the_highest_precedence_names_the_broker() {
        let mut addresses = with(false, &["TANDA_ADDR", "TANDA_HTTP"]);
        assert_eq!(
            above(&addresses, Protocol::FireMq),
            ["TANDA_ADDR", "TANDA_HTTP"]
        );
        addresses.apply_flag(Protocol::Http, Source::FlagBefore, Some("b:1".to_owned()));
        assert_eq!(above(&addresses, Protocol::FireMq), ["--http"]);
        addresses.apply_flag(Protocol::Fila, Source::FlagAfter, Some("c:1".to_owned()));
        assert_eq!(above(&addresses, Protocol::Http), ["--addr"]);
        addresses.apply_flag(Protocol::Http, Source::FlagAfter, Some("d:1".to_owned()));
        assert!(above(&addresses, Protocol::Http).is_empty());
    }
}
