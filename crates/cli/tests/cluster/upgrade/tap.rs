//! A proxy that knows the test cluster's secret, and keeps a copy of each packet that it passes on.

use std::{error::Error, sync::mpsc::Sender};

use bytes::Bytes;
use rustls::ConnectionCommon;
use tanda_cluster::PROTOCOL_VERSION;
use tanda_runtime::cluster::link::codec::{Decoder, Greeting, Handshake};
use tokio::{
    io::{self, AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

use super::tls;
use crate::cluster::harness::SECRET;

/// Starts a proxy for the cluster listener at `target`, and returns its address.
pub(super) async fn start(target: String, packets: Sender<Bytes>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((dialer, _)) = listener.accept().await {
            tokio::spawn(Box::pin(relay(dialer, target.clone(), packets.clone())));
        }
    });
    address
}

async fn relay(
    dialer: TcpStream,
    target: String,
    packets: Sender<Bytes>,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let node = TcpStream::connect(target).await?;
    node.set_nodelay(true)?;
    let name = node.peer_addr()?.ip().into();
    let mut node = tls::connector()?.connect(name, node).await?;
    let mut dialer = tls::acceptor()?.accept(dialer).await?;
    let mut greeting: Greeting = [0; _];
    dialer.read_exact(&mut greeting).await?;
    let (reply, class) = handshake(dialer.get_ref().1).on_hello(&greeting);
    let hello = handshake(node.get_ref().1).hello(class?);
    node.write_all(&hello).await?;
    node.read_exact(&mut greeting).await?;
    dialer.write_all(&reply).await?;

    let (mut from_dialer, mut to_dialer) = io::split(dialer);
    let (mut from_node, mut to_node) = io::split(node);
    tokio::spawn(async move { io::copy(&mut from_node, &mut to_dialer).await });
    let mut decoder = Decoder::new(class?.packet_bytes_max());
    let mut buffer = vec![0; 64 << 10];
    while let Ok(count @ 1..) = from_dialer.read(&mut buffer).await {
        decoder.buffer().extend_from_slice(&buffer[..count]);
        while let Some(packet) = decoder.next_packet()? {
            packets.send(Bytes::copy_from_slice(&packet))?;
        }
        to_node.write_all(&buffer[..count]).await?;
        to_node.flush().await?;
    }
    Ok(to_node.shutdown().await?)
}

fn handshake<D>(tls: &ConnectionCommon<D>) -> Handshake {
    let binding = tls.export_keying_material([0; 32], b"EXPORTER-tanda-link", None);
    Handshake::new(SECRET.as_bytes(), binding.unwrap(), PROTOCOL_VERSION)
}
