//! Records the packets between nodes of a release, for `crates/cluster/tests/fixtures`.

use std::{env, fs::File, io::Write, path::Path, sync::mpsc, thread};

use data_encoding::BASE64;
use tokio::runtime::Runtime;

use super::{Release, tap};
use crate::cluster::{
    harness::{Cluster, Cut},
    traffic::Traffic,
};

/// Larger packets are not worth a place in the repository.
const PACKET_BYTES_MAX: usize = 16 << 10;
/// The first bytes of relayed packets and of calls, which are no envelopes.
const OMITTED_TAGS: [u8; 2] = [253, 254];

struct Recording {
    cluster: Cluster,
    /// The address of each node's tap.
    taps: Vec<String>,
}

#[test]
#[ignore = "writes a fixture; see crates/cluster/tests/fixtures/README.md"]
fn record_packets() {
    let path = env::var_os("TANDA_RECORDING").expect("set TANDA_RECORDING to the file to write");
    let mut file = File::create(path).unwrap();
    let (runtime, (sender, packets)) = (Runtime::new().unwrap(), mpsc::channel());
    let mut cluster = Cluster::new(4);
    let start_tap = |index| runtime.block_on(tap::start(cluster.address(index), sender.clone()));
    let taps: Vec<_> = cluster.indexes().map(start_tap).collect();
    let writer = thread::spawn(move || {
        for packet in packets.iter().filter(|it| it.len() <= PACKET_BYTES_MAX) {
            if !OMITTED_TAGS.contains(&packet[0]) {
                writeln!(file, "{}", BASE64.encode(&packet)).unwrap();
            }
        }
    });
    cluster.program = Release::Previous.program();
    cluster.options = vec!["--amaquet-native=127.0.0.1:0".to_owned()];
    let mut recording = Recording { cluster, taps };
    (0..4).for_each(|index| recording.join(index));
    recording.cluster.wait_until_formed();
    recording.run_workload();
    recording.fail_over();
    recording.replace_node();
    drop((recording, runtime, sender));
    writer.join().unwrap();
}

impl Recording {
    fn join(&mut self, index: usize) {
        let join = format!("--cluster-join={}", self.taps[..3].join(","));
        self.start(index, &[&join]);
    }

    fn start(&mut self, index: usize, options: &[&str]) {
        let advertise = ["--cluster-advertise", &self.taps[index]];
        self.cluster
            .start_node(index, &[&advertise, options].concat());
    }

    /// A drained node leads no group, so it forwards every request.
    fn run_workload(&self) {
        let (cluster, node) = (&self.cluster, self.cluster.node(2));
        cluster.retry(2, &format!("cluster drain {}", cluster.id(2)));
        let mut command = node.command_of("sh");
        for listener in ["amqp", "fila", "firemq", "amaquet", "amaquet-native"] {
            let variable = listener.to_uppercase().replace('-', "_");
            command.env(variable, node.address(listener).rsplit_once(':').unwrap().1);
        }
        command
            .env("TANDA", &cluster.program)
            .current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."))
            .arg("crates/cli/tests/cluster/upgrade/workload.sh");
        assert!(command.status().unwrap().success());
    }

    fn fail_over(&mut self) {
        let traffic = Traffic::start(&self.cluster, 100);
        traffic.wait_for_progress();
        for (queue, index) in [("amqp", 0), ("amqp", 1), ("fila", 0), ("fila", 1)] {
            let line = format!("cluster move {queue} {}", self.cluster.id(index));
            self.cluster.retry(2, &line);
        }
        self.cluster.cut(1, Cut::Inbound);
        self.cluster.retry(2, "queue show amqp");
        self.cluster.heal();
        for stop in [Cluster::kill, |it: &mut Cluster, index| {
            assert!(it.terminate(index).success())
        }] {
            let leader = self.cluster.leader();
            stop(&mut self.cluster, leader);
            traffic.update_addresses(&self.cluster);
            traffic.wait_for_progress();
            self.join(leader);
            self.cluster.wait_until_formed();
        }
    }

    /// The node's address first belongs to another cluster, and then to a node that is removed.
    fn replace_node(&mut self) {
        self.cluster.wipe(3);
        self.start(3, &["--cluster-join=", "--cluster-init"]);
        self.cluster.retry(3, "queue create other");
        self.cluster.wipe(3);
        self.join(3);
        self.cluster.wait_until_formed();
        let line = format!("cluster remove {} --yes", self.cluster.id(3));
        self.cluster.retry(2, &line);
        self.cluster.wait_for_exit(3);
    }
}
