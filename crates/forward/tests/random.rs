//! Random clients on every node, under handovers, crashes and network faults.

use crate::cluster::{Cluster, NODES};
use crate::requests::queue;
use crate::worker::{Faults, Ledger, PREFETCH, Worker};

const SEEDS: u64 = 12;
const STEPS: usize = 1500;

struct Run {
    it: Cluster,
    workers: Vec<Worker>,
    ledger: Ledger,
    faults: Faults,
    is_paused: bool,
}

impl Run {
    fn new(seed: u64, faults: Faults) -> Self {
        let mut it = Cluster::new(seed);
        let admin = it.connect(0);
        it.call(admin, admin.declare(1, queue("q")));
        let workers = (0..2 * NODES).map(|n| Worker::new(&mut it, n % NODES, faults));
        Self {
            workers: workers.collect(),
            it,
            ledger: Ledger::default(),
            faults,
            is_paused: false,
        }
    }

    fn step(&mut self, mut act: impl FnMut(&mut Worker, &mut Cluster, &mut Ledger)) {
        self.it.step();
        for worker in &mut self.workers {
            worker.read(&mut self.it, &mut self.ledger);
            act(worker, &mut self.it, &mut self.ledger);
        }
    }

    fn inject_fault(&mut self) {
        let (it, is_long) = (&mut self.it, self.faults == Faults::Any);
        let (node, roll) = (it.dice.below(NODES), it.dice.below(1000));
        if it.lead.is_none() {
            if roll < if is_long { 4 } else { 100 } {
                it.elect(node);
            }
            return;
        }
        self.is_paused = self.is_paused && !it.try_close(node);
        match roll {
            0..8 => {
                it.pause();
                self.is_paused = true;
            }
            8..20 => it.lead.as_ref().unwrap().engine.assert_invariants(),
            _ if self.faults == Faults::Handovers => {}
            20..26 => {
                it.crash();
                self.is_paused = false;
            }
            26..36 => it.faults = [0, 0, 5, 30][it.dice.below(4)],
            36..46 => it.is_stalled = true,
            46..146 => it.is_stalled = false,
            146..152 if is_long => it.is_cut[node] ^= true,
            _ => {}
        }
    }

    /// Ends the faults, and consumes everything.
    fn drain(&mut self) {
        let it = &mut self.it;
        (it.faults, it.is_stalled, it.is_cut) = (0, false, [false; NODES]);
        if it.lead.is_none() {
            it.elect(0);
        } else if self.is_paused {
            it.hand_over(0);
        }
        // A silent session ends after 2 s, and its grace after 5 s more.
        for step in 0..1000 {
            self.step(|worker, it, ledger| {
                worker.subscribe(it);
                worker.ack_all(it, ledger);
                if step % 10 == 0 && step < 900 {
                    worker.pop(it);
                }
            });
        }
    }

    fn check(mut self) -> usize {
        let ledger = &self.ledger;
        let lost = (ledger.confirmed.iter()).find(|it| !ledger.received.contains_key(*it));
        assert_eq!(lost, None, "a confirmed write was lost");
        let executed = (ledger.not_executed.iter()).find(|it| ledger.received.contains_key(*it));
        assert_eq!(executed, None, "a refused write was executed");
        assert!(self.workers.iter().all(Worker::is_answered));
        assert_eq!(
            self.it
                .lead
                .as_ref()
                .unwrap()
                .engine
                .status()
                .segments()
                .count(),
            0
        );

        let names: Vec<_> = (0..20).map(|n| format!("last {n}")).collect();
        (self.it).fill("q", &names.iter().map(String::as_str).collect::<Vec<_>>());
        self.step(|_, _, _| {});
        for worker in &self.workers {
            assert_eq!(worker.unacked(), PREFETCH as usize, "credit of {worker:?}");
        }
        self.it.crash();
        self.ledger.unknown
    }
}

/// Returns the number of unknown outcomes.
fn run_seeds(faults: Faults) -> usize {
    let run = |seed| {
        let mut run = Run::new(seed, faults);
        for _ in 0..STEPS {
            run.inject_fault();
            run.step(Worker::act);
        }
        run.drain();
        run.check()
    };
    let checked = |seed| {
        let result = std::panic::catch_unwind(|| run(seed));
        result.unwrap_or_else(|_| panic!("seed {seed} failed"))
    };
    (0..SEEDS).map(checked).sum()
}

#[test]
fn clients_do_not_notice_planned_handovers() {
    assert_eq!(run_seeds(Faults::Handovers), 0);
}

#[test]
fn consumers_keep_their_messages_through_crashes_and_packet_loss() {
    assert!(run_seeds(Faults::WithinGrace) > 0);
}

#[test]
fn long_outages_lose_nothing_confirmed_and_repeat_no_write() {
    assert!(run_seeds(Faults::Any) > 0);
}
