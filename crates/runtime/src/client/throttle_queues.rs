//! Checks a permission on all queues that share a throttle.

use tanda_model::{ThrottleName, VhostId, admin::admin_call};

use super::{ClientError, LocalClient};

/// The queues that have a throttle, from their settings, a policy or a consumer.
#[derive(Clone, Copy, Debug)]
pub struct ThrottleQueues<'a> {
    /// Asks all groups.
    pub client: &'a LocalClient,
    /// The throttle.
    pub throttle: ThrottleName<'a>,
}

impl ThrottleQueues<'_> {
    /// Whether every queue is in `vhost`, and has a name that `is_permitted` accepts.
    ///
    /// # Errors
    /// If the broker does not reply.
    pub async fn are_permitted(
        self,
        vhost: VhostId,
        is_permitted: impl Fn(&str) -> bool,
    ) -> Result<bool, ClientError> {
        let request = admin_call::ThrottleStats {
            name: self.throttle.exact(),
            top_buckets: 0,
        };
        let stats = self.client.ask(request).await?;
        let mut names = stats.map(|it| it.queues).unwrap_or_default();
        if !names.iter().all(|it| is_permitted(it)) {
            return Ok(false);
        }
        if self.throttle.vhost.is_some() {
            return Ok(true);
        }
        // The list of a broker-wide throttle does not say which virtual host a queue is in.
        names.sort_unstable();
        if names.array_windows().any(|[a, b]| a == b) {
            return Ok(false);
        }
        for name in names {
            let stats = self
                .client
                .ask(admin_call::QueueStats { vhost, name })
                .await?;
            let mut throttles = stats.iter().flat_map(|it| &it.throttles);
            if !throttles.any(|it| it.name == self.throttle.name) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
