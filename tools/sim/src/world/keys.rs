//! Chooses the API keys that clients present, and checks the keys after a restart.

use tanda_model::Millis;

use crate::clients::{Client, Cx, Hello};
use crate::failure::Check;
use crate::history::{Holder, Keys, Need};
use crate::host::ROOT_SECRET;
use crate::invariants::authority;

use super::World;

/// Chooses a client's credentials; `None` while no key is available.
pub(super) fn hello(keys: &Keys, client: &mut Client, now: Millis) -> Option<Hello> {
    let (holder, secret) = if !keys.are_required {
        (Holder::Anyone, None)
    } else if keys.lack_root {
        return None;
    } else if client.role.is_root() {
        (Holder::Anyone, Some(ROOT_SECRET.to_owned()))
    } else {
        show(keys, client, now)?
    };
    Some(Hello {
        holder,
        secret,
        right: keys.right(holder, now, Need::Connect),
        capabilities: client.role.capabilities(),
    })
}

/// Usually picks a valid key, sometimes an invalid one, and rarely none.
fn show(keys: &Keys, client: &mut Client, now: Millis) -> Option<(Holder, Option<String>)> {
    let random = &mut client.random;
    match random.below(50) {
        0 => return Some((Holder::Nobody, None)),
        1 => return Some((Holder::Nobody, Some("a key of somewhere else".to_owned()))),
        _ => {}
    }
    let takes_any = random.one_in(15);
    let shown = keys.known.iter().enumerate().filter(|(_, key)| {
        let is_good = key.is_unrevoked() && !key.is_fresh() && !key.is_expired(now);
        takes_any || is_good
    });
    let numbers: Vec<usize> = shown.map(|(number, _)| number).collect();
    let number = *random.pick(&numbers)?;
    let secret = keys.known.get(number)?.secret.clone();
    Some((Holder::Key(number), Some(secret)))
}

impl World {
    /// Notifies the clients whose key has a newly confirmed change.
    pub(super) fn notify_key_changes(&mut self) {
        for number in core::mem::take(&mut self.history.keys.changed) {
            let holder = Holder::Key(number);
            for client in &mut self.clients {
                let peer = client.peer.as_ref().filter(|peer| peer.holder == holder);
                let conn = peer.and_then(|peer| self.hosts.conn(peer.conn));
                let Some(sent_bytes) = conn.map(|conn| conn.sent_bytes) else {
                    continue;
                };
                let mut cx = Cx {
                    now: self.now,
                    history: &mut self.history,
                    trace: &mut self.trace,
                };
                client.on_key_changed(sent_bytes, &mut cx);
            }
        }
    }

    /// Checks the recovered keys against the confirmed ones.
    pub(super) fn compare_keys(&self, host: usize) -> Check {
        match &self.hosts[host].process {
            Some(process) => authority::when_started(&self.history.keys, process.keys()),
            None => Ok(()),
        }
    }
}
