//! Adapts the FireMQ connection to the shared connection task.

use bytes::BytesMut;

use super::job::InFlight;
use crate::driver::{ConnectionCore, PendingRequest};
use crate::fire::core::{Connection, ConnectionConfig, Event, ProtocolError};
use crate::fire::error::ConnectError;
use crate::token::TokenLogin;

impl ConnectionCore for Connection<InFlight> {
    type Config = ConnectionConfig;
    type OpenError = ConnectError;
    type Fault = ProtocolError;

    fn begin(config: &ConnectionConfig, now_ms: u64) -> Result<Self, ConnectError> {
        Self::new(config, now_ms).map_err(ConnectError::TooLarge)
    }

    fn with_token(config: &ConnectionConfig, token: &str) -> ConnectionConfig {
        ConnectionConfig {
            user: String::new(),
            password: token.to_owned(),
            ..config.clone()
        }
    }

    fn token_login(&mut self) -> &mut TokenLogin {
        &mut self.token_login
    }

    fn renew_token(&mut self, token: &str) -> Result<u64, ConnectError> {
        self.send_token(token).map_err(ConnectError::TooLarge)
    }

    fn is_accepted(&mut self) -> Result<bool, ConnectError> {
        match self.next_event() {
            Some(Event::Ready(_)) => Ok(true),
            Some(Event::Refused(refusal)) => Err(ConnectError::Refused(refusal)),
            Some(_) | None => Ok(false),
        }
    }

    fn probe(&mut self) {
        self.probe();
    }

    fn pending_requests(&self) -> Vec<PendingRequest> {
        // The server may not read from a paused client.
        let timed = self.awaited().filter(|_| !self.is_paused());
        timed.map(PendingRequest::immediate).collect()
    }

    fn is_open(&self) -> bool {
        self.is_open()
    }

    fn is_finished(&self) -> bool {
        self.is_finished()
    }

    fn output(&self) -> &[u8] {
        self.output()
    }

    fn on_sent(&mut self, bytes: usize, now_ms: u64) {
        self.on_sent(bytes, now_ms);
    }

    fn missing_bytes(&self, input: &[u8]) -> usize {
        self.missing_bytes(input)
    }

    fn receive(&mut self, now_ms: u64, input: &mut BytesMut) -> Result<(), ProtocolError> {
        self.receive(now_ms, input)
    }

    fn next_deadline_ms(&self) -> Option<u64> {
        self.next_deadline_ms()
    }

    fn on_timer(&mut self, now_ms: u64) -> Result<(), ProtocolError> {
        self.on_timer(now_ms)
    }
}
