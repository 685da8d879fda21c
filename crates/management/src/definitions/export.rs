//! Exports the broker's definitions.

use std::{collections::BTreeSet, slice, sync::Arc};

use tanda_api::{
    definitions::{Export, Queue, User, Vhost},
    schedule::ScheduleDefinition,
};
use tanda_model::{
    Destination, PolicyKind, Subject, VhostInfo, VhostMetadata, manage::policy::ListVhostMetadata,
    settings::QueueDefinition,
};
use tanda_runtime::{
    client::{ClientError, LocalClient},
    config::Config,
    credentials::{Principals, password},
};
use tokio::task::coop::consume_budget;

use super::{
    contents::Contents, global, limits, metadata, overrides, policy, queue::export::QueueExport,
    schedule,
};
use crate::{collections::CollectTree, listing};

/// Exports the whole broker, with password hashes, in the format that [`super::read()`] reads.
///
/// # Errors
/// If the broker does not reply.
pub(crate) async fn export(
    client: &LocalClient,
    newest: &Principals,
    config: &Config,
) -> Result<Export, ClientError> {
    let all = client.ask(ListVhostMetadata {}).await?;
    let infos: Vec<_> = all.iter().map(|(vhost, _)| vhost.clone()).collect();
    let mut exporter = Exporter::read(client, &infos, config).await?;
    let (mut document, mut vhosts) = (empty(config), Vec::new());
    for (vhost, metadata) in all {
        exporter.add_vhost(&vhost, &metadata, &mut document).await;
        let (name, metadata) = (vhost.name, metadata::to_json(&metadata));
        vhosts.push(Vhost { name, metadata });
    }
    let permissions = newest
        .users
        .iter()
        .flat_map(|user| listing::permissions_json(user));
    let topics = newest
        .users
        .iter()
        .flat_map(|user| listing::topics_json(user));
    Ok(Export {
        vhosts: Some(vhosts),
        global_parameters: Some(global::list(client).await?),
        users: Some(exporter.users(newest)),
        permissions: Some(permissions.collect()),
        topic_permissions: Some(topics.collect()),
        ..document
    })
}

/// Exports one virtual host. As in RabbitMQ, the entries do not name it, so that they can be
/// imported into another.
///
/// # Errors
/// When the broker does not answer.
pub(crate) async fn export_vhost(
    client: &LocalClient,
    vhost: &VhostInfo,
    config: &Config,
) -> Result<Export, ClientError> {
    let mut all = client.ask(ListVhostMetadata {}).await?.into_iter();
    let metadata = all.find(|(it, _)| it.id == vhost.id);
    let metadata = metadata.map(|(_, it)| it).unwrap_or_default();
    let mut document = Export {
        metadata: Some(metadata::to_json(&metadata)),
        original_vhost_name: Some(vhost.name.clone()),
        ..empty(config)
    };
    let mut exporter = Exporter::read(client, slice::from_ref(vhost), config).await?;
    exporter.add_vhost(vhost, &metadata, &mut document).await;
    Ok(document)
}

fn empty(config: &Config) -> Export {
    let version = config.compatibility.behaviour().rabbitmq_version;
    Export {
        rabbitmq_version: version.to_owned(),
        rabbit_version: version.to_owned(),
        product_name: "Tanda".to_owned(),
        product_version: env!("CARGO_PKG_VERSION").to_owned(),
        ..Export::default()
    }
}

/// Turns the contents of virtual hosts into entries.
struct Exporter<'a> {
    contents: Contents,
    config: &'a Config,
}

impl<'a> Exporter<'a> {
    async fn read(
        client: &LocalClient,
        vhosts: &[VhostInfo],
        config: &'a Config,
    ) -> Result<Self, ClientError> {
        Ok(Self {
            contents: Contents::read(client, vhosts).await?,
            config,
        })
    }

    /// Adds the limits, the policies, the durable exchanges and queues, and the bindings between
    /// them, so that everything in the document can be imported again. It yields now and then, so
    /// that a large export does not delay this thread's connections.
    async fn add_vhost(
        &mut self,
        vhost: &VhostInfo,
        metadata: &VhostMetadata,
        document: &mut Export,
    ) {
        let is_single_vhost = document.original_vhost_name.is_some();
        let name = (!is_single_vhost).then_some(vhost.name.as_str());
        let (id, contents) = (&vhost.id, &mut self.contents);
        for entry in contents.policies.remove(id).unwrap_or_default() {
            consume_budget().await;
            let json = policy::to_export(name, &entry);
            let is_tandas = policy::is_tandas(&entry.policy);
            match entry.kind {
                PolicyKind::Regular if is_tandas => document.tanda_policies.push(json),
                PolicyKind::Operator if is_tandas => document.tanda_operator_policies.push(json),
                PolicyKind::Regular => document.policies.push(json),
                PolicyKind::Operator => document.parameters.push(policy::to_parameter(json)),
            }
        }
        let subject = Subject::Vhost(vhost.name.as_str().into());
        if let Some(quota) = contents.quotas.get(&subject).filter(|it| !it.0.is_empty()) {
            document.parameters.push(limits::to_parameter(name, quota));
        }
        let own = contents.overrides.get(id).into_iter().flatten();
        (document.tanda_throttle_limits).extend(own.map(|it| overrides::to_json(name, it)));
        for (queue, report) in contents.schedules.remove(id).unwrap_or_default() {
            consume_budget().await;
            document.tanda_schedules.push(ScheduleDefinition {
                vhost: name.map(str::to_owned),
                queue: queue.to_string(),
                spec: schedule::export(&report),
                name: report.name,
            });
        }
        let mut ends = BTreeSet::new();
        for exchange in contents.exchanges.remove(id).unwrap_or_default() {
            consume_budget().await;
            let is_built_in = exchange.name.is_empty() || exchange.name.starts_with("amq.");
            if exchange.durable && !is_built_in {
                document
                    .exchanges
                    .push(listing::exchange_json(name, &exchange));
            }
            if exchange.durable {
                ends.insert(Destination::Exchange(exchange.name));
            }
        }
        let mut bindings = contents.bindings.remove(id).unwrap_or_default();
        bindings.retain(|it| ends.contains(&Destination::Exchange(it.source.clone())));
        let bound: BTreeSet<_> = bindings.iter().map(|it| &it.destination).collect_tree();
        for (queue, own) in contents.queues.remove(id).unwrap_or_default() {
            consume_budget().await;
            let end = Destination::Queue(queue.to_string());
            // RabbitMQ needs an entry for the destination of each binding.
            let is_needed = !own.is_dead_letter_queue || bound.contains(&end);
            if own.durable && !own.exclusive && is_needed {
                document.queues.push(Queue {
                    name: queue.to_string(),
                    vhost: name.map(str::to_owned),
                    ..self.queue(&own, metadata)
                });
                ends.insert(end);
            }
        }
        let bindings = bindings.iter().filter(|it| ends.contains(&it.destination));
        document
            .bindings
            .extend(bindings.map(|it| listing::binding_json(name, it)));
    }

    fn queue(&self, own: &QueueDefinition, metadata: &VhostMetadata) -> Queue {
        if own.is_dead_letter_queue {
            return Queue {
                durable: true,
                arguments: serde_json::json!({}),
                automatic: true,
                ..Queue::default()
            };
        }
        QueueExport {
            own,
            defaults: &tanda_runtime::settings::defaults(self.config),
            presets: &self.config.compatibility.behaviour().presets,
            needs_type: metadata.default_queue_type.is_some()
                || self.config.queue_default_type != tanda_model::QueueKind::Classic,
        }
        .entry()
    }

    fn users(&self, newest: &Principals) -> Vec<User> {
        let users = newest.users.iter().map(|user| {
            let hash = user.password.as_ref().map_or("", |hash| hash.reveal());
            let (algorithm, hash) = password::export(hash);
            let subject = Subject::User(Arc::clone(&user.name));
            let quota = self.contents.quotas.get(&subject);
            User {
                limits: quota.map(limits::to_json).unwrap_or_default(),
                name: user.name.to_string(),
                password_hash: hash.to_owned(),
                hashing_algorithm: algorithm.to_owned(),
                tags: user.tags.iter().map(ToString::to_string).collect(),
            }
        });
        users.collect()
    }
}
