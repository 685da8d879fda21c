//! The name of a connection that the application has not named.

/// Leaves room for the process ID in a name's 255 bytes.
const HOST_BYTES_MAX: usize = 240;

/// `HOST:PID`
pub(crate) fn default_name() -> String {
    let mut host = host_name();
    host.truncate(host.floor_char_boundary(HOST_BYTES_MAX));
    format!("{host}:{}", std::process::id())
}

#[cfg(unix)]
fn host_name() -> String {
    let system = rustix::system::uname();
    system.nodename().to_string_lossy().into_owned()
}

#[cfg(not(unix))]
fn host_name() -> String {
    std::env::var("COMPUTERNAME").unwrap_or_default()
}
