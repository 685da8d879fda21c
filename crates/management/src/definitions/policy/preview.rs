//! Finds the objects that a change of policies, settings or overrides affects, and the messages it
//! removes.

use std::{collections::BTreeMap, slice};

use tanda_api::policy::{AffectedExchange, AffectedQueue, Loss};
use tanda_engine::PolicyPreview;
use tanda_model::{
    ExchangeInfo, PolicyKind, QueueCounts, QueueInfo, QueueOrigin, TopologyError, VhostId,
    VhostInfo,
    manage::{
        monitor::SampleQueue,
        policy::{PolicyEntry, ThrottleOverride},
    },
    settings::{QueueDefinition, QueueSettings, QueueType},
};
use tanda_runtime::client::{ClientError, LocalClient};
use tokio::sync::{Mutex, MutexGuard};

use super::{
    cost_limits::{LoweredLimit, OverrideChange},
    forecast::{Forecast, Visibility},
    loss::QueueChange,
};
use crate::{blocking, collections::CollectTree, definitions::overrides, listing, settings};

/// A change to the policies of one virtual host.
pub(crate) enum Proposal {
    Set(Vec<PolicyEntry>),
    Clear(PolicyKind, String),
}

/// What a proposal would do. The lists are sorted by name.
pub(crate) struct Effects {
    pub(crate) losses: Vec<Loss>,
    pub(crate) affected: Vec<AffectedQueue>,
    pub(crate) exchanges: Vec<AffectedExchange>,
}

impl Proposal {
    /// The effects, or why the broker would refuse the change.
    ///
    /// # Errors
    /// If the broker or one of its groups does not reply.
    pub(crate) async fn effects(
        self,
        client: &LocalClient,
        vhost: &VhostInfo,
        is_visible: Visibility<'_>,
    ) -> Result<Result<Effects, TopologyError>, ClientError> {
        let running = wait_for_turn(vhost.id).await;
        let stored = listing::policies(&mut client.clone(), vhost.id).await?;
        let queues = listing::queues(client, vhost.id).await?;
        let mut exchanges = listing::exchanges(client, slice::from_ref(vhost)).await?;
        let exchanges = exchanges.remove(&vhost.id).unwrap_or_default();
        let compared = blocking::run(move || (self.affected(stored, queues, exchanges), running));
        let (compared, _running) = compared.await?;
        let Comparison {
            mut before,
            after,
            queues,
            affected,
            exchanges,
        } = match compared {
            Ok(it) => it,
            Err(error) => return Ok(Err(error)),
        };
        let mut forecast = Forecast::new(client, vhost, is_visible, after);
        let mut losses = Vec::new();
        for queue in queues {
            let name = &queue.name;
            let Some(own) = settings::definition(&mut client.clone(), vhost.id, name).await? else {
                continue;
            };
            let old = before.settings(name, &own);
            losses.extend(losses_of(&mut forecast, name, queue.counts, &old, &own).await?);
        }
        Ok(Ok(Effects {
            losses,
            affected,
            exchanges,
        }))
    }

    fn affected(
        self,
        mut policies: Vec<PolicyEntry>,
        mut queues: Vec<QueueInfo>,
        exchanges: Vec<ExchangeInfo>,
    ) -> Result<Comparison, TopologyError> {
        let mut before = PolicyPreview::new(&policies)?;
        policies.retain(|it| !self.changes(it.id()));
        if let Self::Set(entries) = &self {
            policies.extend(entries.iter().cloned());
        }
        let mut after = PolicyPreview::new(&policies)?;
        let mut affected = Vec::new();
        queues.retain(|it| {
            let is_automatic = it.origin == QueueOrigin::DeadLetters;
            let [old, new] = [&mut before, &mut after]
                .map(|preview| preview.applied(&it.name, it.queue_type(), is_automatic));
            let kinds = [
                (PolicyKind::Regular, [old.policy, new.policy]),
                (
                    PolicyKind::Operator,
                    [old.operator_policy, new.operator_policy],
                ),
            ];
            // Equal definitions can differ in effect, because `apply-to` decides which keys apply.
            let changed = kinds
                .into_iter()
                .find(|(kind, names)| names.iter().flatten().any(|it| self.changes((*kind, it))));
            let Some((_, names)) = changed else {
                return false;
            };
            let [policy_before, policy_after] = names.map(|it| it.as_deref().map(str::to_owned));
            let messages = it.counts.depth + it.counts.in_flight + it.counts.dead_letters_waiting;
            affected.push(AffectedQueue {
                name: it.name.clone(),
                messages,
                policy_before,
                policy_after,
            });
            messages > 0
        });
        // No policy applies to the default exchange.
        let exchanges = exchanges.into_iter().filter(|it| !it.name.is_empty());
        let exchanges = exchanges.filter_map(|ExchangeInfo { name, .. }| {
            let names = [&mut before, &mut after].map(|it| it.applied_to_exchange(&name).policy);
            let is_changed = names
                .iter()
                .flatten()
                .any(|it| self.changes((PolicyKind::Regular, it)));
            let [policy_before, policy_after] = names.map(|it| it.as_deref().map(str::to_owned));
            is_changed.then_some(AffectedExchange {
                name,
                policy_before,
                policy_after,
            })
        });
        Ok(Comparison {
            exchanges: exchanges.collect(),
            affected,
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
    affected: Vec<AffectedQueue>,
    exchanges: Vec<AffectedExchange>,
}

/// A change to the own settings of one queue.
pub(crate) struct SettingsChange<'a> {
    pub(crate) queue: &'a str,
    pub(crate) changed: QueueDefinition,
    /// The dead-letter queue that the change creates unless it exists.
    pub(crate) created_target: Option<String>,
}

impl SettingsChange<'_> {
    pub(crate) async fn losses(
        self,
        client: &LocalClient,
        vhost: &VhostInfo,
        is_visible: Visibility<'_>,
    ) -> Result<Result<Vec<Loss>, TopologyError>, ClientError> {
        let running = wait_for_turn(vhost.id).await;
        let stored = listing::policies(&mut client.clone(), vhost.id).await?;
        let compiled = blocking::run(move || (PolicyPreview::new(&stored), running));
        let (policies, _running) = compiled.await?;
        let mut forecast = match policies {
            Ok(policies) => Forecast::new(client, vhost, is_visible, policies),
            Err(error) => return Ok(Err(error)),
        };
        let Some(old) = forecast.queue(self.queue).await? else {
            return Ok(Ok(Vec::new()));
        };
        if let Some(name) = &self.created_target
            && forecast.queue(name).await?.is_none()
        {
            let classic = QueueDefinition {
                queue_type: QueueType::Classic,
                durable: true,
                ..QueueDefinition::default()
            };
            forecast.plan(name, &classic, QueueCounts::default());
        }
        let losses = losses_of(
            &mut forecast,
            self.queue,
            old.counts,
            &old.settings,
            &self.changed,
        );
        losses.await.map(Ok)
    }
}

/// A change to the policies of one virtual host and to the own settings of its queues.
pub(crate) struct VhostChange {
    pub(crate) policies: PolicyPreview,
    /// The new own settings, also of queues that do not exist yet.
    pub(crate) queues: BTreeMap<String, QueueDefinition>,
    /// Each queue whose effective settings change, with the old ones and its new own settings.
    pub(crate) affected: Vec<(String, QueueSettings, QueueDefinition)>,
}

impl VhostChange {
    pub(crate) async fn losses(
        self,
        client: &LocalClient,
        vhost: &VhostInfo,
    ) -> Result<Vec<Loss>, ClientError> {
        let mut losses = Vec::new();
        if self.affected.is_empty() {
            return Ok(losses);
        }
        let queues = listing::queues(client, vhost.id).await?.into_iter();
        let counts: BTreeMap<_, _> = queues.map(|it| (it.name, it.counts)).collect_tree();
        let mut forecast = Forecast::new(client, vhost, &|_| true, self.policies);
        for (name, own) in &self.queues {
            tokio::task::coop::consume_budget().await;
            forecast.plan(name, own, counts.get(name).copied().unwrap_or_default());
        }
        for (name, old, own) in &self.affected {
            if let Some(&it) = counts.get(name)
                && it.depth + it.in_flight + it.dead_letters_waiting > 0
            {
                losses.extend(losses_of(&mut forecast, name, it, old, own).await?);
            }
        }
        Ok(losses)
    }
}

/// New overrides of one virtual host. One without limits is a deletion.
#[derive(Default)]
pub(crate) struct OverridesChange(pub(crate) Vec<ThrottleOverride>);

impl OverridesChange {
    pub(crate) async fn losses(
        self,
        client: &LocalClient,
        vhost: &VhostInfo,
        is_visible: Visibility<'_>,
    ) -> Result<Vec<Loss>, ClientError> {
        let mut losses = Vec::new();
        if self.0.is_empty() {
            return Ok(losses);
        }
        let running = wait_for_turn(vhost.id).await;
        let stored = listing::policies(&mut client.clone(), vhost.id).await?;
        let compiled = blocking::run(move || (PolicyPreview::new(&stored), running));
        // The broker has compiled the stored policies before.
        let (Ok(policies), _running) = compiled.await? else {
            return Ok(losses);
        };
        let mut forecast = Forecast::new(client, vhost, is_visible, policies);
        let mut stored = overrides::list(client, Some(vhost.id), None).await?;
        forecast.overrides = self.compare(&stored.remove(&vhost.id).unwrap_or_default());
        let mut queues = listing::queues(client, vhost.id).await?;
        queues.retain(|it| it.counts.depth + it.counts.in_flight > 0);
        for queue in queues {
            let name = &queue.name;
            let Some(own) = settings::definition(&mut client.clone(), vhost.id, name).await? else {
                continue;
            };
            let old = forecast.policies.settings(name, &own);
            if LoweredLimit::of_overrides(&vhost.name, &old, &forecast.overrides).is_some() {
                losses.extend(losses_of(&mut forecast, name, queue.counts, &old, &own).await?);
            }
        }
        Ok(losses)
    }

    /// `stored` is sorted by throttle and bucket.
    fn compare(self, stored: &[ThrottleOverride]) -> Vec<OverrideChange> {
        let changes = self.0.into_iter().map(|new| {
            let at = stored.binary_search_by_key(&(&new.throttle, &new.bucket), |it| {
                (&it.throttle, &it.bucket)
            });
            let old = at.ok().and_then(|at| stored.get(at));
            let old = old.cloned().unwrap_or_default();
            OverrideChange { old, new }
        });
        changes.filter(|it| it.old != it.new).collect()
    }
}

/// `own` has the queue's own settings after the change.
async fn losses_of(
    forecast: &mut Forecast<'_>,
    name: &str,
    counts: QueueCounts,
    old: &QueueSettings,
    own: &QueueDefinition,
) -> Result<Vec<Loss>, ClientError> {
    let (queue, vhost) = (forecast.plan(name, own, counts), forecast.vhost);
    let change = QueueChange {
        vhost: &vhost.name,
        queue: &queue,
        age_ms: oldest_age_ms(forecast.client, vhost.id, name).await?,
        old,
        new: &queue.settings,
        policies: forecast
            .policies
            .applied(name, own.queue_type, own.is_dead_letter_queue),
    };
    change.losses(forecast).await
}

async fn oldest_age_ms(
    client: &LocalClient,
    vhost: VhostId,
    name: &str,
) -> Result<Option<u64>, ClientError> {
    let name = name.to_owned();
    let sample = client.ask(SampleQueue { vhost, name }).await?;
    Ok(sample.and_then(|it| Some(it.oldest_at?.until(it.at))))
}

/// Matching a policy holds a list of its virtual host's queues. Each virtual host waits for one of
/// a few locks, so it can neither multiply that memory nor occupy all of them.
#[expect(clippy::indexing_slicing, reason = "the remainder is in range")]
pub(crate) async fn wait_for_turn(vhost: VhostId) -> MutexGuard<'static, ()> {
    static RUNNING: [Mutex<()>; 8] = [const { Mutex::const_new(()) }; 8];
    RUNNING[vhost.0 as usize % RUNNING.len()].lock().await
}
