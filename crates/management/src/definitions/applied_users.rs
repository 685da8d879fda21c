//! Records which entries of `[[users]]` each node has applied
//! (docs/development/formats/records.md#parameters).
//!
//! A node compares its file with its own record, so that the restart of a node with an old file
//! undoes nothing.

use std::collections::{BTreeMap, BTreeSet};

use data_encoding::BASE64;
use serde::{Deserialize, Serialize};
use serde_json::json;
use sha2::{Digest, Sha256};
use tanda_model::{
    ParameterKey, PasswordChange, TopologyCode,
    manage::policy::{ClearParameter, ListParameters, SetParameter},
};
use tanda_runtime::{
    client::{ClientError, LocalClient},
    host::random,
};

use super::{Broker, configured::UserEntry, target::unanswered};

const COMPONENT: &str = "applied-users";
const DIGEST_BYTES: usize = 12;

/// The entries that a node's file had at its last start.
#[derive(Serialize, Deserialize)]
pub(super) struct NodeRecord {
    salt: u64,
    /// In the order of the file.
    digests: Vec<String>,
}

impl NodeRecord {
    async fn of(entries: &[UserEntry], salt: u64, broker: Broker<'_>) -> Result<Self, String> {
        let mut digests = Vec::new();
        for entry in entries {
            digests.push(digest(entry, salt, broker).await.map_err(unanswered)?);
        }
        Ok(Self { salt, digests })
    }
}

/// The records of all nodes.
pub(super) struct AppliedUsers {
    /// By the node's ID.
    records: BTreeMap<String, NodeRecord>,
    own_id: String,
}

impl AppliedUsers {
    pub(super) async fn read(client: &LocalClient) -> Result<Self, String> {
        let all = client.ask(ListParameters { vhost: None }).await;
        let mut records = BTreeMap::new();
        for (key, text) in all.map_err(unanswered)? {
            if key.component == COMPONENT {
                let record = serde_json::from_str(&text).map_err(|error| {
                    format!("the record of applied entries is damaged: {error}; restore a backup")
                })?;
                records.insert(key.name, record);
            }
        }
        let own_id = client.cluster().and_then(|it| it.borrow().own_id);
        let own_id = own_id.map_or(0, |it| it.0).to_string();
        Ok(Self { records, own_id })
    }

    /// Whether no node has stored a record yet.
    pub(super) fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// This node's record for `entries`. A first one takes another node's salt, to be comparable.
    pub(super) async fn record_of(
        &self,
        entries: &[UserEntry],
        broker: Broker<'_>,
    ) -> Result<NodeRecord, String> {
        let any = self.records.values().next();
        let [random, ..] = random::seed();
        let salt = (self.records.get(&self.own_id).or(any)).map_or(random, |it| it.salt);
        NodeRecord::of(entries, salt, broker).await
    }

    /// For each entry of `new`, whether it was applied before. A node without a record relies on
    /// those of the others, so that joining a cluster undoes nothing.
    pub(super) fn compare(&self, new: &NodeRecord) -> Vec<bool> {
        let known: BTreeSet<_> = match self.records.get(&self.own_id) {
            Some(own) => own.digests.iter().collect(),
            None => self.records.values().flat_map(|it| &it.digests).collect(),
        };
        new.digests.iter().map(|it| known.contains(it)).collect()
    }

    /// Replaces this node's record, and deletes those of nodes that have left.
    pub(super) async fn store(self, new: &NodeRecord, client: &LocalClient) -> Result<(), String> {
        let value = json!(new).to_string();
        let old = self.records.get(&self.own_id);
        if old.is_none_or(|it| it.digests != new.digests) {
            let key = key(self.own_id.clone());
            let stored = client.ask(SetParameter { key, value }).await;
            match stored.map_err(unanswered)? {
                Ok(_) => {}
                // A full broker must start, so that it can be emptied. The next start tries again.
                Err(error) if error.code == TopologyCode::Storage => return Ok(()),
                Err(error) => return Err(format!("cannot record the entries: {}", error.text)),
            }
        }
        let view = client.cluster().map(|it| it.borrow().clone());
        let nodes = view.iter().flat_map(|it| &it.nodes);
        let members: Vec<_> = nodes.map(|it| it.id.0.to_string()).collect();
        for id in self.records.into_keys() {
            if id != self.own_id && !members.contains(&id) {
                let cleared = client.ask(ClearParameter { key: key(id) }).await;
                cleared.map_err(unanswered)?;
            }
        }
        Ok(())
    }
}

fn key(node_id: String) -> ParameterKey {
    ParameterKey {
        vhost: None,
        component: COMPONENT.to_owned(),
        name: node_id,
    }
}

/// A plain password enters only as its argon2id hash, so that the digest is no faster to guess.
async fn digest(entry: &UserEntry, salt: u64, broker: Broker<'_>) -> Result<String, ClientError> {
    let new = &entry.user.new;
    let hash = match (&entry.user.password, &new.password) {
        (Some(text), _) => {
            let (hasher, secret) = (broker.authenticator, text.clone().into_bytes());
            let hash = hasher.hash_in_cluster(secret, salt.into(), &new.name, None);
            Some(hash.await.ok_or(ClientError::Busy)?)
        }
        (None, PasswordChange::Set(hash)) => Some(hash.clone()),
        (None, PasswordChange::Keep | PasswordChange::Remove) => None,
    };
    let tags = BTreeSet::from_iter(new.tags.iter().flatten());
    let mut permissions = Vec::from_iter(entry.permissions.iter().map(|it| {
        let allowed = &it.permissions;
        [
            &*it.vhost,
            &allowed.configure,
            &allowed.write,
            &allowed.read,
        ]
    }));
    permissions.sort_unstable();
    let digest = Sha256::digest(json!([salt, new.name, hash, tags, permissions]).to_string());
    Ok(BASE64.encode(digest.get(..DIGEST_BYTES).unwrap_or_default()))
}
