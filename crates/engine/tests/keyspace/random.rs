//! Random histories: every reply matches the model, also after a restart from the log or from a
//! snapshot taken in slices between commands.

use std::collections::BTreeMap;

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng as _, SeedableRng as _};
use tanda_model::{
    AddedPart, Condition, IndexRange, KeyType, KvOp, KvRead, KvWrite, ListSide, Lsn, Millis,
    RankingPart, RankingSpan, RemovedPart, ReplyTo,
};

use super::model::{Model, show};
use super::world::{START, World, datum};

struct Random(SplitMix64);

impl Random {
    fn below(&mut self, n: u64) -> u64 {
        self.0.next_u64() % n
    }

    fn chance(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    fn name(&mut self, of: &str, n: u64) -> Box<str> {
        format!("{of}{}", self.below(n)).into()
    }

    fn small(&mut self) -> i64 {
        i64::try_from(self.below(9)).unwrap() - 4
    }

    fn ttl(&mut self) -> Option<u64> {
        self.chance(30).then(|| 1 + self.below(40))
    }

    fn places(&mut self) -> IndexRange {
        IndexRange {
            start: self.small(),
            stop: self.small(),
        }
    }

    fn side(&mut self) -> ListSide {
        if self.chance(50) {
            ListSide::Front
        } else {
            ListSide::Back
        }
    }

    fn names(&mut self) -> Vec<Box<str>> {
        (0..self.below(4)).map(|_| self.name("m", 5)).collect()
    }

    fn read(&mut self) -> KvRead {
        match self.below(14) {
            0 => KvRead::Exists,
            1 => KvRead::Kind,
            2 => KvRead::Ttl,
            3 => KvRead::Value,
            4 => KvRead::Counter,
            5 => KvRead::Field(self.name("f", 4)),
            6 => KvRead::Fields,
            7 => KvRead::Items(self.places()),
            8 => KvRead::Contains(self.name("m", 5)),
            9 => KvRead::Members,
            10 => KvRead::Score(self.name("m", 5)),
            11 => KvRead::Rank {
                member: self.name("m", 5),
                reverse: self.chance(50),
            },
            12 => KvRead::Range(RankingPart {
                span: if self.chance(50) {
                    RankingSpan::Ranks(self.places())
                } else {
                    let (min, max) = (self.small(), self.small());
                    let of = |it: i64| f64::from(i32::try_from(it).unwrap());
                    RankingSpan::Scores {
                        min: of(min),
                        max: of(max),
                    }
                },
                reverse: self.chance(50),
                limit: self.chance(30).then(|| self.below(4)),
            }),
            _ => KvRead::Length(match self.below(4) {
                0 => KeyType::Map,
                1 => KeyType::List,
                2 => KeyType::Set,
                _ => KeyType::Ranking,
            }),
        }
    }

    fn write(&mut self) -> KvWrite {
        match self.below(24) {
            0 => KvWrite::Delete,
            1 => KvWrite::Expire {
                ttl_ms: 1 + self.below(40),
            },
            2 => KvWrite::Persist,
            3 => KvWrite::Rename {
                to: self.name("k", 6),
            },
            4 | 5 => KvWrite::SetValue {
                value: datum(&self.name("v", 9)),
                ttl_ms: self.ttl(),
                condition: Condition {
                    if_absent: self.chance(20),
                    if_version: self.chance(30).then(|| self.below(4)),
                },
            },
            6 => KvWrite::DeleteValue {
                if_version: self.chance(50).then(|| self.below(4)),
            },
            7 => KvWrite::SwapValue {
                value: datum(&self.name("v", 9)),
                ttl_ms: self.ttl(),
            },
            8 => KvWrite::AddCounter {
                by: if self.chance(10) {
                    i64::MAX
                } else {
                    self.small()
                },
                ttl_ms: self.ttl(),
            },
            9 => KvWrite::SetCounter {
                value: self.small(),
                ttl_ms: self.ttl(),
            },
            10 => KvWrite::RenewLock {
                token: self.below(6),
                ttl_ms: 1 + self.below(40),
            },
            11 => KvWrite::ReleaseLock {
                token: self.below(6),
            },
            12..20 => {
                let part = self.part();
                let ttl_ms = self.ttl();
                KvWrite::Add { part, ttl_ms }
            }
            20 => KvWrite::Remove(RemovedPart::Field(self.name("f", 4))),
            21 => KvWrite::Remove(RemovedPart::ItemsBut(self.places())),
            22 => KvWrite::Remove(RemovedPart::Members(self.names())),
            _ => KvWrite::Remove(RemovedPart::Score(self.name("m", 5))),
        }
    }

    fn part(&mut self) -> AddedPart {
        match self.below(6) {
            0 => AddedPart::Field {
                field: self.name("f", 4),
                value: datum(&self.name("v", 9)),
            },
            1 => AddedPart::ToField {
                field: self.name("n", 3),
                by: self.small(),
            },
            2 | 3 => AddedPart::Items {
                values: (0..self.below(4))
                    .map(|_| datum(&self.name("i", 99)))
                    .collect(),
                side: self.side(),
            },
            4 => AddedPart::Members(self.names()),
            _ => AddedPart::Score {
                member: self.name("m", 5),
                score: f64::from(i32::try_from(self.small()).unwrap()),
            },
        }
    }

    fn op(&mut self) -> KvOp {
        let key = self.name("k", 6);
        match self.below(10) {
            0..3 => KvOp::Read {
                key,
                read: self.read(),
            },
            3 => KvOp::Pop {
                key,
                side: self.side(),
                wait_ms: self.below(3) * 20,
            },
            4 => KvOp::Acquire {
                key,
                ttl_ms: 1 + self.below(30),
                wait_ms: self.below(3) * 20,
            },
            _ => KvOp::Write {
                key,
                write: self.write(),
            },
        }
    }
}

struct Capture {
    at: Lsn,
    records: Vec<Vec<u8>>,
    done: bool,
}

struct Run {
    world: World,
    model: Model,
    random: Random,
    capture: Option<Capture>,
    asked: Vec<ReplyTo>,
    /// The highest version that each name has had.
    versions: BTreeMap<Box<str>, u64>,
    /// Number of restarts from a snapshot.
    captured: u32,
}

impl Run {
    fn compare(&mut self, what: &str) {
        let answers = self.world.taken();
        let replies = answers.iter().map(|it| (it.reply.token, show(&it.outcome)));
        let replies: Vec<_> = replies.collect();
        assert_eq!(replies, self.model.replies, "{what}");
    }

    fn step(&mut self) {
        match self.random.below(40) {
            0 | 1 => {
                let ms = self.random.below(30);
                self.world.go(ms);
                self.model.go(ms);
                self.compare("time");
            }
            2 => {
                let at = self.random.below(self.asked.len() as u64 + 1);
                let asked = self.asked.get(usize::try_from(at).unwrap()).copied();
                if let Some(reply) = asked {
                    self.world.cancel(reply);
                    self.model.cancel(reply.token);
                    self.compare("cancel");
                }
            }
            3 if self.capture.is_none() => {
                let now = Millis(self.world.now);
                let at = self.world.engine.begin_snapshot(now, &self.world.log);
                let records = Vec::new();
                let done = false;
                self.capture = Some(Capture { at, records, done });
            }
            4..8 => {
                let budget = usize::try_from(1 + self.random.below(6)).unwrap();
                if let Some(capture) = self.capture.as_mut().filter(|it| !it.done) {
                    let engine = &mut self.world.engine;
                    capture.done = engine.snapshot_slice(budget, &mut capture.records);
                }
            }
            8 if self.random.chance(30) => self.restart(),
            _ => {
                let op = self.random.op();
                let reply = self.ask(&op);
                self.asked.push(reply);
                self.model.now = self.world.now;
                self.model.ask(reply.token, &op);
                self.compare(&format!("{op:?}"));
            }
        }
    }

    /// Sends a command, and checks that a write gives no name a version that it has had.
    fn ask(&mut self, op: &KvOp) -> ReplyTo {
        let name = match op {
            KvOp::Write {
                write: KvWrite::Rename { to },
                ..
            } => to,
            KvOp::Write { key, .. } | KvOp::Pop { key, .. } | KvOp::Acquire { key, .. } => key,
            _ => return self.world.ask(1, op.clone()),
        };
        let before = self.world.version(name);
        let reply = self.world.ask(1, op.clone());
        if let Some(version) = self.world.version(name) {
            let highest = self.versions.insert(name.clone(), version).max(before);
            assert!(Some(version) == before || Some(version) > highest, "{op:?}");
            self.model.version_given = version;
        }
        reply
    }

    fn restart(&mut self) {
        let before = self.world.everything();
        let token = self.world.token();
        self.world = self.world.restarted();
        self.world.set_token(token);
        assert_eq!(self.world.everything(), before, "after a restart");
        if let Some(capture) = self.finished_capture() {
            let mut records: Vec<_> = capture.records.into_iter().map(|it| (Lsn(1), it)).collect();
            assert_eq!(
                World::started(&records, self.world.now).everything(),
                self.world.restarted_at(capture.at).everything(),
                "after a restore of the snapshot alone"
            );
            // The keys in a snapshot of an earlier release may be newer than its position.
            let mut newer = self.world.snapshot();
            let log = self.world.log.0.iter().filter(|(at, _)| *at >= capture.at);
            records.extend(log.clone().cloned());
            newer.extend(log.cloned());
            assert_eq!(World::started(&newer, self.world.now).everything(), before);
            let mut captured = World::started(&records, self.world.now);
            assert_eq!(
                captured.everything(),
                before,
                "after a restart from a snapshot"
            );
            self.captured += 1;
            // Monotonic counters are restored too, so later replies match.
            captured.log = std::mem::take(&mut self.world.log);
            captured.set_token(self.world.token());
            self.world = captured;
        }
        self.model.restart();
        // Startup removes expired keys.
        self.model.go(0);
    }

    fn finished_capture(&mut self) -> Option<Capture> {
        let capture = self.capture.take()?;
        capture.done.then_some(capture)
    }
}

#[test]
fn random_histories_match_the_model() {
    let seeds = if cfg!(debug_assertions) {
        400_u32
    } else {
        4_000
    };
    let mut captured = 0;
    for seed in 0..seeds {
        let mut run = Run {
            world: World::new(),
            model: Model::at(START),
            random: Random(SplitMix64::seed_from_u64(seed.into())),
            capture: None,
            asked: Vec::new(),
            versions: BTreeMap::new(),
            captured: 0,
        };
        let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            for _ in 0..250 {
                run.step();
            }
            run.restart();
        }));
        assert!(outcome.is_ok(), "seed {seed}");
        captured += run.captured;
    }
    assert!(captured > seeds / 4, "{captured} restarts from snapshots");
}
