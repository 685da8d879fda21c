//! Exports the broker's definitions.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use tanda_api::definitions::{Export, Queue, User, Vhost};
use tanda_model::{
    Destination, Feature, PolicyKind, QueueInfo, QueueOrigin, Subject, VhostInfo, VhostMetadata,
    manage::{policy::ListVhostMetadata, quotas::ListQuotas},
};
use tanda_runtime::{
    client::{ClientError, LocalClient},
    config::Config,
    users::{Principals, password},
};

use super::{global, limits, metadata, policy, queue::export::QueueExport};
use crate::{collections::CollectTree, listing, settings};

/// Exports the whole broker, with password hashes, in the format that [`super::read()`] reads.
///
/// # Errors
/// If the broker does not reply.
pub(crate) async fn export(
    client: &LocalClient,
    newest: &Principals,
    config: &Config,
) -> Result<Export, ClientError> {
    let mut document = empty(config);
    let mut vhosts = Vec::new();
    for (vhost, metadata) in client.ask(ListVhostMetadata {}).await? {
        add_vhost(client, &vhost, &metadata, config, &mut document).await?;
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
        users: Some(users(client, newest).await?),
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
    add_vhost(client, vhost, &metadata, config, &mut document).await?;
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

/// Adds the limits, the policies, the durable exchanges and queues, and the bindings between them,
/// so that everything in the document can be imported again.
async fn add_vhost(
    client: &LocalClient,
    vhost: &VhostInfo,
    metadata: &VhostMetadata,
    config: &Config,
    document: &mut Export,
) -> Result<(), ClientError> {
    let is_single_vhost = document.original_vhost_name.is_some();
    let name = (!is_single_vhost).then_some(vhost.name.as_str());
    for entry in listing::policies(&mut client.clone(), vhost.id).await? {
        let json = policy::to_export(name, &entry);
        let is_tandas = entry.policy.needs_settings_version();
        match entry.kind {
            PolicyKind::Regular if is_tandas => document.tanda_policies.push(json),
            PolicyKind::Operator if is_tandas => document.tanda_operator_policies.push(json),
            PolicyKind::Regular => document.policies.push(json),
            PolicyKind::Operator => document.parameters.push(policy::to_parameter(json)),
        }
    }
    let subject = Some(Subject::Vhost(vhost.name.as_str().into()));
    for status in client.ask(ListQuotas { subject }).await? {
        let parameter =
            (!status.quota.0.is_empty()).then(|| limits::to_parameter(name, &status.quota));
        document.parameters.extend(parameter);
    }
    let mut ends = BTreeSet::new();
    for exchange in listing::exchanges(client, vhost.id).await? {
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
    let mut bindings = listing::bindings(client, vhost.id).await?;
    bindings.retain(|it| {
        !it.source.is_empty() && ends.contains(&Destination::Exchange(it.source.clone()))
    });
    let bound: BTreeSet<_> = bindings.iter().map(|it| &it.destination).collect_tree();
    for info in listing::queues(client, vhost.id).await? {
        let end = Destination::Queue(info.name.clone());
        // RabbitMQ needs an entry for the destination of each binding.
        let is_needed = info.origin != QueueOrigin::DeadLetters || bound.contains(&end);
        if info.durable
            && !info.exclusive
            && is_needed
            && let Some(entry) = queue(client, vhost, metadata, config, &info).await?
        {
            document.queues.push(Queue {
                name: info.name,
                vhost: name.map(str::to_owned),
                ..entry
            });
            ends.insert(end);
        }
    }
    let bindings = bindings.iter().filter(|it| ends.contains(&it.destination));
    document
        .bindings
        .extend(bindings.map(|it| listing::binding_json(name, it)));
    Ok(())
}

/// `None` if the queue has just been deleted.
async fn queue(
    client: &LocalClient,
    vhost: &VhostInfo,
    metadata: &VhostMetadata,
    config: &Config,
    info: &QueueInfo,
) -> Result<Option<Queue>, ClientError> {
    if info.origin == QueueOrigin::DeadLetters {
        return Ok(Some(Queue {
            durable: true,
            arguments: serde_json::json!({}),
            automatic: true,
            ..Queue::default()
        }));
    }
    let Some(own) = &settings::definition(&mut client.clone(), vhost.id, &info.name).await? else {
        return Ok(None);
    };
    let needs_type = metadata.default_queue_type.is_some();
    let mut entry = QueueExport {
        own,
        defaults: &tanda_runtime::settings::defaults(config),
        presets: &config.compatibility.behaviour().presets,
        needs_type,
    }
    .entry();
    // Such a cluster must be able to import its own export.
    if !client.supports(Feature::AllSettings) {
        entry.settings.clear();
    }
    Ok(Some(entry))
}

async fn users(client: &LocalClient, newest: &Principals) -> Result<Vec<User>, ClientError> {
    let quotas = client.ask(ListQuotas { subject: None }).await?.into_iter();
    let quotas: BTreeMap<_, _> = quotas.map(|it| (it.subject, it.quota)).collect_tree();
    let users = newest.users.iter().map(|user| {
        let hash = user.password.as_ref().map_or("", |hash| hash.reveal());
        let (algorithm, hash) = password::export(hash);
        let quota = quotas.get(&Subject::User(Arc::clone(&user.name)));
        User {
            limits: quota.map(limits::to_json).unwrap_or_default(),
            name: user.name.to_string(),
            password_hash: hash.to_owned(),
            hashing_algorithm: algorithm.to_owned(),
            tags: user.tags.iter().map(ToString::to_string).collect(),
        }
    });
    Ok(users.collect())
}
