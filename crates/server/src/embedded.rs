//! A broker inside the calling process, for tests.

use std::{
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::{Arc, mpsc},
    thread::{self, JoinHandle},
};

use tanda_runtime::config::{self, Config, ConfigErrors, OPTIONS, Sources};
use tokio::sync::oneshot;

use crate::server::{Server, StartError};

/// A broker on free loopback ports, with its data in a temporary directory. Dropping it stops the
/// broker and removes the directory.
///
/// It has its own threads, so it works in both synchronous and asynchronous tests. It reads no
/// configuration file or option variable, and logs to the process's `tracing` subscriber, if any.
///
/// ```
/// let broker = tanda_server::Embedded::start()?;
/// assert!(broker.amqp_url().starts_with("amqp://guest:guest@127.0.0.1:"));
/// # Ok::<(), tanda_server::EmbeddedError>(())
/// ```
#[derive(Debug)]
pub struct Embedded {
    started: Started,
    /// Dropping the sender stops the thread.
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

/// Why an [`Embedded`] broker did not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum EmbeddedError {
    /// No option has this key.
    #[error("unknown option {0:?}; use a key of tanda.toml, like \"queue.max_attempts\"")]
    UnknownOption(String),
    /// The options are invalid.
    #[error(transparent)]
    Config(#[from] ConfigErrors),
    /// The broker did not start.
    #[error(transparent)]
    Start(#[from] StartError),
}

#[derive(Debug)]
struct Started {
    addresses: Vec<(&'static str, SocketAddr)>,
    data_dir: PathBuf,
}

impl Embedded {
    /// Starts a broker and waits until it accepts connections.
    ///
    /// # Errors
    /// See [`EmbeddedError`].
    pub fn start() -> Result<Self, EmbeddedError> {
        Self::start_with(&[])
    }

    /// Like [`start`](Self::start), with options as keys and values of `tanda.toml`.
    ///
    /// # Errors
    /// See [`EmbeddedError`].
    pub fn start_with(options: &[(&str, &str)]) -> Result<Self, EmbeddedError> {
        let config = configure(options)?;
        let (report, outcome) = mpsc::channel();
        let (stop, stopped) = oneshot::channel();
        let thread = thread::Builder::new().name("tanda-embedded".to_owned());
        let thread = thread.spawn(move || {
            if let Err(error) = serve(config, &report, stopped) {
                drop(report.send(Err(error)));
            }
        });
        let thread = thread.map_err(StartError::Thread)?;
        let started = outcome.recv();
        let started = started.map_err(|closed| StartError::Thread(io::Error::other(closed)))??;
        let running = Some((stop, thread));
        Ok(Self { started, running })
    }

    /// The address of a listener, such as `amqp` or `amqp tls`; `None` if it is disabled.
    #[must_use]
    pub fn address(&self, listener: &str) -> Option<SocketAddr> {
        let mut addresses = self.started.addresses.iter();
        addresses.find_map(|(name, address)| (*name == listener).then_some(*address))
    }

    /// `HOST:PORT` of the Fila listener.
    ///
    /// # Panics
    /// If an option disabled the listener, as do the other addresses and URLs.
    #[must_use]
    pub fn fila_addr(&self) -> String {
        self.authority("fila")
    }

    /// `HOST:PORT` of the Amaquet listener.
    #[must_use]
    pub fn amaquet_addr(&self) -> String {
        self.authority("amaquet")
    }

    /// The URL for AMQP 0-9-1 clients, with guest's login.
    #[must_use]
    pub fn amqp_url(&self) -> String {
        format!("amqp://guest:guest@{}/%2f", self.authority("amqp"))
    }

    /// The URL for FireMQ clients, with guest's login.
    #[must_use]
    pub fn firemq_url(&self) -> String {
        format!("fire://guest:guest@{}", self.authority("firemq"))
    }

    /// The URL of the HTTP API, without a path.
    #[must_use]
    pub fn http_url(&self) -> String {
        format!("http://{}", self.authority("http"))
    }

    /// The data directory.
    #[must_use]
    pub fn data_dir(&self) -> &Path {
        &self.started.data_dir
    }

    #[expect(
        clippy::panic,
        reason = "a test that uses a listener it disabled has a bug"
    )]
    fn authority(&self, listener: &str) -> String {
        match self.address(listener) {
            Some(address) => address.to_string(),
            None => panic!("the {listener} listener is disabled; remove no_{listener}"),
        }
    }
}

impl Drop for Embedded {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            drop(thread.join());
        }
    }
}

fn configure(options: &[(&str, &str)]) -> Result<Config, EmbeddedError> {
    let is_known = |key: &str| OPTIONS.iter().any(|option| option.key == key);
    if let Some((key, _)) = options.iter().find(|(key, _)| !is_known(key)) {
        return Err(EmbeddedError::UnknownOption((*key).to_owned()));
    }
    let mut flags = vec![("ephemeral".to_owned(), "true".to_owned())];
    let uses_tls = options.iter().any(|(key, _)| *key == "tls.certificate");
    let bind = options.iter().find(|(key, _)| *key == "bind");
    let host = bind.map_or("127.0.0.1", |(_, host)| host.trim_matches(['[', ']']));
    let free_port = if host.contains(':') {
        format!("[{host}]:0")
    } else {
        format!("{host}:0")
    };
    for listener in ["fila", "amqp", "firemq", "amaquet", "http"] {
        flags.push((listener.to_owned(), free_port.clone()));
        flags.extend(uses_tls.then(|| (format!("{listener}_tls"), free_port.clone())));
    }
    flags.extend(
        options
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned())),
    );
    Ok(config::load(&Sources {
        flags,
        ..Sources::default()
    })?
    .config)
}

fn serve(
    config: Config,
    report: &mpsc::Sender<Result<Started, StartError>>,
    stopped: oneshot::Receiver<()>,
) -> Result<(), StartError> {
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime = runtime.worker_threads(1).enable_all().build();
    runtime.map_err(StartError::Thread)?.block_on(async {
        let configured_dir = config.data_dir.clone();
        let server = Server::start(Arc::new(config)).await?;
        drop(report.send(Ok(Started {
            addresses: server.addresses().to_vec(),
            data_dir: server.temp_dir().map_or(configured_dir, Path::to_owned),
        })));
        drop(stopped.await);
        server.stop().await;
        Ok(())
    })
}
