//! `make soak`: three nodes under steady load and one fault after another. Nothing confirmed is
//! lost, and every client continues after each fault. Each profile adds its own load and checks.
#![expect(clippy::print_stdout, reason = "a long test reports its progress")]

mod cloud;
mod steady;
mod usage;

use std::{
    env,
    fs::{self, File},
    io::Write,
    path::Path,
    thread,
    time::{Duration, Instant},
};

use rustix::process::Signal;

use self::usage::{History, RESOURCES};
use super::{
    harness::{Cluster, Cut},
    traffic::{self, Traffic},
};

const NODES: usize = 3;
/// Faults end during an election, after it, and after leases and the retained log have run out.
const FAULT_SECONDS: [u64; 5] = [6, 1, 12, 3, 8];
const CALM_SECONDS: u64 = 8;

/// With the defaults, these would fill for most of the run, which looks like a leak.
const OPTIONS: [&str; 4] = [
    "--snapshot-bytes=8MiB",
    "--cluster-log-retention=8MiB",
    "--memory-log-cache=16MiB",
    "--queue-dedup-window=1m",
];

#[derive(Clone, Copy, Debug)]
enum Fault {
    Kill,
    Pause,
    Move,
    Isolate,
    Terminate,
    CutOneLink,
    Drain,
}

const FAULTS: [Fault; 7] = [
    Fault::Kill,
    Fault::Pause,
    Fault::Move,
    Fault::Isolate,
    Fault::Terminate,
    Fault::CutOneLink,
    Fault::Drain,
];

struct Soak {
    traffic: Traffic,
    cluster: Cluster,
    began: Instant,
    duration: Duration,
    histories: [History; NODES],
    samples: File,
}

impl Soak {
    /// Starts the first three nodes of `cluster`, and then the clients.
    fn start(mut cluster: Cluster, start_traffic: impl FnOnce(&Cluster) -> Traffic) -> Self {
        let duration = env::var("TANDA_SOAK_DURATION").unwrap_or_else(|_| "30m".to_owned());
        let duration = tanda_text::parse_duration(&duration).unwrap_or_else(|error| {
            panic!("the duration {duration:?}: {error}; use 90s, 30m or 2h")
        });
        let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("soak");
        drop(fs::remove_dir_all(&dir));
        fs::create_dir_all(&dir).unwrap();
        println!("samples and logs are in {}", dir.display());
        let mut samples = File::create(dir.join("samples.csv")).unwrap();
        let resources = RESOURCES.map(|it| it.name).join(",");
        writeln!(samples, "second,confirmed,index,{resources}").unwrap();
        // The nodes inherit this. Huge pages keep freed memory resident, which hides a small leak.
        #[cfg(target_os = "linux")]
        rustix::thread::disable_transparent_huge_pages(true).unwrap();
        if let Some(program) = env::var_os("TANDA_BROKER") {
            cluster.program = program.into();
        }
        cluster.log_dir = Some(dir);
        cluster.options = OPTIONS.map(str::to_owned).into();
        (0..NODES).for_each(|index| cluster.start_node(index, &[]));
        cluster.wait_until_formed();
        Self {
            traffic: start_traffic(&cluster),
            cluster,
            began: Instant::now(),
            duration,
            histories: Default::default(),
            samples,
        }
    }

    /// Injects faults until the run's time is over, and each kind at least once.
    fn run_faults(&mut self) {
        let mut round = 0;
        while self.began.elapsed() < self.duration || round < FAULTS.len() {
            self.inject(round);
            self.cluster.wait_until_formed();
            self.sample_for(CALM_SECONDS);
            self.traffic.wait_for_progress();
            round += 1;
        }
        let (rate, seconds) = (self.rate(), self.seconds());
        println!("{round} faults in {seconds} s, at {rate} confirmed messages per second");
    }

    /// Ends the run. `rate_min` is the least average of confirmed messages per second.
    fn check(self, rate_min: usize) {
        let rate = self.rate();
        println!("{}", self.traffic.check(&self.cluster));
        self.cluster.assert_no_bug_logged();
        assert!(rate >= rate_min, "the rate {rate} is below {rate_min}");
    }

    /// Starts a fault, waits, and ends it.
    fn inject(&mut self, round: usize) {
        let fault = FAULTS[round % FAULTS.len()];
        let seconds = FAULT_SECONDS[round % FAULT_SECONDS.len()];
        let [victim, other] = self.victims(fault, round);
        self.report_progress(&format!("{fault:?} at index {victim} for {seconds} s"));
        let (id, queues) = (self.cluster.id(victim), traffic::queues());
        let cluster = &mut self.cluster;
        match fault {
            Fault::Kill => cluster.kill(victim),
            Fault::Terminate => assert!(cluster.terminate(victim).success()),
            Fault::Pause => cluster.node(victim).signal(Signal::STOP),
            Fault::Isolate => cluster.cut(victim, Cut::Both),
            Fault::CutOneLink => cluster.cut(victim, Cut::Peer(other)),
            Fault::Drain => drop(cluster.retry(other, &format!("cluster drain {id}"))),
            Fault::Move => {
                let mut queues = queues.iter().cycle().skip(round).take(queues.len());
                if let Some(queue) = queues.find(|it| cluster.leader_of(it) != victim) {
                    cluster.retry(other, &format!("cluster move {queue} {id}"));
                }
            }
        }
        self.traffic.update_addresses(cluster);
        self.sample_for(seconds);
        let cluster = &mut self.cluster;
        match fault {
            Fault::Kill | Fault::Terminate => cluster.start_node(victim, &[]),
            Fault::Pause => cluster.node(victim).signal(Signal::CONT),
            Fault::Isolate | Fault::CutOneLink => cluster.heal(),
            Fault::Drain => drop(cluster.retry(other, &format!("cluster drain {id} --cancel"))),
            Fault::Move => {}
        }
        self.traffic.update_addresses(cluster);
    }

    /// A restart would hide a leak, so the node at index 0 has none. Losing a leadership would hide
    /// a leak of the engine, so that node has no fault at all in the last third of the run.
    fn victims(&self, fault: Fault, round: usize) -> [usize; 2] {
        let is_late = self.began.elapsed() > self.duration * 2 / 3;
        let first = usize::from(is_late || matches!(fault, Fault::Kill | Fault::Terminate));
        [round, round + 1].map(|it| first + it % (NODES - first))
    }

    fn sample_for(&mut self, seconds: u64) {
        for _ in 0..seconds {
            thread::sleep(Duration::from_secs(1));
            let (second, confirmed) = (self.seconds(), self.traffic.counts().confirmed);
            for index in self.cluster.running().take_while(|index| *index < NODES) {
                let (pid, dir) = (self.cluster.node(index).pid(), self.cluster.data_dir(index));
                let usage = usage::measure(pid, &dir)
                    .unwrap_or_else(|| panic!("the node at index {index} has exited"));
                let values = usage.map(|it| it.to_string()).join(",");
                writeln!(self.samples, "{second},{confirmed},{index},{values}").unwrap();
                self.histories[index].0.push((second, usage));
            }
        }
    }

    fn report_progress(&self, next: &str) {
        let backlog = self.traffic.counts().missing;
        print!(
            "{:>4} s: {}/s, backlog {backlog}",
            self.seconds(),
            self.rate()
        );
        for (number, resource) in RESOURCES.iter().enumerate() {
            let latest = self.histories.iter().filter_map(|it| it.0.last());
            let values: Vec<_> = latest.map(|it| it.1[number]).collect();
            print!(", {} {values:?}", resource.name);
        }
        println!("; {next}");
    }

    /// Prints the trends, and returns whether all are level.
    fn report_levels(&self) -> bool {
        let mut is_level = true;
        println!("resource    index  early   late  limit   peak");
        for (number, resource) in RESOURCES.iter().enumerate() {
            for (index, history) in self.histories.iter().enumerate() {
                let trend = history.trend(number, self.seconds());
                is_level &= trend.as_ref().is_some_and(|it| it.is_level());
                print!("{:<11} {index:>5} ", resource.name);
                match trend {
                    Some(it) => println!("{:6}{:7}{:7}{:7}", it.early, it.late, it.limit, it.peak),
                    None => println!("too few samples"),
                }
            }
        }
        is_level
    }

    fn seconds(&self) -> u64 {
        self.began.elapsed().as_secs()
    }

    fn rate(&self) -> usize {
        let millis = usize::try_from(self.began.elapsed().as_millis()).unwrap();
        self.traffic.counts().confirmed * 1000 / millis.max(1)
    }
}
