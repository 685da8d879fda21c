//! Bounds the state of a virtual host that no consumer frees, such as empty queues and overrides.

use tanda_model::{ConfigScope, EngineConfig, Limit, Size, StateKind, VhostId};

use super::Pressure;
use crate::leader::queue::Queue;
use crate::state::State;

#[derive(Clone, Copy, derive_more::Constructor)]
pub(crate) struct Lasting<'a> {
    pressure: &'a Pressure,
    state: &'a State<Queue>,
    config: &'a EngineConfig,
    vhost: VhostId,
}

impl Lasting<'_> {
    /// Checks that the virtual host may have another queue, exchange or binding.
    ///
    /// # Errors
    /// The text for the client.
    pub(crate) fn check(self) -> Result<(), String> {
        self.check_unrestricted()?;
        self.check_bytes(0)
    }

    /// Like [`Self::check`]. A queue's schedules count also while it has messages.
    pub(crate) fn check_schedules(self, queue: &Queue) -> Result<(), String> {
        self.check_unrestricted()?;
        self.check_bytes(uncounted_bytes(queue))
    }

    /// Checks that the overrides, parameters or configuration may grow. The first few always may,
    /// and a restriction does not matter, because a new limit may end the shortage.
    pub(crate) fn check_settings(self) -> Result<(), String> {
        let bytes: usize = self.settings().iter().map(|it| it.1).sum();
        match bytes <= self.pressure.share.floor_bytes() {
            true => Ok(()),
            false => self.check_bytes(0),
        }
    }

    /// Whether the checks refuse, or are about to. The bound moves a little with the free memory.
    pub(crate) fn is_nearly_full(self, queue: Option<&Queue>) -> bool {
        let bytes = self.bytes() + queue.map_or(0, uncounted_bytes);
        self.pressure.limit_bytes > 0 && bytes > self.pressure.share.lasting_bytes() / 16 * 15
    }

    /// The state outside the queues.
    pub(crate) fn catalog(self) -> impl Iterator<Item = (StateKind, usize)> {
        let routes = self.state.topology.memory_bytes_of(self.vhost);
        (self.settings().into_iter()).chain([(StateKind::Routes, routes)])
    }

    fn settings(self) -> [(StateKind, usize); 3] {
        let (state, vhost) = (self.state, self.vhost);
        let of_table = |scope| state.runtime_config.table(scope).bytes;
        let mut config = of_table(ConfigScope::Vhost(vhost));
        if state.topology.find_vhost(&self.config.fila_vhost) == Some(vhost) {
            config += of_table(ConfigScope::Default);
        }
        let owned = |kind| (kind, state.parameters.owned().of(&(vhost, kind)));
        [
            owned(StateKind::Overrides),
            owned(StateKind::Parameters),
            (StateKind::RuntimeConfig, config),
        ]
    }

    fn bytes(self) -> usize {
        let catalog: usize = self.catalog().map(|it| it.1).sum();
        self.pressure.usage.of(self.vhost).empty_bytes + catalog
    }

    fn check_unrestricted(self) -> Result<(), String> {
        let limit = Limit::VhostMemory(self.vhost);
        match self.pressure.restriction(limit) {
            Some(_) => Err(self.pressure.describe(limit)),
            None => Ok(()),
        }
    }

    fn check_bytes(self, more: usize) -> Result<(), String> {
        let (bytes, limit) = (self.bytes() + more, self.pressure.limit_bytes);
        if limit == 0 || bytes <= self.pressure.share.lasting_bytes() {
            return Ok(());
        }
        let name = self.state.topology.vhost_name(self.vhost);
        let largest = self.catalog().max_by_key(|it| it.1);
        let kind = match largest.filter(|it| it.1 > bytes / 2) {
            Some((kind, _)) => kind.name(),
            None => "empty queues, or their schedules, batches or tenants' limits",
        };
        Err(format!(
            "low on memory: vhost '{}' uses {} of memory.limit ({}) for what no consumer frees, \
             mostly {kind}; delete some, or raise the limit",
            name.map_or("", |it| it),
            Size(bytes as u64),
            Size(limit as u64),
        ))
    }
}

fn uncounted_bytes(queue: &Queue) -> usize {
    let schedules = (queue.schedules.as_ref()).filter(|_| queue.is_counted_occupied);
    schedules.map_or(0, |it| it.memory_bytes())
}
