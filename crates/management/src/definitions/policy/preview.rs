//! Finds the queues of the running broker that a change of policies would remove messages from.

use tanda_api::policy::Loss;
use tanda_engine::{
    PolicyKind, PolicyPreview, QueueInfo, QueueOrigin, TopologyError, VhostId, VhostInfo,
    manage::{monitor::SampleQueue, policy::PolicyEntry},
};
use tanda_runtime::client::{ClientError, LocalClient};
use tokio::{
    sync::{Mutex, MutexGuard},
    task::spawn_blocking,
};

use super::{loss::QueueChange, store};
use crate::{listing, settings};

/// A change to the policies of one virtual host.
pub(crate) enum Proposal {
    Set(Vec<PolicyEntry>),
    Clear(PolicyKind, String),
}

impl Proposal {
    /// The losses by queue name, or why the broker would refuse the change.
    ///
    /// # Errors
    /// If the broker or one of its groups does not reply.
    pub(crate) async fn losses(
        self,
        client: &LocalClient,
        vhost: &VhostInfo,
    ) -> Result<Result<Vec<Loss>, TopologyError>, ClientError> {
        let running = wait_for_turn(vhost.id).await;
        let stored = store::list(&mut client.clone(), vhost.id).await?;
        let queues = listing::queues(client, vhost.id).await?;
        let compared = spawn_blocking(move || (self.affected(stored, queues), running));
        let (compared, _running) = compared.await.map_err(|_cancelled| ClientError::Stopped)?;
        let Comparison {
            mut before,
            mut after,
            queues,
        } = match compared {
            Ok(it) => it,
            Err(error) => return Ok(Err(error)),
        };
        let mut losses = Vec::new();
        for queue in &queues {
            let name = &queue.name;
            let Some(own) = settings::definition(&mut client.clone(), vhost.id, name).await? else {
                continue;
            };
            let sample = SampleQueue {
                vhost: vhost.id,
                name: name.clone(),
            };
            let sample = client.ask(sample).await?;
            let change = QueueChange {
                vhost: &vhost.name,
                queue,
                age_ms: sample.and_then(|it| Some(it.oldest_at?.until(it.at))),
                old: before.settings(name, &own),
                new: after.settings(name, &own),
                policies: after.applied(name, own.queue_type, own.is_dead_letter_queue),
            };
            losses.extend(change.losses());
        }
        Ok(Ok(losses))
    }

    fn affected(
        self,
        mut policies: Vec<PolicyEntry>,
        mut queues: Vec<QueueInfo>,
    ) -> Result<Comparison, TopologyError> {
        let mut before = PolicyPreview::new(&policies)?;
        policies.retain(|it| !self.changes(it.id()));
        if let Self::Set(entries) = &self {
            policies.extend(entries.iter().cloned());
        }
        let mut after = PolicyPreview::new(&policies)?;
        queues.retain(|it| {
            let is_automatic = it.origin == QueueOrigin::DeadLetters;
            // Equal definitions can differ in effect, because `apply-to` decides which keys apply.
            let is_changed = |preview: &mut PolicyPreview| {
                let applied = preview.applied(&it.name, it.queue_type(), is_automatic);
                let has =
                    |kind, name: Option<&str>| name.is_some_and(|it| self.changes((kind, it)));
                has(PolicyKind::Regular, applied.policy.as_deref())
                    || has(PolicyKind::Operator, applied.operator_policy.as_deref())
            };
            it.counts.depth + it.counts.in_flight + it.counts.dead_letters_waiting > 0
                && (is_changed(&mut before) || is_changed(&mut after))
        });
        Ok(Comparison {
            queues,
            before,
            after,
        })
    }

    fn changes(&self, id: (PolicyKind, &str)) -> bool {
        match self {
            Self::Set(entries) => entries.iter().any(|it| it.id() == id),
            Self::Clear(kind, name) => id == (*kind, name.as_str()),
        }
    }
}

/// The policies of a virtual host before and after a change.
struct Comparison {
    before: PolicyPreview,
    after: PolicyPreview,
    /// The queues that have messages and a changed policy.
    queues: Vec<QueueInfo>,
}

/// Matching a policy holds a list of its virtual host's queues. Each virtual host waits for one of
/// a few locks, so it can neither multiply that memory nor occupy all of them.
#[expect(clippy::indexing_slicing, reason = "the remainder is in range")]
pub(crate) async fn wait_for_turn(vhost: VhostId) -> MutexGuard<'static, ()> {
    static RUNNING: [Mutex<()>; 8] = [const { Mutex::const_new(()) }; 8];
    RUNNING[vhost.0 as usize % RUNNING.len()].lock().await
}
