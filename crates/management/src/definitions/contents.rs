//! Reads what an export needs of virtual hosts. The number of requests follows the number of
//! objects, and not that of virtual hosts.

use std::collections::BTreeMap;

use tanda_model::{
    BindingInfo, ExchangeInfo, Feature, Quota, Subject, VhostInfo,
    manage::{
        catalog::{NamedQueue, SliceDefinitions},
        policy::PolicyEntry,
        quotas::ListQuotas,
    },
    settings::QueueDefinition,
};
use tanda_runtime::client::{ClientError, LocalClient};

use crate::listing::{self, ByVhost};
use crate::{collections::CollectTree, settings};

pub(super) struct Contents {
    pub(super) policies: ByVhost<PolicyEntry>,
    /// Those of all subjects.
    pub(super) quotas: BTreeMap<Subject, Quota>,
    pub(super) exchanges: ByVhost<ExchangeInfo>,
    pub(super) bindings: ByVhost<BindingInfo>,
    pub(super) queues: ByVhost<NamedQueue<QueueDefinition>>,
}

impl Contents {
    /// It fails rather than omit an object. The result may also cover other virtual hosts.
    pub(super) async fn read(
        client: &LocalClient,
        vhosts: &[VhostInfo],
    ) -> Result<Self, ClientError> {
        let quotas = client.ask(ListQuotas { subject: None }).await?.into_iter();
        Ok(Self {
            policies: listing::policies_by_vhost(client, vhosts).await?,
            quotas: quotas.map(|it| (it.subject, it.quota)).collect_tree(),
            exchanges: listing::exchanges(client, vhosts).await?,
            bindings: listing::bindings(client, vhosts).await?,
            queues: queues(client, vhosts).await?,
        })
    }
}

async fn queues(
    client: &LocalClient,
    vhosts: &[VhostInfo],
) -> Result<ByVhost<NamedQueue<QueueDefinition>>, ClientError> {
    let (vhost, mut all) = (listing::only(vhosts), Vec::new());
    if client.supports(Feature::CatalogSlices) {
        all = listing::slices(client, |from| SliceDefinitions { vhost, from }).await?;
    }
    let mut all = listing::grouped(all, |a, b| a.0.cmp(&b.0)).await?;
    if client.cluster().is_none() {
        return Ok(all);
    }
    // A queue that no slice had is moving, or its group has no leader, or the cluster is not
    // finalized. A request for the queue itself finds it, or fails.
    for (vhost, homes) in listing::homes_by_vhost(client, vhosts).await? {
        let known = all.entry(vhost).or_default();
        for (name, _) in homes {
            if let Err(at) = known.binary_search_by(|it| it.0.cmp(&name))
                && let Some(own) = settings::definition(&mut client.clone(), vhost, &name).await?
            {
                known.insert(at, (name, own));
            }
        }
    }
    Ok(all)
}
