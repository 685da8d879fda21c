//! Configures and starts RabbitMQ, NATS and Redis, with every listener on the loopback address.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;

use super::certificate::Certificate;
use super::daemon::{Daemon, free_addr};
use crate::delays::Delays;
use crate::error::BenchError;

pub(super) struct Launcher<'a> {
    pub(super) dir: &'a Path,
    pub(super) nodes: usize,
    pub(super) tls: Option<&'a Certificate>,
    /// Only Tanda and RabbitMQ use them. NATS syncs without the C library.
    pub(super) delays: Option<&'a Delays>,
}

impl Launcher<'_> {
    /// Starts Erlang's port mapper. One that RabbitMQ started would outlive it.
    pub(super) fn epmd(&self) -> Result<Daemon, BenchError> {
        let addr = free_addr()?;
        let mut command = Command::new("epmd");
        command.args(["-address", "127.0.0.1", "-port", &addr.port().to_string()]);
        let mut epmd = Daemon::spawn(command, self.dir, addr)?;
        epmd.await_listener().map(|()| epmd)
    }

    pub(super) fn rabbit(&self, index: usize, epmd: SocketAddr) -> Result<Daemon, BenchError> {
        let addr = free_addr()?;
        let mut config = match self.tls {
            None => format!("listeners.tcp.1 = {addr}\n"),
            Some(it) => format!(
                "listeners.tcp = none\nlisteners.ssl.1 = {addr}\nssl_options.verify = verify_none\n\
                 ssl_options.certfile = {}\nssl_options.keyfile = {}\n",
                it.chain_path, it.key_path
            ),
        };
        // A node joins those that were started before it.
        for peer in (0..=index).filter(|_| index > 0) {
            config +=
                &format!("cluster_formation.classic_config.nodes.{peer} = n{peer}@localhost\n");
        }
        let mut command = Command::new("rabbitmq-server");
        // RabbitMQ checks that this port is free on every address, even if it listens on another.
        let checked = free_addr()?;
        let mut listener = checked;
        if let Some(delays) = self.delays
            && let Some(proxy) = delays.proxies.get(index)
        {
            // An Erlang node cannot advertise another port, so it takes the proxy's port on another
            // loopback address.
            listener = (Ipv4Addr::new(127, 0, 0, 2), proxy.address.port()).into();
            proxy.set_target(listener);
            command.env("LD_PRELOAD", &delays.library);
        }
        for bound in ["min", "max"] {
            let port = listener.port();
            config += &format!("distribution.listener.port_range.{bound} = {port}\n");
        }
        let dir = self.node_dir(index, &config)?;
        let interface = listener.ip().to_string().replace('.', ",");
        command
            // The nodes share the Erlang cookie in this directory.
            .env("HOME", self.dir)
            // The script then replaces itself with the server.
            .env("RUNNING_UNDER_SYSTEMD", "true")
            .env("ERL_EPMD_PORT", epmd.port().to_string())
            .env("RABBITMQ_NODENAME", format!("n{index}@localhost"))
            .env("RABBITMQ_DIST_PORT", checked.port().to_string())
            .env("RABBITMQ_CONFIG_FILE", dir.join(CONFIG))
            .env("RABBITMQ_CONF_ENV_FILE", dir.join("none"))
            .env("RABBITMQ_ENABLED_PLUGINS_FILE", dir.join("plugins"))
            .env("RABBITMQ_MNESIA_BASE", dir.join("data"))
            .env("RABBITMQ_LOG_BASE", &dir)
            // `+Bd` lets Ctrl-C end the server.
            .env(
                "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS",
                format!("+Bd -kernel inet_dist_use_interface {{{interface}}}"),
            );
        Daemon::spawn(command, &dir, addr)
    }

    /// `routes` has the cluster address of each node.
    pub(super) fn nats(
        &self,
        index: usize,
        routes: &[SocketAddr],
        jetstream: &str,
    ) -> Result<Daemon, BenchError> {
        let addr = free_addr()?;
        let mut config = format!(
            "server_name: \"{index}\"\nlisten: \"{addr}\"\n\
             jetstream {{\nstore_dir: data\n{jetstream}\n}}\n"
        );
        if let Some(it) = self.tls {
            let (chain, key) = (&it.chain_path, &it.key_path);
            config += &format!(
                "tls {{ cert_file: {chain:?}, key_file: {key:?}, handshake_first: true }}\n"
            );
        }
        if let Some(own) = routes.get(index).filter(|_| self.nodes > 1) {
            let urls: Vec<_> = routes.iter().map(|it| format!("nats://{it}")).collect();
            config += &format!("cluster {{ name: bench, listen: \"{own}\", routes: {urls:?} }}\n");
        }
        let mut command = Command::new("nats-server");
        command.args(["--config", CONFIG]);
        Daemon::spawn(command, &self.node_dir(index, &config)?, addr)
    }

    pub(super) fn redis(&self) -> Result<Daemon, BenchError> {
        let addr = free_addr()?;
        let port = addr.port();
        let listener = match self.tls {
            None => format!("port {port}"),
            Some(it) => format!(
                "port 0\ntls-port {port}\ntls-auth-clients no\n\
                 tls-cert-file {:?}\ntls-key-file {:?}",
                it.chain_path, it.key_path
            ),
        };
        let config =
            format!("bind 127.0.0.1\n{listener}\nappendonly yes\nappendfsync always\nsave \"\"\n");
        let mut command = Command::new("redis-server");
        command.arg(CONFIG);
        Daemon::spawn(command, &self.node_dir(0, &config)?, addr)
    }

    fn node_dir(&self, index: usize, config: &str) -> Result<PathBuf, BenchError> {
        let dir = self.dir.join(index.to_string());
        let written = fs::create_dir(&dir).and_then(|()| fs::write(dir.join(CONFIG), config));
        written
            .map(|()| dir)
            .map_err(BenchError::io("writing a configuration file"))
    }
}

const CONFIG: &str = "server.conf";
