//! The broker's definitions before a change.

use std::{collections::BTreeMap, sync::Arc};

use tanda_api::definitions::Export;
use tanda_model::{
    DeclareQueue, ExchangeSpec, UserTable, VhostId, VhostMetadata,
    admin::admin_call,
    manage::{policy::ListVhostMetadata, routing::ListImplicitExchanges},
};
use tanda_runtime::{client::ClientError, config::Config};

use crate::{
    admin::Admin,
    collections::CollectTree,
    definitions::{
        Broker,
        contents::Contents,
        dry_run::{self, DryRun},
        export,
        target::unanswered,
    },
    listing::ByVhost,
};

pub(super) struct Snapshot {
    pub(super) export: Export,
    /// Unlike the export, this has transient objects, and settings in their stored form.
    pub(super) contents: Contents,
    pub(super) users: Arc<UserTable>,
    pub(super) vhosts: BTreeMap<String, (VhostId, VhostMetadata)>,
    /// Only those of the virtual host that is pruned.
    pub(super) implicit_exchanges: Vec<String>,
    has_superadmin_key: bool,
    cluster_version: u16,
    pub(super) is_replicated: bool,
}

impl Snapshot {
    pub(super) async fn read(
        broker: Broker<'_>,
        config: &Config,
        pruned_vhost: Option<VhostId>,
    ) -> Result<Self, ClientError> {
        let client = broker.client;
        let all = client.ask(ListVhostMetadata {}).await?;
        let infos: Vec<_> = all.iter().map(|(vhost, _)| vhost.clone()).collect();
        let principals = broker.authenticator.newest();
        Ok(Self {
            contents: Contents::read(client, &infos).await?,
            export: export(client, &principals, config).await?,
            has_superadmin_key: broker.authenticator.has_superadmin_key(),
            cluster_version: client.cluster_version(),
            is_replicated: client.is_replicated(),
            users: Arc::clone(&principals.users),
            implicit_exchanges: match pruned_vhost {
                Some(vhost) => client.ask(ListImplicitExchanges { vhost }).await?,
                None => Vec::new(),
            },
            vhosts: all
                .into_iter()
                .map(|(it, metadata)| (it.name, (it.id, metadata)))
                .collect_tree(),
        })
    }

    /// An engine in memory with these definitions. This blocks.
    pub(super) fn copy(&self, config: &Config) -> Result<DryRun, String> {
        let mut copy = DryRun::copy_of(config, &self.export, self.has_superadmin_key)?;
        copy.cluster_version = self.cluster_version;
        copy.is_replicated = self.is_replicated;
        for name in self.vhosts.keys() {
            if let Ok(vhost) = copy.vhost(name) {
                dry_run::finish(self.copy_transient(name, &mut copy, vhost)).map_err(unanswered)?;
            }
        }
        Ok(copy)
    }

    /// An object that the copy refuses matters only to an entry that names it, which then fails.
    async fn copy_transient(
        &self,
        name: &str,
        copy: &mut DryRun,
        vhost: VhostId,
    ) -> Result<(), ClientError> {
        for it in self
            .list(name, |it| &it.exchanges)
            .iter()
            .filter(|it| !it.durable)
        {
            let spec = ExchangeSpec {
                vhost,
                name: it.name.clone(),
                kind: it.kind.name().to_owned(),
                args: it.args.clone(),
                ..ExchangeSpec::default()
            };
            drop(copy.ask(admin_call::DeclareExchange { spec }).await?);
        }
        for (name, it) in self.list(name, |it| &it.queues) {
            if !it.durable && !it.exclusive {
                let spec = DeclareQueue {
                    vhost,
                    name: name.to_string(),
                    args: it.args.clone(),
                    ..DeclareQueue::default()
                };
                drop(copy.ask(admin_call::DeclareQueue { spec }).await?);
            }
        }
        Ok(())
    }

    /// The objects of one virtual host, which need not exist.
    pub(super) fn list<T>(&self, vhost: &str, kind: fn(&Contents) -> &ByVhost<T>) -> &[T] {
        let found = self
            .vhosts
            .get(vhost)
            .and_then(|(id, _)| kind(&self.contents).get(id));
        found.map(Vec::as_slice).unwrap_or_default()
    }
}
