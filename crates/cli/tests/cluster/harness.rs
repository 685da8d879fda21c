//! Starts, stops and partitions the nodes of a cluster. Nodes are named by index; node 0 founds it.

use std::{
    fs::{self, File},
    ops::Range,
    os::unix::fs::PermissionsExt,
    path::PathBuf,
    process::{Command, ExitStatus},
    thread,
};

use tanda_test_support::{TempDir, cloud::slow_syncs, on_free_ports, wait_for};

use super::{network::Network, status::get};
use crate::cli::broker::{Broker, TANDA, clean};

pub(crate) use super::{network::Cut, status::Status};

pub(crate) const SECRET: &str = "the-secret-of-the-cluster-under-test";

/// Dropping it kills the nodes and removes their data. A failed test prints their logs.
pub(crate) struct Cluster {
    dir: TempDir,
    nodes: Vec<Option<Broker>>,
    network: Network,
    /// The nodes preload it.
    library: Option<PathBuf>,
    /// Further options for every node.
    pub(crate) options: Vec<String>,
    /// The binary of the nodes that start from now on.
    pub(crate) program: PathBuf,
    /// Set it to keep the logs after the test.
    pub(crate) log_dir: Option<PathBuf>,
}

impl Cluster {
    /// Three nodes that have formed a cluster.
    pub(crate) fn start() -> Self {
        Self::new(3).form()
    }

    /// Nodes that have not started.
    pub(crate) fn new(nodes: usize) -> Self {
        Self::on_ports(&vec![0; nodes])
    }

    /// The stopped nodes that `fixtures/cluster.sh` has left at this cluster version.
    pub(crate) fn of_fixture(version: u16) -> Self {
        let cluster = Self::on_ports(&[0, 1, 2].map(|it| 25_700 + 10 * version + it));
        let root = env!("CARGO_MANIFEST_DIR");
        let archive = format!("{root}/tests/fixtures/cluster-{version}.tar.gz");
        let mut tar = Command::new("tar");
        tar.args(["--no-same-owner", "-xzf", &archive, "-C"])
            .arg(cluster.dir.path());
        assert!(tar.status().unwrap().success());
        cluster
    }

    fn on_ports(ports: &[u16]) -> Self {
        let cluster = Self {
            dir: TempDir::new(),
            nodes: ports.iter().map(|_| None).collect(),
            network: Network::new(ports),
            library: None,
            options: Vec::new(),
            program: TANDA.into(),
            log_dir: None,
        };
        cluster.file("secret", &format!("{SECRET}\n"));
        cluster
    }

    /// Like [`Self::new`], with the links and disks of a cloud.
    pub(crate) fn in_cloud(nodes: usize) -> Self {
        let mut cluster = Self::new(nodes);
        cluster.network.delay();
        cluster.library = Some(slow_syncs(cluster.dir.path()).unwrap());
        cluster
    }

    /// Starts the nodes that do not run, and waits until all are members.
    pub(crate) fn form(mut self) -> Self {
        self.start_all();
        self
    }

    pub(crate) fn start_all(&mut self) {
        for index in 0..self.nodes.len() {
            if !self.is_running(index) {
                self.start_node(index, &[]);
            }
        }
        self.wait_until_formed();
    }

    /// Writes a private file, and returns its path.
    pub(crate) fn file(&self, name: &str, text: &str) -> String {
        let path = self.dir.write(name, text);
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        path
    }

    pub(crate) fn data_dir(&self, index: usize) -> PathBuf {
        self.dir.join(&format!("node-{index}"))
    }

    /// The address that other nodes dial.
    pub(crate) fn address(&self, index: usize) -> String {
        self.network.address(index)
    }

    /// `serve` on a node's directory, without cluster options.
    pub(crate) fn single_node_command(&self, index: usize) -> Command {
        let mut command = clean(&self.program);
        on_free_ports(&mut command)
            .args(["serve", "--data-dir"])
            .arg(self.data_dir(index));
        command
    }

    /// A node's `serve` command. The cluster options are variables, so that flags override them.
    pub(crate) fn command(&self, index: usize) -> Command {
        let all: Vec<_> = (0..self.nodes.len().min(3))
            .map(|it| self.address(it))
            .collect();
        let mut command = self.single_node_command(index);
        command
            .env("TANDA_CLUSTER_LISTEN", "127.0.0.1:0")
            .env("TANDA_CLUSTER_ADVERTISE", self.address(index))
            .env("TANDA_CLUSTER_SECRET_FILE", self.dir.join("secret"))
            .env("TANDA_CLUSTER_INIT", (index == 0).to_string())
            .env("TANDA_CLUSTER_JOIN", all.join(","))
            .envs(self.library.iter().map(|path| ("LD_PRELOAD", path)))
            .args(&self.options);
        command
    }

    /// A node's `serve` command, which appends to its log.
    pub(crate) fn logged_command(&self, index: usize) -> Command {
        let mut command = self.command(index);
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.log_path(index));
        command.stderr(log.unwrap());
        command
    }

    /// Starts a node, and waits until it is ready, which needs no quorum.
    pub(crate) fn start_node(&mut self, index: usize, options: &[&str]) {
        let mut command = self.logged_command(index);
        command.args(options);
        let node = Broker::spawn(command, PathBuf::new());
        self.network
            .route(index, Some((node.pid(), node.address("cluster"))));
        self.nodes[index] = Some(node);
    }

    /// A running node, for its addresses, CLI commands and signals.
    pub(crate) fn node(&self, index: usize) -> &Broker {
        self.nodes[index].as_ref().expect("the node does not run")
    }

    pub(crate) fn is_running(&self, index: usize) -> bool {
        self.nodes[index].is_some()
    }

    /// Sends SIGKILL.
    pub(crate) fn kill(&mut self, index: usize) {
        self.network.route(index, None);
        self.nodes[index] = None;
    }

    /// Sends SIGTERM and waits for the exit.
    pub(crate) fn terminate(&mut self, index: usize) -> ExitStatus {
        let status = self.nodes[index].as_mut().unwrap().terminate();
        self.kill(index);
        status
    }

    /// Waits until a node ends by itself.
    pub(crate) fn wait_for_exit(&mut self, index: usize) -> ExitStatus {
        let node = self.nodes[index].as_mut().unwrap();
        let status = wait_for("a node to exit", || node.exit_status());
        self.kill(index);
        status
    }

    /// Kills a node and removes its data.
    pub(crate) fn wipe(&mut self, index: usize) {
        self.kill(index);
        fs::remove_dir_all(self.data_dir(index)).unwrap();
    }

    /// Partitions one node from the others, until [`Self::heal`].
    pub(crate) fn cut(&self, index: usize, cut: Cut) {
        self.network.set_cut(Some((index, cut)));
    }

    pub(crate) fn heal(&self) {
        self.network.set_cut(None);
    }

    /// What a node knows; `None` while it does not answer.
    pub(crate) fn status(&self, index: usize) -> Option<Status> {
        Status::of(self.node(index))
    }

    /// A node's ID in the cluster.
    pub(crate) fn id(&self, index: usize) -> u64 {
        wait_for("a node's ID", || self.status(index)?.own_id)
    }

    /// Waits until every running node serves clients, and knows the same leader and all voters.
    pub(crate) fn wait_until_formed(&self) {
        let count = self.running().count();
        wait_for("the cluster to form", || {
            let all: Option<Vec<_>> = self.running().map(|index| self.status(index)).collect();
            let all = all?;
            let ids: Vec<_> = all.iter().map(|it| it.own_id).collect();
            let is_formed = |it: &Status| {
                let are_known = it.reachable.iter().all(|id| ids.contains(&Some(*id)));
                let is_whole = (it.members, it.reachable.len()) == (count, count) && are_known;
                it.is_current
                    && is_whole
                    && it.has_groups
                    && it.voter_zones.len() == count.min(3)
                    && it.leader == all[0].leader
            };
            all.iter().all(is_formed).then_some(())
        });
    }

    /// Waits until a running node leads the meta group, and returns its index.
    pub(crate) fn leader(&self) -> usize {
        let leads = |index: &usize| self.status(*index).is_some_and(|it| it.is_leader());
        wait_for("a leader", || self.running().find(leads))
    }

    /// Waits until a running node leads a queue, and returns its index.
    pub(crate) fn leader_of(&self, queue: &str) -> usize {
        wait_for("a queue's leader", || {
            let body = get(
                self.node(self.running().next()?),
                &format!("/api/queues/%2F/{queue}"),
            )?;
            let queue: serde_json::Value = serde_json::from_str(&body).unwrap();
            self.running()
                .find(|index| queue["leader"] == format!("tanda@{}", self.id(*index)))
        })
    }

    /// The running nodes other than the leader.
    pub(crate) fn followers(&self) -> Vec<usize> {
        let leader = self.leader();
        self.running().filter(|index| *index != leader).collect()
    }

    pub(crate) fn running(&self) -> impl Iterator<Item = usize> {
        self.indexes().filter(|index| self.is_running(*index))
    }

    pub(crate) fn indexes(&self) -> Range<usize> {
        0..self.nodes.len()
    }

    /// What a node has logged in all its runs.
    pub(crate) fn log(&self, index: usize) -> String {
        fs::read_to_string(self.log_path(index)).unwrap_or_default()
    }

    #[track_caller]
    pub(crate) fn wait_for_log(&self, index: usize, text: &str) {
        wait_for(text, || self.log(index).contains(text).then_some(()));
    }

    /// Repeats a command through a node until it succeeds, because an election can interrupt it.
    #[track_caller]
    pub(crate) fn retry(&self, index: usize, line: &str) -> String {
        wait_for(line, || {
            let ran = self.node(index).run(line);
            eprint!("{}", ran.err);
            (ran.code == 0).then_some(ran.out)
        })
    }

    /// Fails if a node has logged a panic or a broken invariant.
    pub(crate) fn assert_no_bug_logged(&self) {
        for index in self.indexes() {
            let is_bug = |line: &&str| line.contains("panicked") || line.contains("bug:");
            assert_eq!(self.log(index).lines().find(is_bug), None, "index {index}");
        }
    }

    fn log_path(&self, index: usize) -> PathBuf {
        let dir = self.log_dir.as_deref().unwrap_or_else(|| self.dir.path());
        dir.join(format!("node-{index}.log"))
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for index in 0..self.nodes.len() {
            self.kill(index);
            if thread::panicking() {
                let log = self.log(index);
                let last: Vec<_> = log.lines().rev().take(40).collect();
                let last: Vec<_> = last.into_iter().rev().collect();
                eprintln!("--- node at index {index}\n{}", last.join("\n"));
            }
        }
    }
}
