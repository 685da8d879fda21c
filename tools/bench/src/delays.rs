//! The delays of a cloud's links and disks, for the nodes of any broker.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use tanda_test_support::cloud::{DelayProxy, slow_syncs};

use crate::cluster::NODES;
use crate::error::BenchError;

#[derive(Debug)]
pub(crate) struct Delays {
    /// Each node preloads it.
    pub(crate) library: PathBuf,
    /// The other nodes reach a node through its proxy.
    pub(crate) proxies: [DelayProxy; NODES],
}

impl Delays {
    /// Builds the library in `dir`, and starts the proxies at addresses from `free_addr`.
    pub(crate) fn new(
        dir: &Path,
        free_addr: impl Fn() -> Result<SocketAddr, BenchError>,
    ) -> Result<Self, BenchError> {
        let library = slow_syncs(dir);
        let proxy = || DelayProxy::bind(free_addr()?).map_err(BenchError::io("starting a proxy"));
        Ok(Self {
            library: library.map_err(BenchError::io("compiling the library for slow syncs"))?,
            proxies: [proxy()?, proxy()?, proxy()?],
        })
    }
}
