//! Amaquet clients, which push to one list.

use std::sync::Arc;

use serde_json::json;

use super::load::Shared;
use crate::kill9::keys::peer::{Outcome, Peer};

const PAGE: u64 = 500;

pub(super) async fn push(shared: Arc<Shared>, node: usize) {
    while shared.pace().await {
        let Some(address) = shared.address(node, "amaquet") else {
            continue;
        };
        let Ok(mut peer) = Peer::try_connect(&address).await else {
            continue;
        };
        while shared.pace().await {
            let item = shared.list.lock().unwrap().next();
            let arguments = json!({"key": "items", "values": [item]});
            let Outcome::Done(_) = peer.run("list.push", arguments).await else {
                break;
            };
            shared.list.lock().unwrap().confirmed.insert(item);
            shared.on_confirm("amaquet");
        }
    }
}

/// The list has every confirmed item, and none twice.
pub(super) async fn check(shared: &Shared, address: &str) {
    let mut peer = Peer::connect(address).await;
    for start in (0..).map(|page| page * PAGE) {
        let range = json!({"key": "items", "start": start, "stop": start + PAGE - 1});
        let Outcome::Done(result) = peer.run("list.range", range).await else {
            panic!("cannot read the list from {start}");
        };
        let values = result["values"].as_array().unwrap();
        let mut list = shared.list.lock().unwrap();
        for item in values.iter().map(|it| it["data"].as_u64().unwrap()) {
            assert!(list.on_received(item), "{item} was pushed twice");
        }
        if values.is_empty() {
            return assert_eq!(list.lost(), [0; 0], "confirmed and lost");
        }
    }
}
