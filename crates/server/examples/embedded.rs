//! Starts a broker inside the process, as a test would, and sends and receives a message.

use std::error::Error;

use tanda_client::{Client, Message, admin::QueueSettings};
use tanda_server::Embedded;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let broker = Embedded::start()?;

    let client = Client::connect(&broker.fila_addr()).await?;
    client
        .admin()
        .create_queue(&QueueSettings::new("greetings"))
        .await?;
    let receipt = client
        .producer()
        .send(Message::to("greetings").payload("hello"))
        .await?;

    let mut greetings = client.consumer().subscribe("greetings").open().await?;
    let delivery = greetings.next().await.ok_or("the subscription ended")??;
    assert_eq!(delivery.id(), receipt.id);
    delivery.ack().await?;
    client.close().await;

    // Dropping `broker` stops it and removes its data.
    Ok(())
}
