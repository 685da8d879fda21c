//! Exports the broker's definitions.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use tanda_api::definitions::{Export, Queue, User, Vhost};
use tanda_engine::{
    Destination, PolicyKind, QueueInfo, QueueKind, QueueOrigin, Subject, VhostId, VhostInfo,
    VhostMetadata, admin_call,
    manage::{policy::ListVhostMetadata, quotas::ListQuotas},
};
use tanda_runtime::{
    client::{ClientError, LocalClient},
    users::{Principals, password},
};

use super::{RABBITMQ_VERSION, arguments, fila, global, limits, metadata, policy};
use crate::listing;

/// Exports the whole broker, with password hashes, in the format that [`super::read()`] reads.
///
/// # Errors
/// If the broker does not reply.
pub(crate) async fn export(
    client: &LocalClient,
    newest: &Principals,
) -> Result<Export, ClientError> {
    let mut document = empty();
    let mut vhosts = Vec::new();
    for (vhost, metadata) in client.ask(ListVhostMetadata {}).await? {
        add_vhost(client, &vhost, &metadata, &mut document).await?;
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
) -> Result<Export, ClientError> {
    let mut all = client.ask(ListVhostMetadata {}).await?.into_iter();
    let metadata = all.find(|(it, _)| it.id == vhost.id);
    let metadata = metadata.map(|(_, it)| it).unwrap_or_default();
    let mut document = Export {
        metadata: Some(metadata::to_json(&metadata)),
        original_vhost_name: Some(vhost.name.clone()),
        ..empty()
    };
    add_vhost(client, vhost, &metadata, &mut document).await?;
    Ok(document)
}

fn empty() -> Export {
    Export {
        rabbitmq_version: RABBITMQ_VERSION.to_owned(),
        rabbit_version: RABBITMQ_VERSION.to_owned(),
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
    document: &mut Export,
) -> Result<(), ClientError> {
    let is_single_vhost = document.original_vhost_name.is_some();
    let name = (!is_single_vhost).then_some(vhost.name.as_str());
    for it in policy::store::list(&mut client.clone(), vhost.id).await? {
        let json = policy::to_json(name, &it);
        match it.kind {
            PolicyKind::Regular => document.policies.push(json),
            PolicyKind::Operator => document.parameters.push(policy::to_parameter(json)),
        }
    }
    let subject = Some(Subject::Vhost(vhost.name.as_str().into()));
    for it in client.ask(ListQuotas { subject }).await? {
        let parameter = (!it.quota.0.is_empty()).then(|| limits::to_parameter(name, &it.quota));
        document.parameters.extend(parameter);
    }
    let mut ends = BTreeSet::new();
    for it in listing::exchanges(client, vhost.id).await? {
        let is_built_in = it.name.is_empty() || it.name.starts_with("amq.");
        if it.durable && !is_built_in {
            document.exchanges.push(listing::exchange_json(name, &it));
        }
        if it.durable {
            ends.insert(Destination::Exchange(it.name));
        }
    }
    for it in listing::queues(client, vhost.id).await? {
        if it.durable && !it.exclusive {
            document
                .queues
                .extend(queue(client, vhost.id, name, metadata, &it).await?);
            ends.insert(Destination::Queue(it.name));
        }
    }
    for it in listing::bindings(client, vhost.id).await? {
        let source = Destination::Exchange(it.source.clone());
        let is_default = it.source.is_empty();
        if !is_default && ends.contains(&source) && ends.contains(&it.destination) {
            document.bindings.push(listing::binding_json(name, &it));
        }
    }
    Ok(())
}

/// A queue's entry. A dead-letter queue has none, because it is created with its parent.
async fn queue(
    client: &LocalClient,
    vhost: VhostId,
    vhost_name: Option<&str>,
    metadata: &VhostMetadata,
    it: &QueueInfo,
) -> Result<Option<Queue>, ClientError> {
    let fila = match it.origin {
        QueueOrigin::Declared => None,
        QueueOrigin::DeadLetters => return Ok(None),
        QueueOrigin::Created => {
            let name = it.name.clone();
            let Ok(details) = client.ask(admin_call::InspectQueue { vhost, name }).await? else {
                return Ok(None);
            };
            Some(fila::export(
                details.own_config.as_deref().unwrap_or(&details.config),
            ))
        }
    };
    let mut arguments = arguments::decode(&it.args);
    // Without the argument, an import would give the queue the default type of its virtual host.
    let needs_type = it.kind != QueueKind::Classic || metadata.default_queue_type.is_some();
    if needs_type
        && fila.is_none()
        && let Some(arguments) = arguments.as_object_mut()
    {
        arguments.insert(
            "x-queue-type".to_owned(),
            metadata::kind_name(it.kind).into(),
        );
    }
    Ok(Some(Queue {
        name: it.name.clone(),
        vhost: vhost_name.map(str::to_owned),
        durable: it.durable,
        auto_delete: it.auto_delete,
        arguments,
        fila,
    }))
}

async fn users(client: &LocalClient, newest: &Principals) -> Result<Vec<User>, ClientError> {
    let quotas = client.ask(ListQuotas { subject: None }).await?.into_iter();
    let quotas: BTreeMap<_, _> = quotas.map(|it| (it.subject, it.quota)).collect();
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
