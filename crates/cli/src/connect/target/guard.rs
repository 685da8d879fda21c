//! Keeps a command from using an address of another broker than the one that the user named.

use std::pin::Pin;

use tanda_api::identity::Identity;
use tokio::sync::OnceCell;

use super::{
    Target,
    addresses::{Address, Protocol},
    listener::Listener,
};
use crate::failure::Failure;

/// Checks the address of one protocol, once, before the first connection to it.
#[derive(Debug)]
pub(crate) struct Guard {
    target: Target,
    needed: Address,
    passed: OnceCell<()>,
}

/// A listener that responded.
struct Reached {
    listener: Listener,
    identity: Option<Identity>,
}

impl Guard {
    pub(crate) fn new(target: &Target, protocol: Protocol) -> Self {
        Self {
            target: target.clone(),
            needed: target.address_of(protocol),
            passed: OnceCell::new(),
        }
    }

    /// Sends nothing unless another address has a higher precedence. The future is boxed because
    /// the HTTP client calls the guard, and the guard uses HTTP.
    pub(crate) fn check(&self) -> Pin<Box<dyn Future<Output = Result<(), Failure>> + Send + '_>> {
        Box::pin(async {
            self.passed
                .get_or_try_init(|| self.compare_all())
                .await
                .copied()
        })
    }

    async fn compare_all(&self) -> Result<(), Failure> {
        let needed = &self.needed;
        let flag = if needed.is_url() {
            "--url"
        } else {
            needed.protocol.flag()
        };
        for named in self.target.addresses.above(needed) {
            let advice = format!("pass that broker's address with {flag} after the command");
            return Err(match self.is_same_broker(named).await {
                Ok(true) => continue,
                Ok(false) => Failure::Usage(format!(
                    "this command needs {needed}, but {named} names another broker; {advice}"
                )),
                Err(usage @ Failure::Usage(_)) => usage,
                Err(cause) => Failure::Refused(format!(
                    "this command needs {needed}, but {named} may name another broker; {advice}. \
                     The check failed: {cause}"
                )),
            });
        }
        Ok(())
    }

    async fn is_same_broker(&self, named: &Address) -> Result<bool, Failure> {
        let (named, needed) = (self.reach(named).await?, self.reach(&self.needed).await?);
        for named in &named {
            for needed in &needed {
                if !named.is_same_broker(needed)? {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Fails only if no node of the address responds.
    async fn reach(&self, address: &Address) -> Result<Vec<Reached>, Failure> {
        let (mut reached, mut failure) = (Vec::new(), None);
        for listener in Listener::all_of(address, &self.target.encryption)? {
            match listener.identity().await {
                Ok(identity) => reached.push(Reached { listener, identity }),
                Err(error) => failure = Some(error),
            }
        }
        failure
            .filter(|_| reached.is_empty())
            .map_or(Ok(reached), Err)
    }
}

impl Reached {
    /// Whether two listeners belong to one broker or cluster. Fails if neither reports an identity.
    fn is_same_broker(&self, other: &Self) -> Result<bool, Failure> {
        let (own, others) = (&self.listener.authority, &other.listener.authority);
        match (&self.identity, &other.identity) {
            (Some(one), Some(other)) => Ok(one.is_same_broker(other)),
            (Some(_), None) | (None, Some(_)) => Ok(false),
            // A proxy may refuse the request, which has no credentials.
            (None, None) if own == others => Ok(true),
            (None, None) => Err(Failure::Refused(format!(
                "neither {own} nor {others} reports the identity of a Tanda broker"
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use tanda_api::identity::ClusterIdentity;

    use super::*;

    #[test]
    fn a_listener_without_an_identity_matches_no_other() {
        let node = |instance: &str, cluster: Option<(&str, &str, u16)>| Identity {
            instance_id: instance.to_owned(),
            cluster: cluster.map(|(node, peer, version)| ClusterIdentity {
                version,
                node: node.to_owned(),
                peers: vec![peer.to_owned()],
            }),
        };
        let (single, member) = (node("a", None), node("b", Some(("x", "y", 2))));
        let upgrading = node("c", Some(("y", "x", 1)));
        let reached = |authority: &str, identity: Option<&Identity>| Reached {
            listener: Listener {
                protocol: Protocol::Http,
                authority: authority.to_owned(),
                tls: None,
            },
            identity: identity.cloned(),
        };
        let compare = |one, other| {
            reached("a:1", one)
                .is_same_broker(&reached("b:1", other))
                .ok()
        };
        assert_eq!(compare(None, None), None);
        let (other_single, other_member) = (node("d", None), node("d", Some(("y", "z", 2))));
        for (one, other, expected) in [
            (&single, Some(&single), Some(true)),
            (&single, Some(&other_single), Some(false)),
            (&member, Some(&upgrading), Some(true)),
            (&member, Some(&other_member), Some(false)),
            (&single, None, Some(false)),
            (&member, None, Some(false)),
            (&upgrading, None, Some(false)),
        ] {
            assert_eq!(compare(Some(one), other), expected);
            assert_eq!(compare(other, Some(one)), expected);
        }
    }
}
