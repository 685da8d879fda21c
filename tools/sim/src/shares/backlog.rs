//! A model of one tenant's jobs in the queue.

/// The payload of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Job {
    pub(super) tenant: u16,
    pub(super) group: u8,
    pub(super) priority: u8,
    /// Every delivery fails.
    pub(super) is_bad: bool,
    /// The job's length, if the queue has costs.
    pub(super) cost: Option<u64>,
}

impl Job {
    pub(super) fn encode(self) -> Vec<u8> {
        let [high, low] = self.tenant.to_be_bytes();
        let mut payload = vec![high, low, self.group, self.priority, u8::from(self.is_bad)];
        payload.extend(self.cost.into_iter().flat_map(u64::to_be_bytes));
        payload
    }

    pub(super) fn decode(payload: &[u8]) -> Option<Self> {
        let (&[high, low, group, priority, is_bad], cost) = payload.split_first_chunk()?;
        Some(Self {
            tenant: u16::from_be_bytes([high, low]),
            group,
            priority,
            is_bad: is_bad != 0,
            cost: cost.try_into().ok().map(u64::from_be_bytes),
        })
    }
}

#[derive(Debug)]
pub(super) struct Backlog {
    is_ordered: bool,
    /// An unordered backlog has one.
    groups: Vec<Group>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Group {
    untried: u64,
    /// The jobs that have been delivered, and are still in the queue.
    tried: u64,
    /// Those of them whose retry is due.
    due: u64,
}

impl Backlog {
    pub(super) fn new(ordering_groups: Option<u64>) -> Self {
        Self {
            is_ordered: ordering_groups.is_some(),
            groups: (0..ordering_groups.unwrap_or(1))
                .map(|_| Group::default())
                .collect(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.groups.iter().all(|it| it.untried + it.tried == 0)
    }

    pub(super) fn has_ready(&self) -> bool {
        self.has_ready_untried() || self.groups.iter().any(|it| it.due > 0)
    }

    pub(super) fn has_ready_untried(&self) -> bool {
        self.groups
            .iter()
            .any(|it| it.untried > 0 && !(self.is_ordered && it.tried > 0))
    }

    /// The fewest untried jobs of any group.
    pub(super) fn depth(&self) -> u64 {
        self.groups.iter().map(|it| it.untried).min().unwrap_or(0)
    }

    /// Adds jobs until each group has `depth` untried ones. Returns the group of each new job.
    pub(super) fn fill(&mut self, depth: u64) -> Vec<u8> {
        let mut added = Vec::new();
        for (number, group) in (0..).zip(&mut self.groups) {
            added.extend((group.untried..depth).map(|_| number));
            group.untried = group.untried.max(depth);
        }
        added
    }

    pub(super) fn on_first_delivery(&mut self, job: Job) {
        self.change(job, |it| {
            it.untried -= 1;
            it.tried += 1;
        });
    }

    pub(super) fn on_due(&mut self, job: Job) {
        self.change(job, |it| it.due += 1);
    }

    pub(super) fn on_redelivery(&mut self, job: Job) {
        self.change(job, |it| it.due -= 1);
    }

    pub(super) fn on_removed(&mut self, job: Job) {
        self.change(job, |it| it.tried -= 1);
    }

    fn change(&mut self, job: Job, change: impl FnOnce(&mut Group)) {
        if let Some(group) = self.groups.get_mut(usize::from(job.group)) {
            change(group);
        }
    }
}
