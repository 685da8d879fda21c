//! A sans-I/O Fila connection: it takes bytes and the time, and produces bytes and events.
//!
//! It handles the handshake, request IDs, continuation frames, keepalive and delivery credit. It
//! does not reconnect or interpret requests: a response body is returned as bytes, with its
//! request's context.
//!
//! ```text
//!   request() ──► output()          ──► socket
//!   events    ◄── next_event() ◄── receive() ◄── socket
//! ```
//!
//! The rest of the crate drives it with tokio. It is public for use with other I/O.
//!
//! ```
//! use bytes::BytesMut;
//! use tanda_client::core::{Connection, ConnectionConfig, Event};
//! use tanda_wire::fila::Opcode;
//!
//! # fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let mut connection = Connection::<&str>::new(&ConnectionConfig::default(), 0)?;
//! let handshake = connection.output().to_vec();
//! connection.on_sent(handshake.len());
//!
//! // The server's response: version 1, a single node, 16 MiB frames, credit flow control.
//! let response = [
//!     0, 0, 0, 24, 2, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1,
//! ];
//! connection.receive(5, &mut BytesMut::from(&response[..]))?;
//! assert!(matches!(connection.next_event(), Some(Event::Ready(_))));
//!
//! let listed = connection.request(Opcode::ListQueues, "context", |_, _| Ok(()));
//! assert_eq!(listed, Ok(1));
//! assert_eq!(connection.output(), [0, 0, 0, 6, 0xF7, 0, 0, 0, 0, 1]);
//! # Ok(())
//! # }
//! # example().unwrap();
//! ```

mod config;
mod connection;
mod credit;
mod event;
mod handshake;
mod inbound;
mod keepalive;
mod readiness;

pub use config::ConnectionConfig;
pub use connection::Connection;
pub use credit::CreditWindow;
pub use event::{Event, Failure, ProtocolError};
pub use keepalive::KeepaliveConfig;
