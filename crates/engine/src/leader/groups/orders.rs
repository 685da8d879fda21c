//! A data group's side of the meta group's orders.

use std::collections::BTreeSet;

use bytes::Bytes;
use tanda_model::call::{Order, Return, ReturnKind, Shared, Survey};
use tanda_model::group::QueuePlacement;
use tanda_model::ids::QueueIndex;
use tanda_routing::TopologyRecord;

use crate::leader::context::Cx;
use crate::leader::engine::Engine;
use crate::record::catalog::CatalogRecord;
use crate::record::parameter::ParameterRecord;
use crate::record::queue::QueueRecord;
use crate::record::reader::{Header, Reader};
use crate::{GroupReply, ParameterKey, ReplyTo, VhostId};

impl Engine {
    /// `None` if the answer follows later.
    pub(super) fn on_order(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        epoch: u64,
        order: Order,
    ) -> Option<ReturnKind> {
        if let Some(newer) = self.raise_epoch(cx, epoch) {
            return Some(ReturnKind::Fenced(newer));
        }
        let index_of = |id| self.state.queues.index_of(id);
        Some(match order {
            Order::Share(shared) => {
                self.adopt(cx, *shared);
                self.groups.unapplied.push(to);
                return None;
            }
            Order::Survey {
                limits,
                with_queues,
            } => {
                self.quotas.set_byte_limits(&limits);
                ReturnKind::Surveyed(self.survey(with_queues))
            }
            Order::Check(id) => index_of(id).map_or(ReturnKind::Missing, |_| ReturnKind::Done),
            Order::Create(record) => self.create_ordered(cx, &record).unwrap_or(ReturnKind::Busy),
            Order::Export {
                queue,
                from,
                messages_max,
            } => self.export(cx, queue, from, (messages_max, QueuePlacement::Frozen)),
            Order::Import(part) => self.import(cx, &part),
            Order::KeepGraces(graces) => {
                self.resume_graces(graces, cx.now);
                ReturnKind::Done
            }
            Order::Activate { queue, since } => match index_of(queue) {
                None => ReturnKind::Missing,
                Some(index) => {
                    if self.placement(index) == QueuePlacement::Frozen {
                        self.activate(cx, index, since);
                    }
                    ReturnKind::Done
                }
            },
            Order::Drop(id) => {
                if let Some(index) =
                    index_of(id).filter(|it| self.placement(*it) == QueuePlacement::Frozen)
                {
                    self.delete_queue(cx, index);
                }
                ReturnKind::Done
            }
        })
    }

    /// Logs a higher epoch. Returns the known one if this one is lower.
    fn raise_epoch(&mut self, cx: &mut Cx<'_>, epoch: u64) -> Option<u64> {
        let key = ParameterKey {
            vhost: None,
            component: "group".to_owned(),
            name: "epoch".to_owned(),
        };
        let stored = self.state.parameters.get(&key);
        let known = stored.and_then(|it| core::str::from_utf8(it).ok()?.parse().ok());
        if known < Some(epoch) {
            let value = Some(Bytes::from(epoch.to_string()));
            self.commit(cx, ParameterRecord { key, value }.into());
            // The new leader of the meta group does not know this group's throttles.
            self.throttles.redeclare();
        }
        known.filter(|known| *known > epoch)
    }

    fn create_ordered(&mut self, cx: &mut Cx<'_>, record: &[u8]) -> Option<ReturnKind> {
        let reader = &mut Reader::new(record);
        let id = Header::decode(reader).ok()?.queue;
        if self.state.queues.index_of(id).is_none() {
            let record = QueueRecord::decode(id, reader).ok()?;
            let index = self.add_queue(cx, record, QueuePlacement::default())?;
            self.match_queue(cx, index);
            self.set_scripts(index);
            self.note_use(index, cx.now);
        }
        Some(ReturnKind::Done)
    }

    /// Creates a queue in place of any that has its name, which the meta group no longer knows.
    /// `None` if the virtual host is missing.
    pub(super) fn add_queue(
        &mut self,
        cx: &mut Cx<'_>,
        mut record: QueueRecord,
        home: QueuePlacement,
    ) -> Option<QueueIndex> {
        self.state.topology.vhost_name(record.vhost)?;
        for identity in [Some(record.identity()), record.partner()]
            .into_iter()
            .flatten()
        {
            let queues = &self.state.queues;
            if let Some(old) = queues.find_in(identity.vhost, &identity.name) {
                self.delete_queue(cx, queues.dedup_owner(old));
            }
        }
        let mut clients = record.clients.as_deref().copied().unwrap_or_default();
        clients.home = home;
        record.clients = clients.boxed();
        let index = self.write_queue(cx, record);
        let both = [Some(index), self.state.queues.dead_letters_of(index)];
        both.into_iter().flatten().for_each(|it| self.touch(it));
        Some(index)
    }

    fn survey(&self, with_queues: bool) -> Survey {
        let queues = with_queues.then(|| {
            let sources = self.state.queues.iter().filter(|it| !it.1.is_dead_letter());
            let entries =
                sources.map(|(_, it)| (it.identity().id, it.placement() == QueuePlacement::Frozen));
            let mut all: Vec<_> = entries.collect();
            all.sort_unstable();
            all
        });
        Survey {
            stored_bytes: self.quotas.stored_bytes(),
            queues,
            next_id: self.state.queues.next_id().0,
        }
    }

    /// Makes this group's copy of the catalog equal to the meta group's.
    fn adopt(&mut self, cx: &mut Cx<'_>, shared: Shared) {
        self.adopt_vhosts(cx, &shared.vhosts);
        let wanted: BTreeSet<_> = shared.parameters.iter().map(|(key, _)| key).collect();
        let own = self.state.parameters.of_vhosts().map(|(key, _)| key);
        let gone = own
            .filter(|key| !wanted.contains(key))
            .map(|key| (key.clone(), None));
        let mut changes: Vec<_> = gone.collect();
        let differs = |it: &(ParameterKey, Bytes)| self.state.parameters.get(&it.0) != Some(&it.1);
        let changed = shared.parameters.into_iter().filter(differs);
        changes.extend(changed.map(|(key, value)| (key, Some(value))));
        let vhosts: BTreeSet<_> = changes.iter().filter_map(|(key, _)| key.vhost).collect();
        // The next leader must not start with a policy but without the one that overrides it.
        self.atomically(cx, |engine, cx| {
            for (key, value) in changes {
                engine.commit(cx, ParameterRecord { key, value }.into());
            }
        });
        for vhost in vhosts {
            self.policies.reload(vhost, &self.state.parameters);
        }
        for (key, value) in shared.config {
            if self.state.settings.runtime().get(&key) != Some(&value) {
                self.commit(cx, CatalogRecord::Config { key, value });
            }
        }
        self.quotas.set_byte_limits(&shared.limits);
        self.throttles.set_foreign(shared.throttles);
    }

    fn adopt_vhosts(&mut self, cx: &mut Cx<'_>, vhosts: &[(VhostId, String)]) {
        let wanted: BTreeSet<_> = vhosts
            .iter()
            .map(|(id, name)| (*id, name.as_str()))
            .collect();
        for (id, name) in self.state.topology.vhosts().clone() {
            if !wanted.contains(&(id, &*name)) {
                drop(self.delete_vhost(cx, &name));
            }
        }
        for (id, name) in wanted {
            if self.state.topology.vhost_name(id).is_none() {
                self.commit(cx, TopologyRecord::VhostCreated(id, name.into()).into());
            }
        }
    }

    pub(super) fn answer_applied(&mut self, cx: &mut Cx<'_>) {
        if !self.policies.is_walking() {
            for to in core::mem::take(&mut self.groups.unapplied) {
                self.answer(cx, to, GroupReply::Return(Return(ReturnKind::Done)).into());
            }
        }
    }
}
