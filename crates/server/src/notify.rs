//! Reports the broker's state to a service manager, in the protocol of `sd_notify(3)`.

use std::{
    env,
    ffi::{OsStr, OsString},
    io,
    os::unix::{
        ffi::OsStrExt,
        net::{SocketAddr, UnixDatagram},
    },
    time::Duration,
};

use tanda_runtime::host::platform;

/// How long the service manager should wait for the next report of progress.
const EXTEND_TIMEOUT: Duration = Duration::from_secs(60);
/// A service manager that does not read must not stop the broker.
const SEND_TIMEOUT: Duration = Duration::from_secs(1);

/// The default sends nothing.
#[derive(Debug, Default)]
pub(crate) struct Notifier {
    /// A path, or `@` and an abstract name.
    socket: Option<OsString>,
}

impl Notifier {
    pub(crate) fn from_env() -> Self {
        let socket = env::var_os("NOTIFY_SOCKET").filter(|name| !name.is_empty());
        Self { socket }
    }

    pub(crate) fn recovering(&self, records: u64, bytes: u64) {
        self.waiting(&format!(
            "Recovering: {records} records, {} MiB read",
            bytes >> 20
        ));
    }

    /// Extends the timeout of the start.
    pub(crate) fn waiting(&self, status: &str) {
        let extension = EXTEND_TIMEOUT.as_micros();
        self.send(&format!(
            "EXTEND_TIMEOUT_USEC={extension}\nSTATUS={status}\n"
        ));
    }

    pub(crate) fn ready(&self) {
        self.send("READY=1\nSTATUS=Serving\n");
    }

    pub(crate) fn stopping(&self) {
        self.send("STOPPING=1\nSTATUS=Stopping\n");
    }

    fn send(&self, state: &str) {
        if let Some(socket) = &self.socket
            && let Err(error) = send_to(socket, state)
        {
            tracing::warn!(
                "cannot notify the service manager at {socket:?}: {error}; set NOTIFY_SOCKET to \
                 the path or @name of a datagram socket, or unset it"
            );
        }
    }
}

fn send_to(name: &OsStr, state: &str) -> io::Result<()> {
    let address = match name.as_bytes().strip_prefix(b"@") {
        Some(name) => platform::abstract_address(name)?,
        None => SocketAddr::from_pathname(name)?,
    };
    let socket = UnixDatagram::unbound()?;
    socket.set_write_timeout(Some(SEND_TIMEOUT))?;
    socket.send_to_addr(state.as_bytes(), &address).map(drop)
}
