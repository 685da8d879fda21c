//! Ends recovery by deriving the leader state from the replicated state.

use std::collections::VecDeque;

use tanda_model::{CLUSTER_VERSION_MIN, EngineConfig, Millis, ReplayError};

use crate::leader::activate::Activator;
use crate::leader::admin::closing::ClosedQueues;
use crate::leader::admin::vhost_deletion::{VhostDeletions, VhostSlice, marked_vhosts};
use crate::leader::admin::waiting::WaitingDeclarations;
use crate::leader::attach::timers::Grace;
use crate::leader::cleanup::DeletedQueues;
use crate::leader::consumers::Consumers;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::dead_letter::departures::Departures;
use crate::leader::deferred::DeferredReplies;
use crate::leader::delivery::trim::Trimmer;
use crate::leader::enqueue::Inbound;
use crate::leader::enqueue::message_ids::MessageIds;
use crate::leader::groups::calls::Calls;
use crate::leader::groups::catalog_sync::sharing::Sharing;
use crate::leader::groups::dead_letters::orphans::OrphanSchedule;
use crate::leader::groups::dead_letters::relay::Relays;
use crate::leader::groups::moves::copy::Transfers;
use crate::leader::groups::moves::table::Moves;
use crate::leader::groups::placement::directory::{Directory, Placements};
use crate::leader::host::pickup::TakenVersions;
use crate::leader::inspect::sample_changes::SampleDigests;
use crate::leader::policy::Policies;
use crate::leader::routing::RouteScratch;
use crate::leader::schedules::ScheduleScratch;
use crate::leader::script::Scripts;
use crate::leader::settle::outcome::SettleScratch;
use crate::leader::store::QueueStore;
use crate::leader::store::guard::Guarded;
use crate::leader::store::lease_log::LeaseLog;
use crate::leader::throttle::overrides::OverrideAdmin;
use crate::leader::watch::Watches;
use crate::record::page::encode_page_loaded;
use crate::throttle::groups::grantor::Grantor;
use crate::{Engine, Journal, Replica};

impl Engine {
    /// Makes a replica that has replayed its whole log the leader.
    ///
    /// # Errors
    /// The log contradicts itself, or holds messages of a queue that it does not describe, or a
    /// page with spilled messages cannot be read.
    pub fn start(
        mut replica: Replica,
        now: Millis,
        journal: &mut dyn Journal,
    ) -> Result<Self, ReplayError> {
        let end = journal.end();
        replica.end_replay(end)?;
        let skipped_pages = replica.skipped_pages();

        let [a, _, _, d] = replica.config.seed;
        let mut ids = MessageIds::new(a ^ d.rotate_left(32));
        ids.start_after(replica.newest_time());
        // The log has grown by more than one byte for each page id of earlier runs.
        replica.storage.last_page_id = replica.storage.last_page_id.max(end.0);
        let numbers_used = numbers_used(&replica.config, now, journal);
        // The tokens that the previous leader granted may still be used, and a deposed owner of a
        // throttle may still send what it has leased.
        let keeps_open = replica.config.has_groups;
        let (throttles, granted) = replica.throttles.finish(now, journal.order(), keeps_open);
        let out = &mut Vec::new();
        let cx = &mut Cx { now, journal, out };
        let config = replica.config;
        let mut engine = Self {
            inbound: Inbound::new(ids),
            routes: RouteScratch::default(),
            watches: Watches::new(config.hasher()),
            policies: Policies::compile(&replica.state.parameters),
            schedules: ScheduleScratch::new(&config, now),
            scripts: Scripts::default(),
            replies: DeferredReplies::default(),
            settle_scratch: SettleScratch::default(),
            grace: Grace::default(),
            declarations: WaitingDeclarations::default(),
            operations: VecDeque::default(),
            sample_digests: SampleDigests::default(),
            deleted_queues: DeletedQueues::default(),
            closed: ClosedQueues::default(),
            vhost_deletions: VhostDeletions::default(),
            snapshot: None,
            taken: TakenVersions::default(),
            names_generated: numbers_used,
            is_preparing: false,
            calls: Calls::default(),
            directory: Directory::default(),
            moves: Moves::default(),
            transfers: Transfers::default(),
            sharing: Sharing::new(now),
            relays: Relays::default(),
            grantor: Grantor::default(),
            departures: Departures::default(),
            orphans: OrphanSchedule::resume(&replica.state.orphans),
            core: Guarded::new(LeaderCore {
                consumers: Consumers::new(&config, numbers_used),
                throttles,
                store: QueueStore::new(cx, config, replica.state.into_role(), replica.storage),
            }),
        };
        // Their messages may change from now on, and a later replay may manage to write them.
        for (queue, page) in skipped_pages {
            encode_page_loaded(engine.core.change().record_mut(), queue, now, page);
            engine.core.append(cx);
        }
        if engine.core.config().cluster_version < CLUSTER_VERSION_MIN {
            engine.core.change().agenda_mut().earlier_expiries = Some((Millis(0), 0));
        }
        if engine.core.config().is_replicated {
            engine.watches.eviction.await_watches(now);
        }
        let epoch = cx.journal.order().0;
        engine.calls.epoch = epoch;
        engine.core.change().route_changes_mut().start(epoch);
        throttle_calls!(engine).start(now, granted);

        reconfigurer!(engine).match_exchanges();
        engine.start_queues(cx)?;
        for slot in replica.freed {
            cx.journal.free_page(slot);
        }
        LeaseLog::new(&mut engine.core.change()).write_journaled(cx, replica.journaled);
        engine.run_overdue(cx);
        Ok(engine)
    }

    /// One guard spans all queues, because starting a queue also changes its dead-letter queue,
    /// which may have no schedule yet.
    fn start_queues(&mut self, cx: &mut Cx<'_>) -> Result<(), ReplayError> {
        tenant_pauses!(self).set_timer();
        let core = &mut *self.core.change();
        let vhosts = core.store.topology().vhosts();
        core.throttles.forget_deleted(|it| vhosts.contains_key(&it));
        OverrideAdmin::new(&core.store, &mut core.throttles).start(cx.now);
        for index in 0..core.queues().end() {
            if core.queues().get(index).is_some() {
                Placements::new(core, &mut self.directory).on_queue_added(index);
                Activator::new(core, &mut self.policies, &mut self.scripts, &mut self.grace)
                    .start_queue(cx, index)?;
            }
        }
        Ok(())
    }

    /// Does the work that became due while no engine ran.
    fn run_overdue(&mut self, cx: &mut Cx<'_>) {
        if !self.core.config().is_replicated {
            let transient = remover!(self).delete_transient_exchanges(cx);
            for index in transient {
                // A dead-letter queue is already deleted with its source.
                if self.core.queues().get(index).is_some() {
                    self.delete_with(cx, index, Vec::new());
                }
            }
        }
        if !self.core.is_data_group() {
            for id in marked_vhosts(&self.core) {
                self.delete_in_vhost(cx, VhostSlice::Vhost(id, Vec::new()));
            }
        }
        // A backup can hold a dead letter in its queue too, which then finds it in the targets.
        if !self.core.config().has_groups {
            self.run_orphans(cx);
        }
        if !self.core.is_suspended(cx.now) {
            self.run_timers(cx);
        }
        kv!(self).run_kv(cx);
        Trimmer::new(&mut self.core.change()).drop_overflows(cx);
        self.core.change().run_paging(cx, u32::MAX);
    }
}

/// A bound for the consumer numbers and generated names of earlier leaders, whose clients are still
/// connected. The factor is odd, so that the low 32 bits of two leaders' numbers differ too.
fn numbers_used(config: &EngineConfig, now: Millis, journal: &dyn Journal) -> u64 {
    const PER_MS_OR_ENTRY: u64 = 1021;
    let steps = now.0.saturating_add(journal.order().0);
    u64::from(config.is_replicated) * steps.saturating_mul(PER_MS_OR_ENTRY)
}
