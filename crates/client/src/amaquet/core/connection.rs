//! The state machine of an Amaquet connection.

use std::collections::{HashMap, VecDeque};
use std::io;

use bytes::{Buf, Bytes, BytesMut};
use ring::rand::{SecureRandom, SystemRandom};
use tanda_wire::amaquet::envelope::{self, Response};
use tanda_wire::amaquet::frame::{
    Header, PAYLOAD_BYTES_HARD_MAX, PayloadTooLarge, Sender, Split, split_frame, write_frame,
};
use tanda_wire::amaquet::{Kind, Opcode};

use super::event::{ConnectionEvent, ProtocolError};
use super::greeting::{self, GreetingProblem, Hello, Login, NONCE_BYTES};
use crate::amaquet::ErrorCode;
use crate::amaquet::error::{ConnectError, Rejection};
use crate::driver::{ConnectionCore, PendingRequest};
use crate::outbox::Outbox;
use crate::token::TokenLogin;

/// The request id of HELLO.
const HELLO_ID: u64 = 1;
/// The request id of AUTH.
const AUTH_ID: u64 = 2;
/// The first request id after the handshake.
pub(crate) const FIRST_REQUEST_ID: u64 = 3;

/// Connection settings.
#[derive(Clone, Default)]
pub(crate) struct ConnectionConfig {
    pub(crate) api_key: Option<String>,
    /// The pinned public key of the node.
    pub(crate) server_key: Option<[u8; 32]>,
}

impl std::fmt::Debug for ConnectionConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ConnectionConfig")
            .field("has_api_key", &self.api_key.is_some())
            .field("server_key", &self.server_key)
            .finish()
    }
}

#[derive(Debug)]
enum State {
    /// Waiting for the response to HELLO.
    Greeting {
        nonce: [u8; NONCE_BYTES],
        config: ConnectionConfig,
    },
    /// Waiting for the response to AUTH.
    Login(Hello),
    Open {
        hello: Hello,
        login: Option<Login>,
    },
    /// The server or the client rejected the handshake.
    Refused,
}

/// A connection. `C` is the context kept for each pending request.
#[derive(Debug)]
pub(crate) struct Connection<C> {
    state: State,
    refused: Option<ConnectError>,
    output: Outbox,
    token_login: TokenLogin,
    waiting: HashMap<u64, C>,
    events: VecDeque<ConnectionEvent<C>>,
    payload_bytes_max: u32,
    is_closed: bool,
}

/// The context of a request that may ask the server to wait.
pub(crate) trait Blocking {
    fn wait_ms(&self) -> Option<u64>;
}

impl<C: Blocking + Send + 'static> ConnectionCore for Connection<C> {
    type Config = ConnectionConfig;
    type OpenError = ConnectError;
    type Fault = ProtocolError;

    fn begin(config: &ConnectionConfig, _now_ms: u64) -> Result<Self, ConnectError> {
        let mut nonce = [0; NONCE_BYTES];
        if SystemRandom::new().fill(&mut nonce).is_err() {
            return Err(io::Error::other("the system random number generator failed").into());
        }
        let config = config.clone();
        let mut connection = Self {
            state: State::Greeting { nonce, config },
            refused: None,
            output: Outbox::default(),
            waiting: HashMap::new(),
            token_login: TokenLogin::default(),
            events: VecDeque::new(),
            payload_bytes_max: PAYLOAD_BYTES_HARD_MAX,
            is_closed: false,
        };
        let written = connection.write(Opcode::Hello, HELLO_ID, |out| {
            greeting::write_hello(out, &nonce);
        });
        debug_assert!(written.is_ok(), "a few bytes are within every limit");
        Ok(connection)
    }

    fn with_token(config: &ConnectionConfig, token: &str) -> ConnectionConfig {
        ConnectionConfig {
            api_key: Some(token.to_owned()),
            ..config.clone()
        }
    }

    fn token_login(&mut self) -> &mut TokenLogin {
        &mut self.token_login
    }

    fn renew_token(&mut self, token: &str) -> Result<u64, ConnectError> {
        let written = self.write(Opcode::Auth, AUTH_ID, |out| {
            greeting::write_auth(out, token)
        });
        written.map(|()| AUTH_ID).map_err(ConnectError::TooLarge)
    }

    fn is_accepted(&mut self) -> Result<bool, ConnectError> {
        match self.refused.take() {
            Some(error) => Err(error),
            None => Ok(matches!(self.state, State::Open { .. })),
        }
    }

    fn pending_requests(&self) -> Vec<PendingRequest> {
        let pending = self.waiting.iter().map(|(&id, context)| PendingRequest {
            id,
            wait_ms: context.wait_ms().unwrap_or(0),
        });
        pending.collect()
    }

    fn is_open(&self) -> bool {
        !self.is_closed
    }

    fn is_finished(&self) -> bool {
        self.is_closed && self.output().is_empty()
    }

    fn output(&self) -> &[u8] {
        self.output.unsent()
    }

    fn on_sent(&mut self, bytes: usize, _now_ms: u64) {
        self.output.on_sent(bytes);
    }

    fn missing_bytes(&self, input: &[u8]) -> usize {
        match split_frame(input, Sender::Server, PAYLOAD_BYTES_HARD_MAX) {
            Ok(Split::Incomplete { need_bytes, .. }) => need_bytes.saturating_sub(input.len()),
            Ok(Split::Frame(_)) | Err(_) => 0,
        }
    }

    fn receive(&mut self, _now_ms: u64, input: &mut BytesMut) -> Result<(), ProtocolError> {
        loop {
            let split = split_frame(input, Sender::Server, PAYLOAD_BYTES_HARD_MAX);
            let Split::Frame(frame) = split.map_err(ProtocolError::Frame)? else {
                return Ok(());
            };
            let header = frame.header;
            let mut whole = input.split_to(frame.consumed()).freeze();
            whole.advance(tanda_wire::amaquet::frame::HEADER_BYTES);
            match header.kind {
                Kind::Event => self.events.push_back(ConnectionEvent::Published {
                    subscription: header.request_id,
                    payload: whole,
                }),
                Kind::Response | Kind::Request => self.on_response(&header, &whole)?,
            }
        }
    }
}

impl<C> Connection<C> {
    /// The server information and the authenticated identity.
    pub(crate) fn greeting(&self) -> Option<(Hello, Option<Login>)> {
        match &self.state {
            State::Open { hello, login } => Some((hello.clone(), login.clone())),
            State::Greeting { .. } | State::Login(_) | State::Refused => None,
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Marks that no more requests will be sent.
    pub(crate) const fn close(&mut self) {
        self.is_closed = true;
    }

    /// Queues a request.
    ///
    /// # Errors
    /// Returns the context if the payload exceeds the server's limit.
    pub(crate) fn request(
        &mut self,
        opcode: Opcode,
        request_id: u64,
        context: C,
        write: impl FnOnce(&C, &mut Vec<u8>),
    ) -> Result<(), (C, PayloadTooLarge)> {
        match self.write(opcode, request_id, |out| write(&context, out)) {
            Ok(()) => {
                self.waiting.insert(request_id, context);
                Ok(())
            }
            Err(error) => Err((context, error)),
        }
    }

    fn write(
        &mut self,
        opcode: Opcode,
        request_id: u64,
        write: impl FnOnce(&mut Vec<u8>),
    ) -> Result<(), PayloadTooLarge> {
        let header = Header::request(opcode, request_id);
        write_frame(self.output.buffer(), header, self.payload_bytes_max, write)
    }

    pub(crate) fn next_event(&mut self) -> Option<ConnectionEvent<C>> {
        self.events.pop_front()
    }

    pub(crate) fn is_waiting(&self, request_id: u64) -> bool {
        self.waiting.contains_key(&request_id)
    }

    /// The contexts of pending requests, in request order.
    pub(crate) fn into_unanswered(self) -> Vec<C> {
        let mut waiting: Vec<_> = self.waiting.into_iter().collect();
        waiting.sort_unstable_by_key(|(id, _)| *id);
        waiting.into_iter().map(|(_, it)| it).collect()
    }

    fn on_response(&mut self, header: &Header, payload: &Bytes) -> Result<(), ProtocolError> {
        let request_id = header.request_id;
        let answer = match envelope::read(payload) {
            Some(Response::Result(json)) => Ok(payload.slice_ref(json.text().as_bytes())),
            Some(Response::Failure {
                code,
                message,
                retry_after_ms,
            }) => Err(Rejection {
                code,
                message,
                retry_after_ms,
            }),
            None => return Err(ProtocolError::Envelope { request_id }),
        };
        match (&self.state, request_id) {
            (State::Greeting { .. }, HELLO_ID) => self.on_hello(answer),
            (State::Login(_), AUTH_ID) => self.on_login(answer),
            _ => return self.on_answer(header, answer),
        }
        Ok(())
    }

    fn on_answer(
        &mut self,
        header: &Header,
        answer: Result<Bytes, Rejection>,
    ) -> Result<(), ProtocolError> {
        let request_id = header.request_id;
        let login = &mut self.token_login;
        let concerns_token = match &answer {
            Ok(_) => login.on_reply(request_id),
            Err(it) if login.on_error(request_id, it) => true,
            Err(it) => {
                it.known_code() == Some(ErrorCode::Unauthenticated) && login.on_unauthenticated(it)
            }
        };
        if concerns_token {
            return Ok(());
        }
        if let Some(context) = self.waiting.remove(&request_id) {
            self.events
                .push_back(ConnectionEvent::Answered { context, answer });
            return Ok(());
        }
        match answer {
            Err(refusal) if header.opcode == Opcode::Subscribe => {
                self.events.push_back(ConnectionEvent::Ended {
                    subscription: request_id,
                    refusal,
                });
                Ok(())
            }
            Err(refusal) => Err(ProtocolError::Refused(refusal)),
            Ok(_) => Err(ProtocolError::Unsolicited {
                kind: header.kind,
                opcode: header.opcode,
                request_id,
            }),
        }
    }

    fn on_hello(&mut self, answer: Result<Bytes, Rejection>) {
        let State::Greeting { nonce, config } = std::mem::replace(&mut self.state, State::Refused)
        else {
            return;
        };
        let greeting = match answer {
            Ok(result) => Hello::read(&result, &nonce, config.server_key.as_ref()),
            Err(refusal) => {
                self.refused = Some(ConnectError::Refused(refusal));
                return;
            }
        };
        let hello = match greeting {
            Ok(hello) => hello,
            Err(problem) => {
                self.refused = Some(greeting_error(problem));
                return;
            }
        };
        self.payload_bytes_max = hello.payload_bytes_max;
        match config.api_key {
            Some(api_key) => {
                let written = self.write(Opcode::Auth, AUTH_ID, |out| {
                    greeting::write_auth(out, &api_key);
                });
                match written {
                    Ok(()) => self.state = State::Login(hello),
                    Err(error) => self.refused = Some(ConnectError::TooLarge(error)),
                }
            }
            None if hello.auth_required => self.refused = Some(ConnectError::KeyWanted),
            None => self.state = State::Open { hello, login: None },
        }
    }

    fn on_login(&mut self, answer: Result<Bytes, Rejection>) {
        let State::Login(hello) = std::mem::replace(&mut self.state, State::Refused) else {
            return;
        };
        match answer.map(|result| Login::read(&result)) {
            Ok(Ok(login)) => {
                let login = Some(login);
                self.state = State::Open { hello, login };
            }
            Ok(Err(problem)) => self.refused = Some(greeting_error(problem)),
            Err(refusal) => self.refused = Some(ConnectError::Refused(refusal)),
        }
    }
}

fn greeting_error(problem: GreetingProblem) -> ConnectError {
    let reason = problem.to_string();
    match problem {
        GreetingProblem::Field(_) => ConnectError::NotAmaquet { reason },
        GreetingProblem::Signature | GreetingProblem::OtherKey => {
            ConnectError::NotGenuine { reason }
        }
    }
}
