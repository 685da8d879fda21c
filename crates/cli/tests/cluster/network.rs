//! A loopback proxy in front of each node's cluster listener, which can cut traffic.
//!
//! Nodes advertise their proxy, so their addresses are known before they start and survive
//! restarts.

use std::{
    fs,
    io::{Read, Write},
    net::{Shutdown, SocketAddr, TcpListener, TcpStream},
    sync::{Arc, Condvar, Mutex, OnceLock},
    thread,
};

use tanda_test_support::{cloud::DelayedWriter, wait_for};

/// The links of a node that a partition cuts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cut {
    /// The node receives no packets.
    Inbound,
    /// The node's packets reach no other node.
    Outbound,
    Both,
    /// Only the links to and from the node at this index.
    Peer(usize),
}

pub(super) struct Network {
    addresses: Vec<SocketAddr>,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// The process and real cluster listener of each running node.
    nodes: Vec<Option<(u32, String)>>,
    cut: Option<(usize, Cut)>,
    is_delayed: bool,
    is_closed: bool,
}

/// One proxied connection.
struct Link {
    shared: Arc<Shared>,
    to: usize,
    dialer_port: u16,
    /// Looked up at the first partition.
    from: OnceLock<Option<usize>>,
}

impl Network {
    /// Port 0 stands for any. Another run of the same test may still have a fixed port.
    pub(super) fn new(ports: &[u16]) -> Self {
        let shared = Arc::<Shared>::default();
        shared.state.lock().unwrap().nodes = vec![None; ports.len()];
        let listen = |(to, &port)| {
            let listener = wait_for("a port", || TcpListener::bind(("127.0.0.1", port)).ok());
            let (address, shared) = (listener.local_addr().unwrap(), Arc::clone(&shared));
            thread::spawn(move || accept(&listener, to, &shared));
            address
        };
        let addresses = ports.iter().enumerate().map(listen).collect();
        Self { addresses, shared }
    }

    pub(super) fn address(&self, node: usize) -> String {
        self.addresses[node].to_string()
    }

    /// Sets a node's process and cluster listener.
    pub(super) fn route(&self, node: usize, target: Option<(u32, String)>) {
        self.shared.state.lock().unwrap().nodes[node] = target;
    }

    /// Gives new connections the round trip of a cloud.
    pub(super) fn delay(&self) {
        self.shared.state.lock().unwrap().is_delayed = true;
    }

    /// As with TCP, bytes wait during a partition and no connection is reset.
    pub(super) fn set_cut(&self, cut: Option<(usize, Cut)>) {
        self.shared.state.lock().unwrap().cut = cut;
        self.shared.changed.notify_all();
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        self.shared.state.lock().unwrap().is_closed = true;
        self.set_cut(None);
        for address in &self.addresses {
            // Wakes the accepting thread.
            drop(TcpStream::connect(address));
        }
    }
}

fn accept(listener: &TcpListener, to: usize, shared: &Arc<Shared>) {
    while let Ok((dialer, peer)) = listener.accept() {
        let state = shared.state.lock().unwrap();
        if state.is_closed {
            return;
        }
        let (target, is_delayed) = (state.nodes[to].clone(), state.is_delayed);
        drop(state);
        let Some(Ok(node)) = target.map(|(_, address)| TcpStream::connect(address)) else {
            continue;
        };
        let link = Arc::new(Link {
            shared: Arc::clone(shared),
            to,
            dialer_port: peer.port(),
            from: OnceLock::new(),
        });
        let (dialer, node) = (Arc::new(dialer), Arc::new(node));
        for ends in [[&dialer, &node], [&node, &dialer]] {
            let (link, [from, to]) = (Arc::clone(&link), ends.map(Arc::clone));
            drop(to.set_nodelay(true));
            thread::spawn(move || {
                if is_delayed {
                    link.copy(&from, DelayedWriter::new(to));
                } else {
                    link.copy(&from, to.as_ref());
                    drop(to.shutdown(Shutdown::Both));
                }
            });
        }
    }
}

impl Link {
    fn copy(&self, mut from: &TcpStream, mut to: impl Write) {
        let mut buffer = vec![0; 64 << 10];
        loop {
            let count = from.read(&mut buffer).unwrap_or(0);
            self.identify_dialer();
            let state = self.shared.state.lock().unwrap();
            drop(self.shared.changed.wait_while(state, |it| self.is_cut(it)));
            if count == 0 || to.write_all(&buffer[..count]).is_err() {
                return;
            }
        }
    }

    /// The lookup can take a second, so it must not hold the lock that all links need.
    fn identify_dialer(&self) {
        let state = self.shared.state.lock().unwrap();
        if state.cut.is_some() && self.from.get().is_none() {
            let nodes = state.nodes.clone();
            drop(state);
            self.from.get_or_init(|| self.find_dialer(&nodes));
        }
    }

    fn is_cut(&self, state: &State) -> bool {
        let Some((node, cut)) = state.cut else {
            return false;
        };
        let from = self.from.get().copied().flatten();
        match cut {
            Cut::Inbound => self.to == node,
            Cut::Outbound => from == Some(node),
            Cut::Both => self.to == node || from == Some(node),
            Cut::Peer(peer) => [(Some(node), peer), (Some(peer), node)].contains(&(from, self.to)),
        }
    }

    /// The traffic is encrypted, so only the socket's owner shows which node dialed.
    fn find_dialer(&self, nodes: &[Option<(u32, String)>]) -> Option<usize> {
        let local = format!(":{:04X}", self.dialer_port);
        let table = fs::read_to_string("/proc/net/tcp").unwrap();
        let rows = table
            .lines()
            .map(|it| it.split_whitespace().collect::<Vec<_>>());
        let rows = rows.filter(|row| row[1].ends_with(&local));
        let sockets: Vec<_> = rows.map(|row| format!("socket:[{}]", row[9])).collect();
        let owns = |(pid, _): &(u32, String)| {
            let files = fs::read_dir(format!("/proc/{pid}/fd"))
                .into_iter()
                .flatten();
            let mut targets = files.filter_map(|file| fs::read_link(file.ok()?.path()).ok());
            targets.any(|target| sockets.iter().any(|it| target.as_os_str() == it.as_str()))
        };
        nodes.iter().position(|it| it.as_ref().is_some_and(owns))
    }
}
