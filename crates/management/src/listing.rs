//! Lists the contents of virtual hosts, and formats them with the JSON field names of RabbitMQ's
//! management API.

use std::{cmp::Ordering, collections::BTreeMap};

use tanda_api::{
    topology::{Binding, DestinationType, Exchange},
    user::{Permission, TopicPermission},
};
use tanda_model::{
    AdminCall, BindingInfo, Destination, ExchangeInfo, GroupId, GroupReply, GroupRequest, Outcome,
    QueueInfo, User, VhostId, VhostInfo,
    admin::admin_call,
    manage::{
        catalog::{NamedQueue, SliceHomes, SlicePolicies},
        monitor::Slice,
        policy::{ListPolicyEntries, PolicyEntry},
        routing::{BindingCursor, BindingFilter, ReadBindings, SampleExchanges},
    },
};
use tanda_runtime::client::{ClientError, LocalClient};

use crate::{admin::Admin, arguments, blocking, collections};

/// A virtual host without items may have no entry.
pub(crate) type ByVhost<T> = BTreeMap<VhostId, Vec<T>>;

/// All virtual hosts, sorted by name.
pub(crate) async fn vhosts(client: &LocalClient) -> Result<Vec<VhostInfo>, ClientError> {
    client.ask(admin_call::ListVhosts {}).await
}

/// The exchanges of at least these virtual hosts, sorted by name.
pub(crate) async fn exchanges(
    client: &LocalClient,
    vhosts: &[VhostInfo],
) -> Result<ByVhost<ExchangeInfo>, ClientError> {
    let (vhost, mut all, mut next) = (only(vhosts), Vec::new(), Some(0));
    while let Some(from) = next {
        let slice = client.ask(SampleExchanges { vhost, from }).await?;
        all.extend(slice.items.into_iter().map(|it| (it.vhost, it.info)));
        next = slice.next;
    }
    grouped(all, |a, b| a.name.cmp(&b.name)).await
}

/// The sorted bindings of at least these virtual hosts, without the default exchanges'.
pub(crate) async fn bindings(
    client: &LocalClient,
    vhosts: &[VhostInfo],
) -> Result<ByVhost<BindingInfo>, ClientError> {
    let (mut all, mut next) = (Vec::new(), Some(BindingCursor::default()));
    while let Some(cursor) = next.take() {
        let filter = BindingFilter {
            vhost: only(vhosts),
            ..BindingFilter::default()
        };
        if let Some(slice) = client.ask(ReadBindings { filter, cursor }).await? {
            let explicit = slice.items.into_iter().filter(|it| !it.source.is_empty());
            all.extend(explicit.map(|it| {
                let binding = BindingInfo {
                    source: it.source.to_string(),
                    destination: match it.is_to_exchange {
                        true => Destination::Exchange(it.destination.to_string()),
                        false => Destination::Queue(it.destination.to_string()),
                    },
                    key: it.key.to_string(),
                    args: it.args,
                };
                (it.vhost, binding)
            }));
            next = slice.next;
        }
    }
    grouped(all, |a, b| {
        let order = (&a.source, &a.destination, &a.key, &a.args);
        order.cmp(&(&b.source, &b.destination, &b.key, &b.args))
    })
    .await
}

/// The policies of at least these virtual hosts, sorted by kind and name.
pub(crate) async fn policies_by_vhost(
    client: &LocalClient,
    vhosts: &[VhostInfo],
) -> Result<ByVhost<PolicyEntry>, ClientError> {
    let mut all = ByVhost::new();
    if vhosts.len() > 1 {
        for (vhost, entry) in slices(client, |from| SlicePolicies { from }).await? {
            all.entry(vhost).or_default().push(entry);
        }
        return Ok(all);
    }
    for vhost in vhosts {
        all.insert(vhost.id, policies(&mut client.clone(), vhost.id).await?);
    }
    Ok(all)
}

/// Like [`homes`], for at least these virtual hosts.
pub(crate) async fn homes_by_vhost(
    client: &LocalClient,
    vhosts: &[VhostInfo],
) -> Result<ByVhost<NamedQueue<GroupId>>, ClientError> {
    if vhosts.len() > 1 {
        let all = slices(client, |from| SliceHomes { from }).await?;
        return grouped(all, |a, b| a.0.cmp(&b.0)).await;
    }
    let mut all = ByVhost::new();
    for vhost in vhosts {
        all.insert(vhost.id, homes(client, vhost.id).await?);
    }
    Ok(all)
}

/// The filter of a request that covers these virtual hosts.
pub(crate) const fn only(vhosts: &[VhostInfo]) -> Option<VhostId> {
    match vhosts {
        [vhost] => Some(vhost.id),
        _ => None,
    }
}

/// The items of all slices of a list.
pub(crate) async fn slices<T, C: AdminCall<Reply = Slice<Vec<T>>>>(
    client: &LocalClient,
    request: impl Fn(u32) -> C,
) -> Result<Vec<T>, ClientError> {
    let (mut all, mut next) = (Vec::new(), Some(0));
    while let Some(from) = next {
        let slice = client.ask(request(from)).await?;
        all.extend(slice.part);
        next = slice.next;
    }
    Ok(all)
}

/// Groups and sorts on a blocking thread. An object that was replaced between two slices appears
/// twice, so the last of equal items counts.
pub(crate) async fn grouped<T: Send + 'static>(
    items: Vec<(VhostId, T)>,
    order: fn(&T, &T) -> Ordering,
) -> Result<ByVhost<T>, ClientError> {
    let sorting = blocking::run(move || {
        let mut all = ByVhost::new();
        for (vhost, item) in items.into_iter().rev() {
            all.entry(vhost).or_default().push(item);
        }
        for items in all.values_mut() {
            collections::sort_by(items, order);
            items.dedup_by(|a, b| order(a, b).is_eq());
        }
        all
    });
    sorting.await
}

/// A virtual host's queues, sorted by name; empty if it has been deleted. It fails rather than
/// omit a queue.
pub(crate) async fn queues(
    client: &LocalClient,
    vhost: VhostId,
) -> Result<Vec<QueueInfo>, ClientError> {
    const ATTEMPTS: usize = 3;
    let expected = if client.cluster().is_some() {
        homes(client, vhost).await?
    } else {
        Vec::new()
    };
    'attempts: for _ in 0..ATTEMPTS {
        let result = client.ask(admin_call::ListQueuesOf { vhost }).await?;
        let queues = result.unwrap_or_default();
        // A queue that no group has listed was deleted, or has moved between two of the answers.
        for (name, _) in &expected {
            if queues
                .binary_search_by(|it| it.name.as_str().cmp(name))
                .is_err()
            {
                let name = name.to_string();
                if client
                    .ask(admin_call::InspectQueue { vhost, name })
                    .await?
                    .is_ok()
                {
                    continue 'attempts;
                }
            }
        }
        return Ok(queues);
    }
    Err(ClientError::Unavailable(Outcome::NotExecuted))
}

/// The name and the group of each queue of a virtual host. Only the meta group must answer.
async fn homes(
    client: &LocalClient,
    vhost: VhostId,
) -> Result<Vec<NamedQueue<GroupId>>, ClientError> {
    let GroupReply::Homes(homes) = client.ask(GroupRequest::ListHomes(vhost)).await? else {
        return Err(ClientError::Stopped);
    };
    Ok(homes)
}

/// An exchange, as it appears in lists and definitions.
pub(crate) fn exchange_json(vhost: Option<&str>, exchange: &ExchangeInfo) -> Exchange {
    Exchange {
        name: exchange.name.clone(),
        vhost: vhost.map(str::to_owned),
        kind: exchange.kind.name().to_owned(),
        durable: exchange.durable,
        auto_delete: exchange.auto_delete,
        internal: exchange.internal,
        arguments: arguments::decode(&exchange.args),
        ..Exchange::default()
    }
}

/// A binding, as it appears in lists and definitions.
pub(crate) fn binding_json(vhost: Option<&str>, binding: &BindingInfo) -> Binding {
    let (kind, destination) = match &binding.destination {
        Destination::Queue(name) => (DestinationType::Queue, name),
        Destination::Exchange(name) => (DestinationType::Exchange, name),
    };
    Binding {
        source: binding.source.clone(),
        vhost: vhost.map(str::to_owned),
        destination: destination.clone(),
        destination_type: kind,
        routing_key: binding.key.clone(),
        arguments: arguments::decode(&binding.args),
        properties_key: None,
    }
}

pub(crate) fn permissions_json(user: &User) -> impl Iterator<Item = Permission> {
    user.permissions.iter().map(|(vhost, it)| Permission {
        user: user.name.to_string(),
        vhost: vhost.to_string(),
        configure: it.configure.to_string(),
        write: it.write.to_string(),
        read: it.read.to_string(),
    })
}

pub(crate) fn topics_json(user: &User) -> impl Iterator<Item = TopicPermission> {
    user.topics
        .iter()
        .map(|((vhost, exchange), it)| TopicPermission {
            user: user.name.to_string(),
            vhost: vhost.to_string(),
            exchange: exchange.to_string(),
            write: it.write.to_string(),
            read: it.read.to_string(),
        })
}

/// The policies and operator policies of a virtual host.
///
/// # Errors
/// If the broker does not reply.
pub(crate) async fn policies(
    client: &mut impl Admin,
    vhost: VhostId,
) -> Result<Vec<PolicyEntry>, ClientError> {
    client.ask(ListPolicyEntries { vhost }).await
}
