//! The liveness phase: only a majority is healed, and every group with a healthy majority must
//! serve the clients of the healthy nodes (`docs/development/internals/simulator.md`).

mod client;
mod minority;

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::{GroupId, Millis};

use self::client::LivenessClient;
pub(crate) use self::minority::Minority;
use crate::coverage::{CheckCounter, Skippable};
use crate::failure::{Check, ensure};
use crate::host::{Hosts, MemberSettings};
use crate::random::Random;
use crate::{Canary, Options};

const NAME: &str = "a healthy majority serves";
/// The checks begin after this time.
const RECOVERY_MS: u64 = 30_000;
/// Long enough for an unfit node to get a leadership back.
pub(crate) const DURATION_MS: u64 = 75_000;
/// The longest time without a confirm or a delivery.
const STALL_MS_MAX: u64 = 10_000;

pub(crate) struct Liveness {
    /// One queue for each data group.
    pub(crate) queues: Vec<String>,
    pub(crate) random: Random,
    clients: Vec<LivenessClient>,
    /// The groups that have lacked a healthy majority at some time.
    exempt: BTreeSet<GroupId>,
}

impl Liveness {
    /// One run in four of those with data groups has this phase.
    pub(crate) fn draw(seed: u64, options: &Options, settings: MemberSettings) -> Option<Self> {
        let mut random = Random::stream(seed, "liveness");
        let is_drawn = random.one_in(4) && options.canary == Canary::None;
        let is_wanted = is_drawn
            || options.checks_liveness
            || matches!(
                options.canary,
                Canary::UnfitLeaders | Canary::UnpausedBackups
            );
        let groups = settings.hosts * usize::from(settings.shards);
        (is_wanted && options.is_cluster && groups > 0).then(|| Self {
            queues: (0..groups).map(|it| format!("live-{it}")).collect(),
            random,
            clients: Vec::new(),
            exempt: BTreeSet::new(),
        })
    }

    /// Connects a client for each queue to each healthy node.
    pub(crate) fn connect(&mut self, hosts: &mut Hosts, minority: &Minority) {
        for host in minority.healthy() {
            let connect = |queue: &String| LivenessClient::connect(hosts, host, queue);
            self.clients.extend(self.queues.iter().filter_map(connect));
        }
    }

    /// `time` counts from the start of the phase.
    pub(crate) fn step(&mut self, hosts: &mut Hosts, time: Millis) {
        self.clients.iter_mut().for_each(|it| it.step(hosts, time));
    }

    /// `groups` has the group of each queue that is not moving.
    pub(crate) fn check(
        &mut self,
        hosts: &mut Hosts,
        minority: &Minority,
        groups: &BTreeMap<String, GroupId>,
        time: Millis,
        checks: &CheckCounter,
    ) -> Check {
        self.exempt.extend(minority.groups_without_majority(hosts));
        for client in self.clients.iter().filter(|_| time.0 >= RECOVERY_MS) {
            let group = groups.get(&client.queue);
            let is_exempt = self.exempt.contains(&GroupId::META)
                || group.map_or(!self.exempt.is_empty(), |it| self.exempt.contains(it));
            if checks.skips(Skippable::LIVENESS, is_exempt) {
                continue;
            }
            let last = client.confirmed_at.min(client.delivered_at);
            ensure(last.until(time) <= STALL_MS_MAX, NAME, || {
                format!("at {time:?}, {client:?} of {group:?} has stalled beside {minority:?}")
            })?;
        }
        Ok(())
    }

    pub(crate) fn disconnect(&mut self, hosts: &mut Hosts) {
        self.clients.drain(..).for_each(|it| it.disconnect(hosts));
    }
}
