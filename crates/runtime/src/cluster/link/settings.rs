//! What both ends of a link need: the secrets, the version and the timeouts.

use std::{io, time::Duration};

use rustls::ConnectionCommon;
use tanda_cluster::PROTOCOL_VERSION;
use tokio::time::Instant;

use super::codec::Handshake;
use crate::config::ConfiguredSecret;

/// The exporter label (RFC 8446, section 7.5).
const BINDING: &[u8] = b"EXPORTER-tanda-link";

/// The secrets and timeouts of a node's links.
#[derive(Clone, Debug)]
pub struct LinkSettings {
    /// A peer must know one of these.
    pub(super) secrets: Vec<ConfiguredSecret>,
    pub(super) version: u16,
    /// Time to connect, and then again for TLS and the greetings.
    pub(super) handshake_timeout: Duration,
    /// How often each end shows that it is alive.
    pub(super) keepalive: Duration,
    /// The time from which the keepalives of all links are counted.
    pub(super) epoch: Instant,
    /// The dialer reconnects after this much silence. TCP alone would take minutes to notice a dead
    /// peer, and as long to resume after a partition.
    pub(super) silence_timeout: Duration,
    /// Either end closes a connection on which the dialer's bytes make no progress for this long.
    pub(super) stall_timeout: Duration,
    /// The dialer closes a link without packets after this long.
    pub(super) idle_timeout: Duration,
}

impl LinkSettings {
    /// Uses the default timeouts.
    pub fn new(secrets: Vec<ConfiguredSecret>) -> Self {
        Self {
            secrets,
            version: PROTOCOL_VERSION,
            handshake_timeout: Duration::from_secs(2),
            keepalive: Duration::from_millis(500),
            epoch: Instant::now(),
            silence_timeout: Duration::from_secs(3),
            stall_timeout: Duration::from_secs(15),
            idle_timeout: Duration::from_secs(60),
        }
    }

    /// When a link that has just written sends its next keepalive. All links use the same times,
    /// so that an idle node wakes once for them.
    pub(super) fn next_keepalive(&self) -> Instant {
        let earliest = self.epoch.elapsed() + self.keepalive / 2;
        let periods = earliest.div_duration_f64(self.keepalive).ceil();
        self.epoch + self.keepalive.mul_f64(periods)
    }

    /// Starts the proof of a secret on a connection whose TLS handshake is complete.
    pub(super) fn handshake<D>(
        &self,
        secret: &ConfiguredSecret,
        tls: &ConnectionCommon<D>,
    ) -> io::Result<Handshake> {
        let binding = tls.export_keying_material([0; 32], BINDING, None);
        let binding = binding.map_err(io::Error::other)?;
        let secret = secret.reveal().as_bytes();
        Ok(Handshake::new(secret, binding, self.version))
    }
}
