//! The listener for Amaquet's published dialect that opens without any option.

use std::net::{Ipv4Addr, SocketAddr};

use super::{Config, options::is_default};

const PORT: u16 = 13378;

/// The address of the default listener, unless an Amaquet listener is configured or disabled.
///
/// It opens only on loopback and only beside the plaintext listener of Tanda's dialect, which has
/// the same keys and authentication, so it admits no client that could not connect anyway.
pub fn address(config: &Config) -> Option<SocketAddr> {
    let host = config.bind.unwrap_or_else(|| Ipv4Addr::LOCALHOST.into());
    // An empty `amaquet_native` disables this listener alone.
    let is_named = |key: &String| key == "amaquet" || key == "amaquet_native";
    // A program that embeds the broker may assign the fields, which `set_keys` does not show.
    let on_localhost = SocketAddr::from((Ipv4Addr::LOCALHOST, config.amaquet.port()));
    let is_configured = config.set_keys.iter().any(is_named)
        || config.amaquet.ip() != host
        || !is_default("amaquet", &on_localhost)
        || config.amaquet_tls.is_some()
        || config.amaquet_native.is_some()
        || config.amaquet_native_tls.is_some();
    if is_configured || config.no_amaquet || config.no_amaquet_tls {
        return None;
    }
    Some(match host.is_loopback() {
        true => (host, PORT).into(),
        false => (Ipv4Addr::LOCALHOST, PORT).into(),
    })
}

#[cfg(test)]
mod tests {
    use tanda_session::amaquet::Dialect;

    use super::*;
    use crate::config::{Sources, load};
    use crate::settings::amaquet_limits;

    fn config(file: &str) -> Config {
        let file = format!("{file}\ntls.certificate = 'c'\ntls.key = 'k'");
        let sources = Sources {
            file: Some(("tanda.toml".to_owned(), file)),
            ..Sources::default()
        };
        load(&sources).unwrap().config
    }

    #[test]
    fn the_listener_stays_on_loopback() {
        for (file, expected) in [
            ("", "127.0.0.1:13378"),
            ("no_amaquet = false", "127.0.0.1:13378"),
            ("amqp = '0.0.0.0:5672'", "127.0.0.1:13378"),
            ("bind = '0.0.0.0'", "127.0.0.1:13378"),
            ("bind = '::'", "127.0.0.1:13378"),
            ("bind = '192.0.2.1'", "127.0.0.1:13378"),
            ("bind = '127.0.0.2'", "127.0.0.2:13378"),
            ("bind = '::1'", "[::1]:13378"),
        ] {
            assert_eq!(address(&config(file)), expected.parse().ok(), "{file}");
        }
    }

    #[test]
    fn any_option_of_an_amaquet_listener_turns_it_off() {
        for file in [
            "amaquet = '127.0.0.1:7272'",
            "amaquet.address = '127.0.0.1:0'",
            "amaquet_tls = '127.0.0.1:7273'",
            "amaquet_native = ''",
            "amaquet_native = '127.0.0.1:13378'",
            "amaquet_native_tls = '127.0.0.1:13378'",
            "no_amaquet = true",
            "no_amaquet_tls = true",
        ] {
            assert_eq!(address(&config(file)), None, "{file}");
        }
        for assigned in ["127.0.0.1:0", "127.0.0.2:7272"] {
            let mut config = config("");
            config.amaquet = assigned.parse().unwrap();
            assert_eq!(address(&config), None, "{assigned}");
        }
    }

    #[test]
    fn a_small_reservation_lowers_the_payload_limit() {
        let config = config("amaquet.limits.payload_reservation = '16MiB'");
        assert!(address(&config).is_some());
        let limits = amaquet_limits(&config, Dialect::Published);
        assert_eq!(limits.max_payload, 16 << 20);
    }
}
