//! The client against a scripted peer over an in-memory pipe.

use bytes::{Buf, BytesMut};
use tanda_wire::fila::consume::ConsumeOk;
use tanda_wire::fila::control::HandshakeOk;
use tanda_wire::fila::delivery::{DeliveryItem, DeliveryMeta, DeliveryWriter};
use tanda_wire::fila::enqueue::{EnqueueBatch, EnqueueItemResult, EnqueueResult};
use tanda_wire::fila::error::ErrorFrame;
use tanda_wire::fila::frame::{
    FRAME_OVERHEAD_BYTES, FrameHeader, MAX_FRAME_DEFAULT, split_frame, write_body, write_frame,
};
use tanda_wire::fila::{Body, Capabilities, ErrorCode, Opcode};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream};

use crate::driver::pipe::Network;
use crate::{Client, ClientBuilder, Message, Subscribe, Subscription};

mod admin;
mod cluster;
mod consume;
mod linger;
mod overload;
mod panics;
mod produce;
mod reconnect;
mod resume;
mod tls;
mod values;
mod worker;

const CONSUME_OK: ConsumeOk<'_> = ConsumeOk { consumer_id: "c" };
/// The text of the peer's errors.
const REASON: &str = "the peer's reason";
/// Far in the future, so that no lease passes by the wall clock.
const LEASED_AT_MS: u64 = 1 << 50;

impl Network {
    /// Accepts the next connection and completes its handshake.
    async fn accepted(&self) -> Peer {
        let mut peer = self.peer();
        peer.accept().await;
        peer
    }

    /// Lets the next connection of the client succeed.
    fn peer(&self) -> Peer {
        Peer::over(self.accept())
    }
}

/// A frame that the client sent.
#[derive(Debug)]
struct Sent {
    header: FrameHeader,
    body: Vec<u8>,
}

impl Sent {
    fn id(&self) -> u32 {
        self.header.request_id
    }
}

/// The server's end of a connection.
struct Peer<S = DuplexStream> {
    stream: S,
    input: BytesMut,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Peer<S> {
    fn over(stream: S) -> Self {
        Self {
            stream,
            input: BytesMut::new(),
        }
    }

    async fn accept(&mut self) {
        let handshake = self.expect(Opcode::Handshake).await;
        assert_eq!(handshake.id(), 0);
        self.send(0, &handshake_ok()).await;
    }

    /// The next frame; `None` when the client closed.
    async fn next(&mut self) -> Option<Sent> {
        loop {
            if let Some(frame) = split_frame(&self.input, MAX_FRAME_DEFAULT).unwrap() {
                let (header, consumed) = (frame.header, frame.consumed);
                let mut whole = self.input.split_to(consumed);
                whole.advance(FRAME_OVERHEAD_BYTES);
                return Some(Sent {
                    header,
                    body: whole.to_vec(),
                });
            }
            if self.stream.read_buf(&mut self.input).await.unwrap() == 0 {
                return None;
            }
        }
    }

    async fn expect(&mut self, opcode: Opcode) -> Sent {
        let sent = self.next().await.expect("the client closed the connection");
        assert_eq!(sent.header.opcode, opcode);
        sent
    }

    async fn send<'a, B: Body<'a>>(&mut self, request_id: u32, body: &B) {
        let mut out = Vec::new();
        write_body(&mut out, request_id, MAX_FRAME_DEFAULT, body).unwrap();
        self.stream.write_all(&out).await.unwrap();
    }

    async fn error(&mut self, request_id: u32, error_code: ErrorCode, metadata: &[(&str, &str)]) {
        let error = ErrorFrame {
            error_code,
            message: REASON,
            metadata: metadata.to_vec(),
        };
        self.send(request_id, &error).await;
    }

    async fn reject(&mut self, opcode: Opcode, code: ErrorCode, metadata: &[(&str, &str)]) {
        let request_id = self.expect(opcode).await.id();
        self.error(request_id, code, metadata).await;
    }

    /// Answers the next request, which must be of the kind that `answer` is for, and returns it.
    async fn answer<'a, B: Body<'a>>(&mut self, answer: &B) -> Sent {
        let sent = self.next().await.expect("the client closed the connection");
        assert_eq!(sent.header.opcode.answer(), Some(B::OPCODE));
        self.send(sent.id(), answer).await;
        sent
    }

    async fn start_subscription(&mut self) -> u32 {
        self.answer(&CONSUME_OK).await.id()
    }

    /// Opens a subscription, and returns it with its request.
    async fn open(&mut self, subscribe: Subscribe) -> (Subscription, Sent) {
        let (opened, sent) = tokio::join!(subscribe.open(), self.answer(&CONSUME_OK));
        (opened.unwrap(), sent)
    }

    /// Confirms every message of an `Enqueue`, and returns their payloads.
    async fn confirm(&mut self) -> Vec<Vec<u8>> {
        let sent = self.expect(Opcode::Enqueue).await;
        let batch = EnqueueBatch::decode_header(&sent.body).unwrap();
        let payloads: Vec<Vec<u8>> = batch
            .map(|message| message.unwrap().payload.to_vec())
            .collect();
        let result = stored(0..payloads.len());
        self.send(sent.id(), &result).await;
        payloads
    }

    /// Delivers messages with these numbers, from queue `q`.
    async fn deliver(&mut self, request_id: u32, numbers: std::ops::Range<usize>) {
        self.lease(request_id, numbers, 600_000).await;
    }

    /// Like `deliver`, with leases of this length.
    async fn lease(&mut self, request_id: u32, numbers: std::ops::Range<usize>, lease_ms: u64) {
        let mut out = Vec::new();
        write_frame(&mut out, Opcode::Delivery, request_id, |out| {
            let mut writer = DeliveryWriter::new(out);
            for number in numbers {
                let mut content = Vec::new();
                let payload = number.to_string();
                let headers = [("number", payload.as_str())];
                tanda_wire::fila::enqueue::encode_content(
                    &mut content,
                    headers,
                    payload.as_bytes(),
                )?;
                let meta = DeliveryMeta {
                    message_id: id(number),
                    weight: 2,
                    attempt_count: 1,
                    redrive_count: 0,
                    enqueued_at_ms: 10,
                    leased_at_ms: LEASED_AT_MS,
                    lease_expires_at_ms: LEASED_AT_MS + lease_ms,
                };
                let item = DeliveryItem {
                    meta,
                    queue: "q",
                    fairness_key: "key",
                    content: &content,
                };
                writer.push(&item)?;
            }
            writer.finish();
            Ok(())
        })
        .unwrap();
        self.stream.write_all(&out).await.unwrap();
    }
}

fn handshake_ok() -> HandshakeOk {
    HandshakeOk {
        negotiated_version: 1,
        node_id: 0,
        max_frame_size: 0,
        server_capabilities: Capabilities::CREDIT_FLOW_CONTROL,
    }
}

fn message(payload: impl ToString) -> Message {
    Message::to("q").payload(payload.to_string())
}

/// The result that confirms the messages with these numbers.
fn stored(numbers: std::ops::Range<usize>) -> EnqueueResult<'static> {
    let item = |number| EnqueueItemResult {
        error_code: ErrorCode::Ok,
        message_id: id(number),
        duplicate: false,
    };
    EnqueueResult {
        results: numbers.map(item).collect(),
        route_hints: Vec::new(),
    }
}

/// The ID of message number `number`.
fn id(number: usize) -> [u8; 16] {
    (number as u128 + 1).to_be_bytes()
}

/// A client with these settings, and its peer after the handshake.
async fn connect_with(builder: ClientBuilder) -> (Client, Peer, Network) {
    let (network, dial) = Network::new();
    let connecting = builder.name("").log(|_| ()).connect_through(dial);
    let (client, peer) = tokio::join!(connecting, network.accepted());
    (client.unwrap(), peer, network)
}

async fn connect() -> (Client, Peer, Network) {
    connect_with(Client::builder()).await
}
