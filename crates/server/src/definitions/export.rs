//! Exports the broker's definitions.

use std::collections::BTreeSet;

use tanda_api::{
    definitions::{Export, User},
    topology::Vhost,
};
use tanda_engine::{Destination, QueueOrigin, VhostInfo};

use crate::{
    admin_handle::{AdminError, AdminHandle},
    listing,
    users::{Principals, password},
};

/// Exports virtual hosts, users with their password hashes, permissions, exchanges, queues and
/// bindings, in the format that [`super::read()`] reads.
///
/// # Errors
/// If the broker does not reply.
pub(crate) async fn export(admin: &AdminHandle, newest: &Principals) -> Result<Export, AdminError> {
    let vhosts = listing::vhosts(admin).await?;
    let mut document = empty();
    for vhost in &vhosts {
        add_vhost(admin, vhost, &mut document).await?;
    }
    let permissions = newest
        .users
        .iter()
        .flat_map(|user| listing::permissions_json(user));
    let topics = newest
        .users
        .iter()
        .flat_map(|user| listing::topics_json(user));
    let vhosts = vhosts.into_iter().map(|it| Vhost { name: it.name });
    Ok(Export {
        vhosts: Some(vhosts.collect()),
        users: Some(users(newest)),
        permissions: Some(permissions.collect()),
        topic_permissions: Some(topics.collect()),
        ..document
    })
}

/// The exchanges, queues and bindings of one virtual host. As in RabbitMQ, the entries do not name
/// it, so that they can be imported into another.
///
/// # Errors
/// When the broker does not answer.
pub(crate) async fn export_vhost(
    admin: &AdminHandle,
    vhost: &VhostInfo,
) -> Result<Export, AdminError> {
    let mut document = Export {
        original_vhost_name: Some(vhost.name.clone()),
        ..empty()
    };
    add_vhost(admin, vhost, &mut document).await?;
    Ok(document)
}

fn empty() -> Export {
    Export {
        product_name: "Tanda".to_owned(),
        product_version: env!("CARGO_PKG_VERSION").to_owned(),
        ..Export::default()
    }
}

/// Adds the durable exchanges, the durable queues declared over AMQP or FireMQ, and the bindings
/// between them, so that everything in the document can be imported again.
async fn add_vhost(
    admin: &AdminHandle,
    vhost: &VhostInfo,
    document: &mut Export,
) -> Result<(), AdminError> {
    let is_single_vhost = document.original_vhost_name.is_some();
    let name = (!is_single_vhost).then_some(vhost.name.as_str());
    let mut ends = BTreeSet::new();
    for it in listing::exchanges(admin, vhost.id).await? {
        let is_built_in = it.name.is_empty() || it.name.starts_with("amq.");
        if it.durable && !is_built_in {
            document.exchanges.push(listing::exchange_json(name, &it));
        }
        if it.durable {
            ends.insert(Destination::Exchange(it.name));
        }
    }
    for it in listing::queues(admin, vhost.id).await? {
        let is_declared = it.origin == QueueOrigin::Declared;
        if is_declared && it.durable && !it.exclusive {
            document.queues.push(listing::queue_definition(name, &it));
            ends.insert(Destination::Queue(it.name));
        }
    }
    for it in listing::bindings(admin, vhost.id).await? {
        let source = Destination::Exchange(it.source.clone());
        let is_default = it.source.is_empty();
        if !is_default && ends.contains(&source) && ends.contains(&it.destination) {
            document.bindings.push(listing::binding_json(name, &it));
        }
    }
    Ok(())
}

fn users(newest: &Principals) -> Vec<User> {
    let users = newest.users.iter().map(|user| {
        let hash = user.password.as_ref().map_or("", |hash| hash.reveal());
        let (algorithm, hash) = password::export(hash);
        User {
            name: user.name.to_string(),
            password_hash: hash.to_owned(),
            hashing_algorithm: algorithm.to_owned(),
            tags: user.tags.iter().map(ToString::to_string).collect(),
        }
    });
    users.collect()
}
