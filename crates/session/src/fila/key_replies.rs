//! Converts API key replies to result frames and audit events.

use tanda_model::{
    AclOf, Administrators, ApiKeyInfo, ApiKeyNotFound, CreateApiKeyError, Millis, Removal,
    SetAclError,
};
use tanda_wire::fila::ErrorCode;
use tanda_wire::fila::keys::{
    self, CreateApiKeyResult, GetAclResult, ListApiKeysResult, RevokeApiKeyResult, SetAclResult,
};

use super::errors::{self, code_of};
use super::link::Link;
use super::on_keys::{KeysCall, name_of};
use super::slots::{PendingRequest, RequestKind};
use crate::audit::AuditOutcome;

pub(super) fn revoked(link: &mut Link, entry: &PendingRequest, outcome: &Removal<ApiKeyInfo>) {
    let (key, error_code) = match outcome {
        Removal::Done(key) => (Some(key), ErrorCode::Ok),
        Removal::NotFound => (None, ErrorCode::ApiKeyNotFound),
        Removal::LastAdministrator => (None, ErrorCode::Forbidden),
    };
    let id = entry.request_id;
    note_change(link, entry, "RevokeApiKey", key, error_code);
    if *outcome == Removal::LastAdministrator {
        // The result has no room for a text.
        let text = format!("{}; {}", Administrators::NONE_LEFT, Administrators::HINT);
        return link.outbound.error(id, error_code, &text, &[]);
    }
    link.outbound.body(id, &RevokeApiKeyResult { error_code });
}

pub(super) fn acl_set(
    link: &mut Link,
    entry: &PendingRequest,
    result: &Result<ApiKeyInfo, SetAclError>,
) {
    let error_code = code_of(result.as_ref(), errors::set_acl);
    let (id, key) = (entry.request_id, result.as_ref().ok());
    note_change(link, entry, "SetAcl", key, error_code);
    link.outbound.body(id, &SetAclResult { error_code });
}

pub(super) fn created(
    link: &mut Link,
    entry: &PendingRequest,
    result: &Result<ApiKeyInfo, CreateApiKeyError>,
) {
    let id = entry.request_id;
    let (RequestKind::Keys(KeysCall::Create(secret)), Ok(key)) = (&entry.kind, result) else {
        let error_code = match result {
            Err(error) => errors::create_key(error),
            Ok(_) => ErrorCode::InternalError,
        };
        let outcome = AuditOutcome::Refused(error_code.name());
        link.note_outcome("CreateApiKey", "", outcome);
        let result = CreateApiKeyResult {
            error_code,
            ..CreateApiKeyResult::default()
        };
        return link.outbound.body(id, &result);
    };
    let kind = if key.is_superadmin { "superadmin " } else { "" };
    let object = format!("{kind}{} {}", key.id, key.name);
    link.note_outcome("CreateApiKey", &object, AuditOutcome::Done);
    let key_id = key.id.to_string();
    let result = CreateApiKeyResult {
        error_code: ErrorCode::Ok,
        key_id: &key_id,
        key: secret.reveal(),
        is_superadmin: key.is_superadmin,
    };
    link.outbound.body(id, &result);
}

fn note_change(
    link: &mut Link,
    entry: &PendingRequest,
    action: &str,
    key: Option<&ApiKeyInfo>,
    error_code: ErrorCode,
) {
    let (object, outcome) = match (key, &entry.kind) {
        (Some(key), _) => (format!("{} {}", key.id, key.name), AuditOutcome::Done),
        (None, RequestKind::Keys(KeysCall::Change(id))) => {
            (id.clone(), AuditOutcome::Refused(error_code.name()))
        }
        (None, _) => (String::new(), AuditOutcome::Refused(error_code.name())),
    };
    link.note_outcome(action, &object, outcome);
}

pub(super) fn list(link: &mut Link, id: u32, keys: &[ApiKeyInfo]) {
    let ids: Vec<String> = keys.iter().map(|key| key.id.to_string()).collect();
    let keys = keys.iter().zip(&ids).map(|(key, key_id)| keys::ApiKeyInfo {
        key_id,
        name: &key.name,
        created_at_ms: key.created_at.0,
        expires_at_ms: key.expires_at.unwrap_or(Millis(0)).0,
        is_superadmin: key.is_superadmin,
    });
    let result = ListApiKeysResult {
        error_code: ErrorCode::Ok,
        keys: keys.collect(),
    };
    link.outbound.body(id, &result);
}

pub(super) fn acl(link: &mut Link, id: u32, result: &Result<AclOf, ApiKeyNotFound>) {
    let Ok(acl) = result else {
        let result = GetAclResult {
            error_code: ErrorCode::ApiKeyNotFound,
            ..GetAclResult::default()
        };
        return link.outbound.body(id, &result);
    };
    let permissions = acl.grants.iter().map(|grant| keys::Permission {
        kind: name_of(grant.permission),
        pattern: &grant.pattern,
    });
    let key_id = acl.key.id.to_string();
    let result = GetAclResult {
        error_code: ErrorCode::Ok,
        key_id: &key_id,
        is_superadmin: acl.key.is_superadmin,
        permissions: permissions.collect(),
    };
    link.outbound.body(id, &result);
}
