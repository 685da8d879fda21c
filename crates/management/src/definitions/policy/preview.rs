//! Finds the queues of the running broker that a change of policies would remove messages from.

use tanda_api::policy::Loss;
use tanda_engine::settings::QueueDefinition;
use tanda_engine::{
    PolicyKind, PolicyPreview, QueueInfo, QueueOrigin, TopologyError, VhostInfo, admin_call,
    manage::{monitor::SampleQueue, policy::PolicyEntry},
};
use tanda_runtime::client::{ClientError, LocalClient};
use tokio::{sync::Mutex, task::spawn_blocking};

use super::{loss::QueueChange, store};
use crate::listing;

/// A preview holds a list of its virtual host's queues. Each virtual host waits for one of these
/// locks, so it can neither multiply that memory nor occupy all of them.
static RUNNING: [Mutex<()>; 8] = [const { Mutex::const_new(()) }; 8];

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
        #[expect(clippy::indexing_slicing, reason = "the remainder is in range")]
        let running = RUNNING[vhost.id.0 as usize % RUNNING.len()].lock().await;
        let stored = store::list(&mut client.clone(), vhost.id).await?;
        let queues = listing::queues(client, vhost.id).await?;
        let compared = spawn_blocking(move || (self.affected(stored, queues), running));
        let (compared, _running) = compared.await.map_err(|_cancelled| ClientError::Stopped)?;
        let (mut preview, queues) = match compared {
            Ok(it) => it,
            Err(error) => return Ok(Err(error)),
        };
        let mut losses = Vec::new();
        for QueueInfo { name, .. } in queues {
            let inspect = admin_call::InspectQueue {
                vhost: vhost.id,
                name: name.clone(),
            };
            let Ok(queue) = client.ask(inspect).await? else {
                continue;
            };
            let sample = client
                .ask(SampleQueue {
                    vhost: vhost.id,
                    name,
                })
                .await?;
            let own = queue.own_config.as_deref().unwrap_or(&queue.config);
            let Ok(own) = QueueDefinition::of_stored(own) else {
                continue;
            };
            let change = QueueChange {
                vhost: &vhost.name,
                queue: &queue,
                age_ms: sample.and_then(|it| Some(it.oldest_at?.until(it.at))),
                config: own.to_config(&preview.settings(&queue.name, &own)),
                policies: preview.applied(&queue.name, own.queue_type, false),
            };
            losses.extend(change.losses());
        }
        Ok(Ok(losses))
    }

    /// The new policies, and the queues with messages whose definition they change.
    fn affected(
        self,
        mut policies: Vec<PolicyEntry>,
        mut queues: Vec<QueueInfo>,
    ) -> Result<(PolicyPreview, Vec<QueueInfo>), TopologyError> {
        let mut before = PolicyPreview::new(&policies)?;
        match self {
            Self::Set(entries) => {
                policies.retain(|it| entries.iter().all(|new| new.id() != it.id()));
                policies.extend(entries);
            }
            Self::Clear(kind, name) => policies.retain(|it| it.id() != (kind, name.as_str())),
        }
        let mut after = PolicyPreview::new(&policies)?;
        queues.retain(|it| {
            let definition = |preview: &mut PolicyPreview| {
                preview.applied(&it.name, it.queue_type(), false).definition
            };
            it.origin != QueueOrigin::DeadLetters
                && it.counts.depth + it.counts.in_flight + it.counts.dead_letters_waiting > 0
                && definition(&mut before) != definition(&mut after)
        });
        Ok((after, queues))
    }
}
