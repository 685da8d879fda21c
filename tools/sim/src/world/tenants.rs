//! An operator that creates and deletes virtual hosts with bound keys and runtime configuration,
//! and checks that reads show its confirmed changes.
//!
//! A request with an unknown outcome may take effect at any time, so the operator never uses the
//! name in that request again.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::{
    AdminReply, AdminRequest, ApiKeyHash, ApiKeyId, ConfigRequest, NewApiKey, VhostId,
};

use crate::failure::{Check, ensure};
use crate::host::Answer;
use crate::invariants::authority;
use crate::random::Random;

/// One HTTP step in this many sends a request.
const REQUEST_OF: u64 = 3;

pub(super) struct TenantOperator {
    random: Random,
    is_active: bool,
    /// Numbers the names.
    serial: u64,
    pending: Option<AdminRequest>,
    tenant: Option<Tenant>,
    /// The keys of deleted virtual hosts.
    revoked: BTreeSet<ApiKeyId>,
}

/// What the broker has confirmed of the current virtual host.
#[derive(Debug, Default)]
struct Tenant {
    name: String,
    id: Option<VhostId>,
    keys: BTreeSet<ApiKeyId>,
    config: BTreeMap<String, String>,
    /// The entries whose last change has an unknown outcome.
    unknown: BTreeSet<String>,
}

impl TenantOperator {
    pub(super) fn new(seed: u64, is_small: bool) -> Self {
        let mut random = Random::stream(seed, "tenants");
        Self {
            is_active: random.one_in(4) && !is_small,
            random,
            serial: 0,
            pending: None,
            tenant: None,
            revoked: BTreeSet::new(),
        }
    }

    /// Sometimes passes a request to `send`, and returns it if that accepted it.
    pub(super) fn step(
        &mut self,
        send: impl FnOnce(AdminRequest) -> bool,
    ) -> Option<&AdminRequest> {
        if !self.is_active || !self.random.one_in(REQUEST_OF) {
            return None;
        }
        let request = self.draw();
        send(request.clone()).then(|| &*self.pending.insert(request))
    }

    fn draw(&mut self) -> AdminRequest {
        self.serial += 1;
        let fresh = format!("tenant-{}", self.serial);
        let Some(tenant) = &self.tenant else {
            return AdminRequest::CreateVhost { name: fresh };
        };
        let name = tenant.name.clone();
        let Some(id) = tenant.id else {
            return AdminRequest::OpenVhost { name };
        };
        let known = tenant.config.keys().nth(self.random.index(3));
        let key = known.unwrap_or(&fresh).clone();
        let request = match self.random.below(12) {
            0 => return AdminRequest::DeleteVhost { name },
            1 | 2 => return AdminRequest::ListApiKeys,
            3 | 4 => {
                let new = Box::new(NewApiKey {
                    hash: ApiKeyHash::of(fresh.as_bytes()),
                    name: fresh,
                    expires_at: None,
                    is_superadmin: false,
                });
                return AdminRequest::CreateBoundApiKey { new, vhost: name };
            }
            5 => ConfigRequest::Unset { key },
            6..=8 => ConfigRequest::Set { key, value: fresh },
            _ => ConfigRequest::List {
                prefix: String::new(),
            },
        };
        AdminRequest::VhostConfig(id, request)
    }

    /// Returns `None` if the operator has no request pending.
    pub(super) fn on_answer(&mut self, answer: &Answer) -> Option<Check> {
        let reply = match answer {
            Answer::Said(reply) => Some(&**reply),
            Answer::Unknown => None,
        };
        let mut is_right = true;
        match (self.pending.take()?, reply, &mut self.tenant) {
            (AdminRequest::CreateVhost { name }, Some(AdminReply::VhostChanged(Ok(()))), _) => {
                self.tenant = Some(Tenant {
                    name,
                    ..Tenant::default()
                });
            }
            (AdminRequest::DeleteVhost { .. }, _, Some(tenant)) => {
                if let Some(AdminReply::VhostDeleted(result)) = reply {
                    is_right = result.is_ok();
                    self.revoked.append(&mut tenant.keys);
                }
                self.tenant = None;
            }
            (AdminRequest::VhostConfig(_, request), _, Some(tenant)) => {
                is_right = tenant.on_config(request, reply);
            }
            (_, Some(AdminReply::Vhost(found)), Some(tenant)) => {
                (tenant.id, is_right) = (found.clone().ok(), found.is_ok());
            }
            (_, Some(AdminReply::ApiKeyCreated(Ok(key))), Some(tenant)) => {
                tenant.keys.insert(key.id);
            }
            (_, Some(AdminReply::ApiKeys(keys)), Some(tenant)) => {
                let listed = keys.iter().map(|it| it.id).collect();
                is_right = tenant.keys.is_subset(&listed) && self.revoked.is_disjoint(&listed);
            }
            // The disk is full, or the outcome is unknown.
            _ => {}
        }
        Some(ensure(is_right, authority::NAME, || {
            let Self {
                tenant, revoked, ..
            } = self;
            format!("{reply:?} contradicts {tenant:?} or the revocation of {revoked:?}")
        }))
    }
}

impl Tenant {
    /// Returns whether the reply agrees with the confirmed changes.
    fn on_config(&mut self, request: ConfigRequest, reply: Option<&AdminReply>) -> bool {
        match (request, reply) {
            (ConfigRequest::Set { key, value }, Some(AdminReply::ConfigSet(Ok(())))) => {
                self.config.insert(key, value);
            }
            (ConfigRequest::Unset { key }, Some(AdminReply::ConfigSet(Ok(())))) => {
                self.config.remove(&key);
            }
            (ConfigRequest::Set { key, .. } | ConfigRequest::Unset { key }, None) => {
                self.config.remove(&key);
                self.unknown.insert(key);
            }
            (_, Some(AdminReply::ConfigList(entries))) => {
                let known = entries.iter().filter(|it| !self.unknown.contains(&it.0));
                return known.map(|(key, value)| (key, value)).eq(&self.config);
            }
            _ => {}
        }
        true
    }
}
