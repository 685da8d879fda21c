//! A broker in the test's own process.

use std::{
    net::SocketAddr,
    path::Path,
    sync::{Arc, mpsc},
};

use serde_json::Value;
use tanda_runtime::config::{self, Config, Sources};
use tanda_server::Server;
use tokio::runtime::Runtime;

use crate::{
    FREE_PORT, LISTENERS, SCRIPT_TIME_LIMIT, TempDir, certificates::Identity, fila::Peer, http,
};

/// A server on free ports.
pub struct TestServer {
    /// `None` once it has stopped.
    server: Option<Server>,
    runtime: Runtime,
    /// `None` if the test owns the data directory.
    dir: Option<TempDir>,
}

impl TestServer {
    /// Starts a server on a new data directory. The options are keys and values of `tanda.toml`.
    pub fn start(options: &[(&str, &str)]) -> Self {
        Self::start_owning(TempDir::new(), options)
    }

    /// Like [`Self::start`], with TLS listeners whose files are in [`Self::dir`].
    pub fn start_tls(identity: &Identity, options: &[(&str, &str)]) -> Self {
        let dir = TempDir::new();
        let [certificate, key] = identity.write(&dir, "server");
        let files = [("tls.certificate", &*certificate), ("tls.key", &*key)];
        Self::start_owning(dir, &[&files, options].concat())
    }

    /// Starts a server on a data directory that outlives it.
    pub fn start_in(data_dir: &Path, options: &[(&str, &str)]) -> Self {
        let (config, runtime) = (Arc::new(config(data_dir, options)), runtime());
        Self {
            server: Some(runtime.block_on(Server::start(config)).unwrap()),
            runtime,
            dir: None,
        }
    }

    fn start_owning(dir: TempDir, options: &[(&str, &str)]) -> Self {
        let mut server = Self::start_in(&dir.join("data"), options);
        server.dir = Some(dir);
        server
    }

    /// Asserts a clean stop, and starts a server with these options on the same data.
    pub fn restart(mut self, options: &[(&str, &str)]) -> Self {
        let dir = self.dir.take().unwrap();
        assert!(self.stop());
        Self::start_owning(dir, options)
    }

    pub const fn dir(&self) -> &TempDir {
        self.dir.as_ref().unwrap()
    }

    pub const fn server(&self) -> &Server {
        self.server.as_ref().unwrap()
    }

    pub fn address(&self, listener: &str) -> SocketAddr {
        let mut addresses = self.server().addresses().iter();
        addresses.find(|(name, _)| *name == listener).unwrap().1
    }

    /// Runs `act` while the server's only I/O thread is blocked.
    pub fn while_busy(&self, act: impl FnOnce()) {
        let (busy, is_busy) = mpsc::channel();
        let (done, is_done) = mpsc::channel::<()>();
        self.runtime.spawn(async move {
            busy.send(()).unwrap();
            // Returns an error once the sender is dropped.
            is_done.recv().unwrap_err();
        });
        is_busy.recv().unwrap();
        act();
        drop(done);
    }

    /// A Fila connection before its handshake.
    pub fn dial(&self) -> Peer {
        Peer::dial(self.address("fila"))
    }

    /// A Fila connection after its handshake.
    pub fn connect(&self) -> Peer {
        self.dial().handshake().unwrap()
    }

    /// Stops the server as a signal would. Returns true if it finished in time.
    pub fn stop(mut self) -> bool {
        self.runtime.block_on(self.server.take().unwrap().stop())
    }

    /// Calls [`http::send`] with a JSON body, or none for null. Returns the status and the body.
    pub fn http(&self, request: &str, headers: &str, body: &Value) -> (u16, Value) {
        let response = if body.is_null() {
            http::send(self.address("http"), request, headers, "")
        } else {
            let headers = format!("Content-Type: application/json\n{headers}");
            http::send(self.address("http"), request, &headers, &body.to_string())
        };
        (response.status, response.json())
    }

    pub fn get(&self, path: &str) -> (u16, Value) {
        self.get_with(path, "")
    }

    pub fn get_with(&self, path: &str, headers: &str) -> (u16, Value) {
        self.http(&format!("GET {path}"), headers, &Value::Null)
    }

    pub fn post(&self, path: &str) -> (u16, Value) {
        self.http(&format!("POST {path}"), "Content-Length: 0", &Value::Null)
    }

    pub fn put(&self, path: &str, body: &Value) -> u16 {
        self.http(&format!("PUT {path}"), "", body).0
    }

    pub fn delete(&self, path: &str) -> u16 {
        self.http(&format!("DELETE {path}"), "", &Value::Null).0
    }
}

impl Drop for TestServer {
    /// A server that keeps running holds the disk space of its deleted files.
    fn drop(&mut self) {
        if let Some(server) = self.server.take() {
            self.runtime.block_on(server.stop());
        }
    }
}

/// A server configuration with free ports.
pub fn config(data_dir: &Path, options: &[(&str, &str)]) -> Config {
    let mut flags = vec![("data_dir".to_owned(), data_dir.display().to_string())];
    flags.extend(LISTENERS.map(|name| (name.to_owned(), FREE_PORT.to_owned())));
    flags.push(("script.time_limit".into(), SCRIPT_TIME_LIMIT.into()));
    if options.iter().any(|(key, _)| *key == "tls.certificate") {
        flags.extend(LISTENERS.map(|name| (format!("{name}_tls"), FREE_PORT.to_owned())));
    }
    flags.extend(options.iter().map(|&(key, it)| (key.into(), it.into())));
    let sources = Sources {
        flags,
        ..Sources::default()
    };
    config::load(&sources).unwrap().config
}

/// The startup error for this configuration.
pub fn start_error(config: Config) -> String {
    let started = runtime().block_on(Server::start(Arc::new(config)));
    started.unwrap_err().to_string()
}

fn runtime() -> Runtime {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .unwrap()
}
