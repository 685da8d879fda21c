//! Adapts the Fila connection to the shared connection task.

use bytes::BytesMut;
use tanda_wire::fila::{Capabilities, Opcode};

use super::job::InFlight;
use crate::driver::{ConnectionCore, PendingRequest};
use crate::error::ConnectError;
use crate::fila::core::{Connection, ConnectionConfig, Event, ProtocolError};
use crate::token::TokenLogin;

#[derive(Debug, Clone, Default)]
pub(crate) struct Settings {
    pub(crate) core: ConnectionConfig,
    /// The hosts of the URL, if the client can move between their HTTP listeners.
    pub(crate) listed_hosts: Vec<String>,
}

impl ConnectionCore for Connection<InFlight> {
    type Config = Settings;
    type OpenError = ConnectError;
    type Fault = ProtocolError;

    fn begin(config: &Settings, now_ms: u64) -> Result<Self, ConnectError> {
        let mut bits = Capabilities::CREDIT_FLOW_CONTROL.bits() | Capabilities::RESUME.bits();
        if !config.listed_hosts.is_empty() {
            bits |= Capabilities::HTTP_HINTS.bits();
        }
        Self::offering(Capabilities::from_bits(bits), &config.core, now_ms)
            .map_err(ConnectError::Unencodable)
    }

    fn with_token(config: &Settings, token: &str) -> Settings {
        let mut config = config.clone();
        config.core.api_key = Some(token.to_owned());
        config
    }

    fn token_login(&mut self) -> &mut TokenLogin {
        &mut self.token_login
    }

    fn renew_token(&mut self, token: &str) -> Result<u64, ConnectError> {
        self.send_token(token).map_err(ConnectError::Unencodable)
    }

    fn is_accepted(&mut self) -> Result<bool, ConnectError> {
        match self.next_event() {
            Some(Event::Ready(_)) => Ok(true),
            Some(Event::Refused(rejection)) => Err(ConnectError::Rejected(rejection)),
            Some(_) | None => Ok(false),
        }
    }

    fn ask_readiness(&mut self) {
        self.ask_readiness();
    }

    fn is_ready(&self) -> Option<bool> {
        self.is_ready()
    }

    fn pending_requests(&self) -> Vec<PendingRequest> {
        // The time of these requests grows with the backlog.
        let long =
            [Opcode::Redrive, Opcode::DrainNode, Opcode::MoveQueueLeader].map(Opcode::answer);
        let timed = self
            .awaited()
            .filter(|(_, answer)| !long.contains(&Some(*answer)));
        timed
            .map(|(id, _)| PendingRequest::immediate(id.into()))
            .collect()
    }

    fn is_open(&self) -> bool {
        self.is_open()
    }

    fn is_peer_closing(&self) -> bool {
        self.is_peer_closing
    }

    fn is_finished(&self) -> bool {
        self.is_finished()
    }

    fn output(&self) -> &[u8] {
        self.output()
    }

    fn on_sent(&mut self, bytes: usize, _now_ms: u64) {
        self.on_sent(bytes);
    }

    fn missing_bytes(&self, input: &[u8]) -> usize {
        self.missing_bytes(input)
    }

    fn receive(&mut self, now_ms: u64, input: &mut BytesMut) -> Result<(), ProtocolError> {
        self.receive(now_ms, input)
    }

    fn next_deadline_ms(&self) -> Option<u64> {
        Some(self.next_deadline_ms())
    }

    fn on_timer(&mut self, now_ms: u64) -> Result<(), ProtocolError> {
        self.on_timer(now_ms)
    }
}
