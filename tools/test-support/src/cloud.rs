//! The delays of a cloud's links and disks, for processes on one Linux machine.

use std::{
    fs,
    io::{self, ErrorKind, Write},
    net::{Shutdown, SocketAddr, TcpListener, TcpStream},
    path::{Path, PathBuf},
    process::Command,
    sync::{
        Arc, OnceLock, Weak,
        mpsc::{self, SyncSender},
    },
    thread,
    time::{Duration, Instant},
};

/// Between two zones of a region.
pub const ROUND_TRIP: Duration = Duration::from_millis(2);
/// Of a network disk.
pub const SYNC: Duration = Duration::from_millis(3);

/// Builds a library for `LD_PRELOAD` in `dir`, with which each sync takes at least [`SYNC`].
pub fn slow_syncs(dir: &Path) -> io::Result<PathBuf> {
    let source = include_str!("slow_syncs.c");
    build_library(
        &dir.join("slow_syncs"),
        &format!("#define SYNC_NS {}\n{source}", SYNC.as_nanos()),
    )
}

/// Compiles C source to `STEM.so`, and returns that path.
pub fn build_library(stem: &Path, source: &str) -> io::Result<PathBuf> {
    let [file, library] = ["c", "so"].map(|extension| stem.with_extension(extension));
    fs::write(&file, source)?;
    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", "-o"]);
    let output = compiler.args([&library, &file]).output()?;
    if output.status.success() {
        Ok(library)
    } else {
        Err(io::Error::other(String::from_utf8_lossy(&output.stderr)))
    }
}

/// Writes to a socket half a [`ROUND_TRIP`] later, without limiting the rate. Dropping it closes
/// the socket after the last write.
#[derive(Debug)]
pub struct DelayedWriter(SyncSender<Chunk>);

struct Chunk {
    due: Instant,
    bytes: Vec<u8>,
}

impl DelayedWriter {
    pub fn new(socket: Arc<TcpStream>) -> Self {
        let (sender, chunks) = mpsc::sync_channel::<Chunk>(CHUNKS_IN_FLIGHT_MAX);
        drop(socket.set_nodelay(true));
        thread::spawn(move || {
            for chunk in chunks {
                thread::sleep(chunk.due.saturating_duration_since(Instant::now()));
                if socket.as_ref().write_all(&chunk.bytes).is_err() {
                    break;
                }
            }
            drop(socket.shutdown(Shutdown::Both));
        });
        Self(sender)
    }
}

impl Write for DelayedWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let chunk = Chunk {
            due: Instant::now() + ROUND_TRIP / 2,
            bytes: bytes.to_vec(),
        };
        let sent = self.0.send(chunk).is_ok();
        sent.then_some(bytes.len())
            .ok_or_else(|| ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A listener that relays its connections to a target with a [`ROUND_TRIP`], until it is dropped.
#[derive(Debug)]
pub struct DelayProxy {
    pub address: SocketAddr,
    target: Arc<OnceLock<SocketAddr>>,
}

impl DelayProxy {
    /// The proxy closes all connections until it has a target.
    pub fn bind(address: SocketAddr) -> io::Result<Self> {
        let listener = TcpListener::bind(address)?;
        let proxy = Self {
            address: listener.local_addr()?,
            target: Arc::default(),
        };
        let target = Arc::downgrade(&proxy.target);
        thread::spawn(move || accept(&listener, &target));
        Ok(proxy)
    }

    pub fn set_target(&self, target: SocketAddr) {
        self.target.set(target).unwrap();
    }
}

impl Drop for DelayProxy {
    fn drop(&mut self) {
        // The accepting thread wakes, and ends because its target is gone.
        self.target = Arc::default();
        drop(TcpStream::connect(self.address));
    }
}

fn accept(listener: &TcpListener, target: &Weak<OnceLock<SocketAddr>>) {
    while let Ok((client, _)) = listener.accept()
        && let Some(target) = target.upgrade().map(|it| it.get().copied())
    {
        let Some(Ok(server)) = target.map(TcpStream::connect) else {
            continue;
        };
        let (client, server) = (Arc::new(client), Arc::new(server));
        for ends in [[&client, &server], [&server, &client]] {
            let [from, to] = ends.map(Arc::clone);
            let mut from = io::BufReader::with_capacity(CHUNK_BYTES_MAX, Reader(from));
            thread::spawn(move || io::copy(&mut from, &mut DelayedWriter::new(to)));
        }
    }
}

struct Reader(Arc<TcpStream>);

impl io::Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.as_ref().read(buffer)
    }
}

const CHUNK_BYTES_MAX: usize = 64 << 10;
/// A sender blocks beyond this, as it does when a TCP window is full.
const CHUNKS_IN_FLIGHT_MAX: usize = 256;
