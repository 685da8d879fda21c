//! Keeps a command from using an address of another broker than the one that the user named.

use std::pin::Pin;

use tanda_api::identity::Identity;
use tanda_model::Feature;
use tokio::sync::OnceCell;

use super::{
    Target,
    addresses::{Address, Protocol},
    legacy::LegacyCheck,
    listener::Listener,
};
use crate::{connect::login::Credentials, failure::Failure};

/// Checks the address of one protocol, once, before the first connection to it.
#[derive(Debug)]
pub(crate) struct Guard {
    target: Target,
    needed: Address,
    /// The command's login, so that a [`LegacyCheck`] does not prompt for it again.
    credentials: Option<Credentials>,
    passed: OnceCell<()>,
}

/// A listener that responded.
type Reached = (Listener, Option<Identity>);

impl Guard {
    pub(crate) fn new(
        target: &Target,
        protocol: Protocol,
        credentials: Option<Credentials>,
    ) -> Self {
        Self {
            target: target.clone(),
            needed: target.address_of(protocol),
            credentials,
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
        let legacy = LegacyCheck {
            target: &self.target,
            credentials: self.credentials.as_ref(),
        };
        for (named, named_identity) in &named {
            for (needed, identity) in &needed {
                let is_same = match compare(named_identity.as_ref(), identity.as_ref()) {
                    Some(is_same) => is_same,
                    None => legacy.is_same_broker(named, needed).await?,
                };
                if !is_same {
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
                Ok(identity) => reached.push((listener, identity)),
                Err(error) => failure = Some(error),
            }
        }
        failure
            .filter(|_| reached.is_empty())
            .map_or(Ok(reached), Err)
    }
}

/// Whether two listeners belong to one broker or cluster; `None` if the identities do not tell.
fn compare(one: Option<&Identity>, other: Option<&Identity>) -> Option<bool> {
    match (one, other) {
        (Some(one), Some(other)) => Some(one.is_same_broker(other)),
        (Some(known), None) | (None, Some(known)) => {
            let all_report = known
                .cluster
                .as_ref()
                .is_none_or(|it| Feature::BrokerIdentity.is_in(it.version));
            all_report.then_some(false)
        }
        (None, None) => None,
    }
}

#[cfg(test)]
mod tests {
    use tanda_api::identity::ClusterIdentity;

    use super::*;

    #[test]
    fn identities_decide_unless_a_cluster_may_have_older_nodes() {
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
        for (one, other, expected) in [
            (&single, Some(&single), Some(true)),
            (&single, Some(&node("d", None)), Some(false)),
            (&member, Some(&upgrading), Some(true)),
            (&member, Some(&node("d", Some(("y", "z", 2)))), Some(false)),
            (&single, None, Some(false)),
            (&member, None, Some(false)),
            (&upgrading, None, None),
        ] {
            assert_eq!(compare(Some(one), other), expected);
            assert_eq!(compare(other, Some(one)), expected);
        }
    }
}
