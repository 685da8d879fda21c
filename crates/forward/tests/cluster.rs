//! Three forwarders, a leader, and the network between them.

use std::collections::BTreeMap;

use rand_xoshiro::Xoshiro256PlusPlus;
use rand_xoshiro::rand_core::{Rng, SeedableRng};
use tanda_forward::{Forwarder, Leader};
use tanda_model::{ConnId, ConnLimits, ConnRequest, Event, Millis, NodeId, Request};

use crate::leader::{Lead, Log};

pub(crate) const NODES: usize = 3;
const STEP_MS: u64 = 10;

/// A connection. The nodes use the same IDs, so they always collide.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Client {
    pub(crate) node: usize,
    pub(crate) conn: ConnId,
}

pub(crate) struct Dice(Xoshiro256PlusPlus);

impl Dice {
    pub(crate) fn new(seed: u64) -> Self {
        Self(Xoshiro256PlusPlus::seed_from_u64(seed))
    }

    pub(crate) fn below(&mut self, end: usize) -> usize {
        self.0.next_u32() as usize % end
    }
}

/// An encoded packet.
#[derive(Clone)]
pub(crate) struct Flight {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) is_upstream: bool,
    pub(crate) bytes: Vec<u8>,
}

pub(crate) struct Cluster {
    pub(crate) now: Millis,
    pub(crate) dice: Dice,
    pub(crate) forwarders: Vec<Forwarder>,
    pub(crate) lead: Option<Lead>,
    pub(crate) network: Vec<Flight>,
    /// The nodes whose links drop everything.
    pub(crate) is_cut: [bool; NODES],
    /// Of a thousand packets, this many are lost, and as many repeated and delayed.
    pub(crate) faults: usize,
    /// The packets that arrive per step.
    pub(crate) packets_max: usize,
    /// The leader commits nothing.
    pub(crate) is_stalled: bool,
    /// The log while there is no leader.
    log: Log,
    term: u64,
    conns: [u64; NODES],
    events: BTreeMap<Client, Vec<Event>>,
}

pub(crate) const fn node_id(node: usize) -> NodeId {
    NodeId(node as u64 + 1)
}

impl Cluster {
    /// Node 0 leads.
    pub(crate) fn new(seed: u64) -> Self {
        let mut cluster = Self {
            now: Millis(1_000_000),
            dice: Dice::new(seed),
            forwarders: (0..NODES).map(|_| Forwarder::new(seed)).collect(),
            lead: None,
            network: Vec::new(),
            is_cut: [false; NODES],
            faults: 0,
            packets_max: usize::MAX,
            is_stalled: false,
            log: Log::default(),
            term: 0,
            conns: [0; NODES],
            events: BTreeMap::new(),
        };
        cluster.elect(0);
        cluster
    }

    pub(crate) fn connect(&mut self, node: usize) -> Client {
        self.conns[node] += 1;
        let conn = ConnId(self.conns[node]);
        let limits = ConnLimits {
            outbound_bytes_max: 4096,
            subscriptions_max: 16,
        };
        let client = Client { node, conn };
        self.send(client, Request::Conn(conn, ConnRequest::Connect(limits)));
        client
    }

    pub(crate) fn send(&mut self, client: Client, request: Request) {
        self.forwarders[client.node].on_request(self.now, request);
    }

    pub(crate) fn take_events(&mut self, client: Client) -> Vec<Event> {
        self.events.remove(&client).unwrap_or_default()
    }

    pub(crate) fn elect(&mut self, node: usize) {
        self.term += 1;
        let log = core::mem::take(&mut self.log);
        self.lead = Some(Lead::start(self.now, node, self.term, log));
    }

    /// The leader stops, and any part of the uncommitted records survives.
    pub(crate) fn crash(&mut self) {
        let mut lead = self.lead.take().unwrap();
        lead.assert_replicated(self.now);
        let kept = self.dice.below(lead.log.len() - lead.committed + 1);
        lead.log.truncate(lead.committed + kept);
        self.log = lead.log;
    }

    pub(crate) fn pause(&mut self) {
        self.lead.as_mut().unwrap().gateway.pause(self.now);
    }

    /// Completes a planned handover, if the gateway is quiet. The forwarders see the next term
    /// before the last packets.
    pub(crate) fn try_close(&mut self, next: usize) -> bool {
        let Some(lead) = self.lead.as_mut().filter(|it| it.gateway.is_quiet()) else {
            return false;
        };
        lead.commit(lead.log.len());
        lead.gateway.close(self.now);
        self.send_downstream();
        self.crash();
        self.elect(next);
        true
    }

    pub(crate) fn hand_over(&mut self, next: usize) {
        self.pause();
        let closes = (0..1000).any(|_| {
            self.step();
            self.try_close(next)
        });
        assert!(closes, "the gateway never becomes quiet");
        self.settle();
    }

    pub(crate) fn fail_over(&mut self, next: usize) {
        self.crash();
        self.wait(100);
        self.elect(next);
        self.settle();
    }

    /// Runs for a few round trips.
    pub(crate) fn settle(&mut self) {
        self.wait(12 * STEP_MS);
    }

    pub(crate) fn wait(&mut self, ms: u64) {
        for _ in 0..ms / STEP_MS {
            self.step();
        }
    }

    pub(crate) fn step(&mut self) {
        self.now = self.now.after_ms(STEP_MS);
        let now = self.now;
        for (node, forwarder) in self.forwarders.iter_mut().enumerate() {
            let leader = self.lead.as_ref().map(|it| Leader {
                id: node_id(it.node),
                term: it.term,
                is_local: it.node == node,
            });
            forwarder.set_leader(now, leader);
        }
        self.deliver();
        for node in 0..NODES {
            self.run_forwarder(node);
        }
        if let Some(lead) = &mut self.lead {
            // The records of this step commit in the next.
            let records = lead.log.len();
            lead.run(now);
            if !self.is_stalled {
                lead.commit(records);
            }
            self.send_downstream();
        }
    }

    fn run_forwarder(&mut self, node: usize) {
        let forwarder = &mut self.forwarders[node];
        forwarder.run(self.now);
        while let Some((to, packet)) = forwarder.take_upstream() {
            let to = usize::try_from(to.0).unwrap() - 1;
            if to != node {
                self.network.push(Flight {
                    from: node,
                    to,
                    is_upstream: true,
                    bytes: postcard::to_vec(&packet).unwrap(),
                });
            } else if let Some(lead) = self.lead.as_mut().filter(|it| it.node == node) {
                lead.gateway.on_upstream(self.now, node_id(node), packet);
            }
        }
        assert!(forwarder.next_deadline().is_none_or(|at| at > self.now));
        let mut events = Vec::new();
        forwarder.drain_events(&mut events);
        for (conn, event) in events {
            let client = Client { node, conn };
            self.events.entry(client).or_default().push(event);
        }
    }

    fn send_downstream(&mut self) {
        let lead = self.lead.as_mut().unwrap();
        while let Some((to, packet)) = lead.gateway.take_downstream() {
            let (from, to) = (lead.node, usize::try_from(to.0).unwrap() - 1);
            if to == from {
                self.forwarders[to].on_downstream(self.now, node_id(from), packet);
                continue;
            }
            self.network.push(Flight {
                from,
                to,
                is_upstream: false,
                bytes: postcard::to_vec(&packet).unwrap(),
            });
        }
    }

    fn deliver(&mut self) {
        let mut arrived = BTreeMap::new();
        for it in core::mem::take(&mut self.network) {
            assert!(it.bytes.len() <= 257 << 10);
            let count: &mut usize = arrived.entry((it.from, it.to)).or_default();
            *count += 1;
            let fault = self.dice.below(1000).checked_div(self.faults);
            if self.is_cut[it.from] || self.is_cut[it.to] || fault == Some(0) {
                continue;
            }
            if *count > self.packets_max || fault == Some(1) {
                self.network.push(it);
                continue;
            }
            if fault == Some(2) {
                self.network.push(it.clone());
            }
            self.receive(&it);
        }
    }

    pub(crate) fn receive(&mut self, it: &Flight) {
        if !it.is_upstream {
            let packet = postcard::from_bytes(&it.bytes).unwrap();
            self.forwarders[it.to].on_downstream(self.now, node_id(it.from), packet);
        } else if let Some(lead) = self.lead.as_mut().filter(|lead| lead.node == it.to)
            && let Ok(packet) = postcard::from_bytes(&it.bytes)
        {
            lead.gateway.on_upstream(self.now, node_id(it.from), packet);
        }
    }
}
