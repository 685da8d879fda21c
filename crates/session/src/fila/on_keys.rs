//! Requests about API keys and their permissions.

use tanda_model::{AdminRequest, Feature, Grant, Millis, NewApiKey, Permission};
use tanda_wire::fila::ErrorCode;
use tanda_wire::fila::keys::{
    CreateApiKey, GetAcl, ListApiKeys, PERMISSION_ADMIN, PERMISSION_CONSUME, PERMISSION_PRODUCE,
    PERMISSION_TRACK, RevokeApiKey, SetAcl, SetAclResult,
};

use super::link::{Link, RawRequest};
use super::slots::RequestKind;
use crate::secret::Secret;

/// Request state that the engine's reply lacks.
#[derive(Debug)]
pub(super) enum KeysCall {
    /// `CreateApiKey`: the secret, which is revealed only in the reply.
    Create(Secret),
    /// `RevokeApiKey` and `SetAcl`: the key id as given, for the audit log.
    Change(String),
}

pub(super) fn on_create_key(link: &mut Link, call: &RawRequest) {
    let Some(frame) = link.decode::<CreateApiKey<'_>>(call) else {
        return;
    };
    let drawn = link.config.entropy.as_ref().and_then(|from| from.draw());
    let Some(bits) = drawn else {
        let text = "cannot generate a secret: the system's random source is unavailable";
        return link
            .outbound
            .error(call.request_id, ErrorCode::InternalError, text, &[]);
    };
    let secret = Secret::of(bits);
    let new = NewApiKey {
        name: frame.name.to_owned(),
        expires_at: Some(Millis(frame.expires_at_ms)).filter(|at| at.0 > 0),
        is_superadmin: frame.is_superadmin,
        hash: secret.hash(),
    };
    link.ask(
        call.request_id,
        RequestKind::Keys(KeysCall::Create(secret)),
        AdminRequest::CreateApiKey(Box::new(new)),
    );
}

pub(super) fn on_revoke_key(link: &mut Link, call: &RawRequest) {
    let Some(frame) = link.decode::<RevokeApiKey<'_>>(call) else {
        return;
    };
    let id = frame.key_id.to_owned();
    let kind = RequestKind::Keys(KeysCall::Change(id.clone()));
    link.ask(call.request_id, kind, AdminRequest::RevokeApiKey { id });
}

pub(super) fn on_list_keys(link: &mut Link, call: &RawRequest) {
    if link.decode::<ListApiKeys>(call).is_some() {
        link.ask(
            call.request_id,
            RequestKind::Admin,
            AdminRequest::ListApiKeys,
        );
    }
}

pub(super) fn on_set_acl(link: &mut Link, call: &RawRequest) {
    let Some(frame) = link.decode::<SetAcl<'_>>(call) else {
        return;
    };
    let is_known =
        |it: &Permission| *it != Permission::Track || link.protocol.supports(Feature::Reports);
    let grants = frame.permissions.iter().map(|permission| {
        Some(Grant {
            permission: permission_of(permission.kind).filter(is_known)?,
            pattern: permission.pattern.into(),
        })
    });
    let Some(grants) = grants.collect() else {
        let error_code = ErrorCode::InvalidConfigValue;
        return link
            .outbound
            .body(call.request_id, &SetAclResult { error_code });
    };
    let id = frame.key_id.to_owned();
    let kind = RequestKind::Keys(KeysCall::Change(id.clone()));
    link.ask(call.request_id, kind, AdminRequest::SetAcl { id, grants });
}

pub(super) fn on_get_acl(link: &mut Link, call: &RawRequest) {
    let Some(frame) = link.decode::<GetAcl<'_>>(call) else {
        return;
    };
    let id = frame.key_id.to_owned();
    link.ask(
        call.request_id,
        RequestKind::Admin,
        AdminRequest::GetAcl { id },
    );
}

fn permission_of(kind: &str) -> Option<Permission> {
    let is = |permission: &Permission| name_of(*permission) == kind;
    Permission::ALL.into_iter().find(is)
}

/// A permission's name on the wire.
pub(super) const fn name_of(permission: Permission) -> &'static str {
    match permission {
        Permission::Produce => PERMISSION_PRODUCE,
        Permission::Consume => PERMISSION_CONSUME,
        Permission::Admin => PERMISSION_ADMIN,
        Permission::Track => PERMISSION_TRACK,
    }
}
