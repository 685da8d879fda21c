//! Browser sessions, of which every node of a cluster keeps a copy in memory.
//!
//! Each use of a session compares it with the copies of the nodes that answer, and an ended copy
//! wins. A logout must reach a majority of the voters, so every node with a quorum learns of it.
//! Only the hash of a token travels between nodes.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tanda_model::NodeId;
use tanda_runtime::login::oauth::Token;
use tokio::{
    task::yield_now,
    time::{Instant, sleep},
};

use super::{Call, Missing, Nodes, Replies};
use crate::collections::CollectTree;
use crate::http::cluster;
use crate::http::principal::credential::SessionCredential;
use crate::http::protocol::Problem;
use crate::http::state::{
    ApiState,
    refresh::{Refresh, Version},
    sessions::{CLAIM_MS, Login, Record, Sessions, TokenHash},
};

const PEER_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// An older claim, as after a pause of this node, could expire before the provider answers.
const CLAIM_AGE_MAX: Duration = Duration::from_millis(CLAIM_MS / 3);

/// Returns the nodes that did not get a copy.
pub(crate) async fn begin(state: &ApiState, token: &str, login: Login) -> Result<Missing, Problem> {
    let mut record = Record::new(hash(token), login);
    if let SessionCredential::Token(jwt) = &record.login.credential
        && record.login.refresh.is_none()
    {
        // Otherwise the sessions of expired JWTs would evict valid ones.
        record.remaining_ms = state.clock.wall_now().until(jwt.expires_at());
    }
    state.sessions.table.merge(&record, state.clock.now());
    Ok(sync(state, hash(token)).await?.missing)
}

pub(crate) async fn find(state: &ApiState, token: &str) -> Result<Option<Login>, Problem> {
    let Sessions { table, searches } = &state.sessions;
    let known = || table.find(hash(token), state.clock.now());
    let _permit = match known() {
        Some(record) if record.is_ended => return Ok(None),
        Some(_) => None,
        None => Some(searches.try_acquire().ok().ok_or_else(Problem::busy)?),
    };
    sync(state, hash(token)).await?;
    Ok(known().filter(|it| !it.is_ended).map(|it| it.login))
}

pub(crate) async fn end(state: &ApiState, token: &str) -> Result<(), Problem> {
    // This node may lack a copy.
    find(state, token).await?;
    let (table, now) = (&state.sessions.table, state.clock.now());
    if cluster::is_alone(state) {
        table.remove(hash(token));
        return Ok(());
    }
    if let Some(mut record) = table.find(hash(token), now) {
        record.is_ended = true;
        table.merge(&record, now);
    }
    let replies = sync(state, hash(token)).await?;
    if is_majority(state, &answering_nodes(state, &replies)) {
        return Ok(());
    }
    (replies.missing).check("the session may still be valid on other nodes")
}

/// Whether the caller may use the session's refresh token, which a majority of the voters must
/// allow. All callers ask the nodes in the same order, so that the votes do not split.
pub(crate) async fn claim_refresh(state: &ApiState, token: &str, version: Version) -> bool {
    let token = hash(token);
    let Ok(replies) = sync(state, token).await else {
        return false;
    };
    let nodes = answering_nodes(state, &replies);
    // A claim that cannot succeed would block the next one until it expires.
    if !is_majority(state, &nodes) {
        return false;
    }
    let started = Instant::now();
    let mut granted = BTreeSet::new();
    for node in nodes {
        let claim = ClaimRefresh { token, version };
        let reply = Nodes::One(node).ask(state, claim).await.ok();
        match reply.and_then(|mut it| it.by_node.pop()?.1) {
            Some(true) => granted.insert(node),
            Some(false) => return false,
            None => continue,
        };
        if is_majority(state, &granted) {
            return started.elapsed() < CLAIM_AGE_MAX;
        }
    }
    false
}

pub(crate) async fn store_refresh(state: &ApiState, token: &str, jwt: Arc<Token>, new: Refresh) {
    let credential = SessionCredential::Token(jwt);
    state.sessions.table.update(hash(token), credential, new);
    // A node that misses this gets the copy when it next uses the session.
    drop(sync(state, hash(token)).await);
}

/// Copies the sessions of each node that becomes reachable, so that an idle session outlives a
/// rolling restart. Never returns.
pub(crate) async fn copy_from_peers(state: Arc<ApiState>) {
    let mut copied = BTreeSet::new();
    loop {
        let view = cluster::view(&state).unwrap_or_default();
        let others = view.nodes.iter().filter(|it| Some(it.id) != view.own_id);
        let reachable: BTreeSet<_> = others
            .filter(|it| it.is_reachable)
            .map(|it| it.id)
            .collect_tree();
        copied = &copied & &reachable;
        for node in &reachable - &copied {
            let replies = Nodes::One(node).ask(&state, ListSessions {}).await;
            let Some((_, records)) = replies.ok().and_then(|mut it| it.by_node.pop()) else {
                continue;
            };
            let now = state.clock.now();
            for record in records {
                state.sessions.table.merge(&record, now);
                yield_now().await;
            }
            copied.insert(node);
        }
        sleep(PEER_CHECK_INTERVAL).await;
    }
}

/// Exchanges the copies of one session with the other nodes.
async fn sync(state: &ApiState, token: TokenHash) -> Result<Replies<Option<Record>>, Problem> {
    let (table, now) = (&state.sessions.table, state.clock.now());
    let record = table.find(token, now);
    let replies = Nodes::Others
        .ask(state, SyncSession { token, record })
        .await?;
    for record in replies.by_node.iter().filter_map(|(_, copy)| copy.as_ref()) {
        table.merge(record, state.clock.now());
    }
    Ok(replies)
}

/// This node, and those that replied.
fn answering_nodes<T>(state: &ApiState, replies: &Replies<T>) -> BTreeSet<NodeId> {
    let own = cluster::view(state).and_then(|it| it.own_id);
    let others = replies.by_node.iter().map(|(node, _)| *node);
    others.chain([own.unwrap_or_default()]).collect_tree()
}

fn is_majority(state: &ApiState, nodes: &BTreeSet<NodeId>) -> bool {
    let view = cluster::view(state).unwrap_or_default();
    let votes = view.voters().filter(|it| nodes.contains(&it.id)).count();
    cluster::is_alone(state) || 2 * votes > view.voters().count()
}

fn hash(token: &str) -> TokenHash {
    Sha256::digest(token).into()
}

#[derive(Serialize, Deserialize)]
pub(crate) struct SyncSession {
    token: TokenHash,
    record: Option<Record>,
}

impl Call for SyncSession {
    const METHOD: &str = "sessions.sync";
    type Reply = Option<Record>;

    async fn answer(self, state: &ApiState) -> Result<Option<Record>, Problem> {
        let (table, now) = (&state.sessions.table, state.clock.now());
        if let Some(record) = &self.record {
            table.merge(record, now);
        }
        Ok(table.find(self.token, now))
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct ClaimRefresh {
    token: TokenHash,
    version: Version,
}

impl Call for ClaimRefresh {
    const METHOD: &str = "sessions.claim_refresh";
    type Reply = Option<bool>;

    async fn answer(self, state: &ApiState) -> Result<Option<bool>, Problem> {
        let table = &state.sessions.table;
        Ok(table.claim(self.token, self.version, state.clock.now()))
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct ListSessions {}

impl Call for ListSessions {
    const METHOD: &str = "sessions.list";
    type Reply = Vec<Record>;

    async fn answer(self, state: &ApiState) -> Result<Vec<Record>, Problem> {
        Ok(state.sessions.table.records(state.clock.now()))
    }
}
