//! The administrator's API key actions: create, set permissions and revoke.

use std::collections::BTreeMap;

use tanda_model::{Millis, Permission};
use tanda_wire::fila::error::ErrorFrame;
use tanda_wire::fila::keys::{
    CreateApiKey, CreateApiKeyResult, PERMISSION_ADMIN, PERMISSION_CONSUME, PERMISSION_PRODUCE,
    Permission as Granted, RevokeApiKey, RevokeApiKeyResult, SetAcl, SetAclResult,
};
use tanda_wire::fila::{ErrorCode, Opcode};

use super::{Cx, Incoming, Peer, is_refusal};
use crate::failure::{Check, Violation};
use crate::history::{Change, KeyFacts, Keys, draw_acl};
use crate::invariants::{authority, protocol};
use crate::random::Random;

/// The number of valid keys to maintain.
const LIVE_MIN: usize = 3;

#[derive(Default)]
pub(super) struct KeyAdmin {
    open: BTreeMap<u32, Pending>,
}

enum Pending {
    /// Creates a key with this name and expiry.
    Create(String, Option<Millis>),
    Change(usize, Change),
}

impl KeyAdmin {
    pub(super) fn is_idle(&self) -> bool {
        self.open.is_empty()
    }

    /// Acts often while there are few keys, and occasionally otherwise.
    pub(super) fn wants_to_act(&self, random: &mut Random, cx: &Cx<'_>) -> bool {
        let keys = &cx.history.keys;
        let of = if live(keys, cx.now) < LIVE_MIN { 2 } else { 6 };
        keys.are_required && self.open.len() < 2 && random.one_in(of)
    }

    /// Sends one key request, if there is one to send.
    pub(super) fn act(&mut self, random: &mut Random, peer: &mut Peer, cx: &mut Cx<'_>) {
        let now = cx.now;
        if live(&cx.history.keys, now) < LIVE_MIN && self.open.is_empty() {
            return self.create(random, peer, cx);
        }
        let keys = cx.history.keys.known.iter().enumerate();
        let keys = keys.filter(|(_, key)| !key.is_busy);
        let fresh = |key: &KeyFacts| is_live(key, now) && key.is_fresh();
        if let Some((number, _)) = keys.clone().find(|(_, key)| fresh(key)) {
            return self.change(peer, cx, number, Change::Acl(draw_acl(random)));
        }
        let others = keys.filter(|(_, key)| !key.is_revoked());
        let others: Vec<usize> = others.map(|(number, _)| number).collect();
        let Some(number) = random.pick(&others).copied() else {
            return;
        };
        let change = if random.one_in(3) {
            Change::Revocation
        } else {
            Change::Acl(draw_acl(random))
        };
        self.change(peer, cx, number, change);
    }

    fn create(&mut self, random: &mut Random, peer: &mut Peer, cx: &mut Cx<'_>) {
        let expires_at = (random.one_in(8) && cx.history.keys.may_expire)
            .then(|| cx.now.after_ms(random.between(1, 20_000)));
        let name = cx.history.keys.on_creation_sent();
        let id = peer.request(&CreateApiKey {
            name: &name,
            expires_at_ms: expires_at.map_or(0, |at| at.0),
            is_superadmin: false,
        });
        self.open.insert(id, Pending::Create(name, expires_at));
    }

    fn change(&mut self, peer: &mut Peer, cx: &mut Cx<'_>, number: usize, change: Change) {
        let Some(key) = cx.history.keys.known.get(number) else {
            return;
        };
        let key_id = key.id.as_str();
        let id = match &change {
            Change::Revocation => peer.request(&RevokeApiKey { key_id }),
            Change::Acl(acl) => {
                let grants = acl.iter().map(|(permission, pattern)| Granted {
                    kind: kind_of(*permission),
                    pattern,
                });
                let permissions = grants.collect();
                peer.request(&SetAcl {
                    key_id,
                    permissions,
                })
            }
        };
        cx.trace
            .note(cx.now, || format!("  {key_id}: {change:?} as {id}"));
        cx.history.keys.on_change_sent(number, &change);
        self.open.insert(id, Pending::Change(number, change));
    }

    /// Returns `None` if the frame is not a response to a key request.
    pub(super) fn on_frame(&mut self, frame: &Incoming, cx: &mut Cx<'_>) -> Option<Check> {
        let asked = self.open.remove(&frame.request_id)?;
        let bad = |error| protocol::bad_body(frame.opcode, error);
        let keys = &mut cx.history.keys;
        let body = frame.body.as_slice();
        let code = match (&asked, frame.opcode) {
            (Pending::Create(name, expires_at), Opcode::CreateApiKeyResult) => {
                CreateApiKeyResult::decode(body).map(|it| {
                    if it.error_code == ErrorCode::Ok {
                        keys.on_created(name.clone(), it.key_id, it.key, *expires_at);
                    }
                    it.error_code
                })
            }
            (Pending::Change(_, Change::Revocation), Opcode::RevokeApiKeyResult) => {
                RevokeApiKeyResult::decode(body).map(|it| it.error_code)
            }
            (Pending::Change(_, Change::Acl(_)), Opcode::SetAclResult) => {
                SetAclResult::decode(body).map(|it| it.error_code)
            }
            (Pending::Create(..) | Pending::Change(..), _) => {
                return Some(Err(protocol::stray(frame.opcode, frame.request_id)));
            }
        };
        cx.trace
            .note(cx.now, || format!("  {}: {code:?}", frame.opcode));
        Some(code.map_err(bad).and_then(|code| judge(&asked, code, cx)))
    }

    /// Returns `None` if the ID is not that of a key request.
    pub(super) fn on_error(
        &mut self,
        request_id: u32,
        error: &ErrorFrame<'_>,
        cx: &mut Cx<'_>,
    ) -> Option<()> {
        let asked = self.open.remove(&request_id)?;
        if is_refusal(error) {
            refused(&asked, cx);
        } else {
            unknown(&asked, cx);
        }
        Some(())
    }

    pub(super) fn on_lost(&mut self, cx: &mut Cx<'_>) {
        for (_, asked) in std::mem::take(&mut self.open) {
            unknown(&asked, cx);
        }
    }
}

fn is_live(key: &KeyFacts, now: Millis) -> bool {
    key.is_unrevoked() && !key.is_expired(now)
}

fn live(keys: &Keys, now: Millis) -> usize {
    let live = keys.known.iter().filter(|key| is_live(key, now));
    live.count()
}

fn judge(asked: &Pending, code: ErrorCode, cx: &mut Cx<'_>) -> Check {
    let keys = &mut cx.history.keys;
    match (asked, code) {
        (Pending::Create(..), ErrorCode::Ok) => Ok(()),
        (Pending::Change(number, change), ErrorCode::Ok) => {
            keys.on_changed(*number, change);
            Ok(())
        }
        // The disk is full.
        (Pending::Create(..), ErrorCode::StorageError) => {
            refused(asked, cx);
            Ok(())
        }
        (Pending::Change(number, change), ErrorCode::ApiKeyNotFound) => {
            let key = keys.known.get(*number);
            let revocations = u32::from(*change == Change::Revocation);
            if key.is_some_and(|key| key.revocations() <= revocations) {
                return Err(Violation {
                    invariant: authority::NAME,
                    detail: format!("{key:?} is not found, but was never revoked"),
                });
            }
            // An earlier revocation took effect.
            keys.on_changed(*number, &Change::Revocation);
            Ok(())
        }
        (Pending::Create(..) | Pending::Change(..), code) => {
            Err(protocol::unexpected("keys", code))
        }
    }
}

fn refused(asked: &Pending, cx: &mut Cx<'_>) {
    match asked {
        Pending::Create(name, _) => {
            cx.history.keys.unanswered.remove(name);
        }
        Pending::Change(number, change) => cx.history.keys.on_change_refused(*number, change),
    }
}

fn unknown(asked: &Pending, cx: &mut Cx<'_>) {
    if let Pending::Change(number, _) = asked {
        cx.history.keys.on_change_unknown(*number);
    }
}

const fn kind_of(permission: Permission) -> &'static str {
    match permission {
        Permission::Produce => PERMISSION_PRODUCE,
        Permission::Consume => PERMISSION_CONSUME,
        Permission::Admin => PERMISSION_ADMIN,
        Permission::Track => tanda_wire::fila::keys::PERMISSION_TRACK,
    }
}
