//! Blocking Fila connections for handshakes and queue setup, outside the measurements.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use tanda_model::MessageId;
use tanda_wire::fila::control::{Handshake, HandshakeOk};
use tanda_wire::fila::enqueue::EnqueueResult;
use tanda_wire::fila::error::ErrorFrame;
use tanda_wire::fila::frame::{FRAME_OVERHEAD_BYTES, FrameHeader, MAX_FRAME_DEFAULT, write_body};
use tanda_wire::fila::property_key::PropertyKey;
use tanda_wire::fila::queue_admin::{CreateQueue, CreateQueueResult, DeliveryDurability};
use tanda_wire::fila::{Body, Capabilities, Opcode, PROTOCOL_VERSION};

use crate::error::BenchError;
use crate::link::Link;

/// Timeout for setup requests.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// Longer than any measurement, so that no lease expires during one.
const LEASE_MS: u64 = 3_600_000;

/// A blocking request-response connection.
#[derive(Debug)]
pub(crate) struct SetupConn {
    stream: TcpStream,
}

impl SetupConn {
    /// Connects and completes the handshake.
    pub(crate) fn connect(addr: SocketAddr) -> Result<Self, BenchError> {
        let stream = TcpStream::connect(addr).map_err(BenchError::io("connecting"))?;
        stream
            .set_nodelay(true)
            .map_err(BenchError::io("connecting"))?;
        stream
            .set_read_timeout(Some(RESPONSE_TIMEOUT))
            .map_err(BenchError::io("connecting"))?;
        let mut conn = Self { stream };
        let hello = Handshake {
            protocol_version: PROTOCOL_VERSION,
            api_key: None,
            client_capabilities: Capabilities::CREDIT_FLOW_CONTROL,
        };
        let body = conn.call(0, &hello, Opcode::HandshakeOk, "a handshake")?;
        HandshakeOk::decode(&body)?;
        Ok(conn)
    }

    /// Creates a queue with default settings and a lease that outlasts every measurement.
    pub(crate) fn create_queue(&mut self, name: &str) -> Result<(), BenchError> {
        self.create_queue_with(name, None, DeliveryDurability::Committed)
    }

    /// Like `create_queue`, with an optional `on_enqueue` script and a delivery durability.
    pub(crate) fn create_queue_with(
        &mut self,
        name: &str,
        on_enqueue_script: Option<&str>,
        durability: DeliveryDurability,
    ) -> Result<(), BenchError> {
        let request = CreateQueue {
            name,
            on_enqueue_script,
            on_failure_script: None,
            visibility_timeout_ms: LEASE_MS,
            ordering: 0,
            ordering_key: PropertyKey::default(),
            when_ordering_key_missing: 0,
            dedup_key: PropertyKey::default(),
            dedup_window_ms: 0,
            script_failure: 0,
            park_dead_letter_after: 0,
            max_attempts: 0,
            backoff: 0,
            backoff_initial_ms: 0,
            backoff_max_ms: 0,
            delivery_durability: durability.to_wire(),
            reclaim_grace_ms: 0,
        };
        let body = self.call(1, &request, Opcode::CreateQueueResult, "a new queue")?;
        let code = CreateQueueResult::decode(&body)?.error_code;
        if code.is_ok() {
            Ok(())
        } else {
            Err(BenchError::Refused {
                what: "a new queue",
                code,
                message: name.to_owned(),
            })
        }
    }

    /// Sends an `Enqueue` frame with one message, and returns the message's ID.
    pub(crate) fn enqueue(&mut self, frame: &[u8]) -> Result<MessageId, BenchError> {
        self.send_raw(frame)?;
        let body = self.response(Opcode::EnqueueResult, "a message")?;
        match EnqueueResult::decode(&body)?.results.as_slice() {
            [it] if it.error_code.is_ok() => Ok(MessageId::from_bytes(it.message_id)),
            results => Err(BenchError::Protocol(format!(
                "the server answered a message with {results:?}"
            ))),
        }
    }

    pub(crate) fn send_raw(&mut self, bytes: &[u8]) -> Result<(), BenchError> {
        self.stream
            .write_all(bytes)
            .map_err(BenchError::io("sending"))
    }

    /// Sends a frame and waits for all frames of its response.
    pub(crate) fn exchange(&mut self, frame: &[u8]) -> Result<(), BenchError> {
        self.send_raw(frame)?;
        loop {
            let (header, _) = self.receive()?;
            if header.opcode != Opcode::Ping && !header.is_continued() {
                return Ok(());
            }
        }
    }

    /// Converts to a non-blocking connection for the load generator.
    pub(crate) fn into_link(self) -> Result<Link, BenchError> {
        self.stream
            .set_nonblocking(true)
            .map_err(BenchError::io("connecting"))?;
        Ok(Link::new(self.stream))
    }

    fn call<'a, B: Body<'a>>(
        &mut self,
        request_id: u32,
        request: &B,
        answer: Opcode,
        what: &'static str,
    ) -> Result<Vec<u8>, BenchError> {
        let mut frame = Vec::new();
        write_body(&mut frame, request_id, 0, request)?;
        self.send_raw(&frame)?;
        self.response(answer, what)
    }

    fn response(&mut self, answer: Opcode, what: &'static str) -> Result<Vec<u8>, BenchError> {
        let (header, body) = self.receive()?;
        if header.opcode == answer {
            return Ok(body);
        }
        if header.opcode == Opcode::Error {
            let error = ErrorFrame::decode(&body)?;
            return Err(BenchError::Refused {
                what,
                code: error.error_code,
                message: error.message.to_owned(),
            });
        }
        let name = header.opcode.name();
        Err(BenchError::Protocol(format!(
            "the server answered {what} with {name}"
        )))
    }

    fn receive(&mut self) -> Result<(FrameHeader, Vec<u8>), BenchError> {
        let mut head = [0; FRAME_OVERHEAD_BYTES];
        self.stream
            .read_exact(&mut head)
            .map_err(BenchError::io("waiting for a response"))?;
        let (length, header) = head
            .split_first_chunk()
            .map_or((0, &[][..]), |(a, b)| (u32::from_be_bytes(*a), b));
        let header = FrameHeader::parse(header);
        let body_bytes = (length.min(MAX_FRAME_DEFAULT) as usize)
            .checked_sub(FRAME_OVERHEAD_BYTES - size_of::<u32>());
        let (Some(header), Some(body_bytes)) = (header, body_bytes) else {
            return Err(BenchError::Protocol(format!(
                "the server sent a frame of {length} bytes"
            )));
        };
        let mut body = vec![0; body_bytes];
        self.stream
            .read_exact(&mut body)
            .map_err(BenchError::io("waiting for a response"))?;
        Ok((header, body))
    }
}
