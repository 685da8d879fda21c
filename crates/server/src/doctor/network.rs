//! Checks of the listeners.

use std::{io, net::TcpListener};

use tanda_runtime::{
    config::{Authenticate, Config, default_listener},
    login::keys,
};

use super::{Level, Report};
use crate::server::{StartError, sockets};

/// `is_running` says that a broker uses the data directory, and so presumably the ports.
pub(super) fn check(config: &Config, is_running: bool, report: &mut Report) {
    let all = config.listener_addresses().into_iter().flatten();
    let enabled: Vec<_> = all.filter_map(|(name, addr)| Some((name, addr?))).collect();
    let cluster = config.cluster_listen.map(|addr| (sockets::CLUSTER, addr));
    let probe = |(name, addr)| {
        let source = TcpListener::bind(sockets::supported(addr)).err()?;
        let is_own = is_running && source.kind() == io::ErrorKind::AddrInUse;
        (!is_own).then_some(StartError::Bind {
            door: name,
            addr,
            source,
        })
    };
    for error in enabled.iter().copied().chain(cluster).filter_map(probe) {
        report.add(Level::Error, "listeners", error);
    }
    if let Some(addr) = default_listener::address(config)
        && let Some(error) = probe((sockets::AMAQUET_NATIVE, addr))
    {
        let warning = sockets::default_listener_warning(&error);
        report.add(Level::Warning, "listeners", warning);
    }
    let state = if is_running {
        "is free or taken by the broker"
    } else {
        "is free"
    };
    report.pass("listeners", format!("each listener's address {state}"));

    let public = enabled
        .iter()
        .filter(|(name, addr)| !addr.ip().is_loopback() || config.is_proxied(name));
    let public: Vec<&str> = public.map(|(name, _)| *name).collect();
    check_exposure(config, &public, report);
}

fn check_exposure(config: &Config, public: &[&str], report: &mut Report) {
    if public.is_empty() {
        return report.pass(
            "exposure",
            if config.cluster_listen.is_some() {
                "the client listeners accept only clients on this machine, and nodes \
                 need the secret"
            } else {
                "all listeners accept only clients on this machine"
            },
        );
    }
    let has_key =
        config.auth_bootstrap_apikey.is_some() || config.auth_bootstrap_apikey_file.is_some();
    let doubt = match config.auth_enabled {
        Authenticate::True => None,
        Authenticate::Auto if has_key || config.bind_requires_credentials() => None,
        Authenticate::Auto => {
            Some(", unless the data directory has had a bootstrap key or lacked guest")
        }
        Authenticate::False => Some(""),
    };
    if let Some(doubt) = doubt {
        let text = format!(
            "other machines can reach {}, and authentication is off{doubt}. {}",
            public.join(", "),
            keys::how_to_require_credentials(config.auth_enabled)
        );
        report.add(Level::Warning, "exposure", text);
    }
    let plain: Vec<&str> = public
        .iter()
        .copied()
        .filter(|it| !it.ends_with(" tls"))
        .collect();
    if !plain.is_empty() {
        let text = format!(
            "other machines can reach {} without TLS, so passwords and messages are readable on \
             the network; set tls.certificate and tls.key, and use the TLS listeners",
            plain.join(", ")
        );
        report.add(Level::Warning, "exposure", text);
    }
    report.pass("exposure", "other machines need TLS and credentials");
}
