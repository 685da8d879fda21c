//! A Fila worker. It sends three messages to the broker at `TANDA_ADDR`, handles them and exits.

use std::error::Error;
use std::time::Duration;

use tanda_client::admin::QueueSettings;
use tanda_client::{Client, ErrorCode, Message};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let address = std::env::var("TANDA_ADDR").unwrap_or_else(|_| "127.0.0.1:5555".to_owned());
    let client = Client::connect(address).await?;
    match client
        .admin()
        .create_queue(&QueueSettings::new("emails"))
        .await
    {
        Err(error) if error.code() != Some(ErrorCode::QueueAlreadyExists) => Err(error)?,
        Ok(_) | Err(_) => {}
    }
    for recipient in ["a@example.com", "b@example.com", "c@example.com"] {
        let message = Message::to("emails").payload(recipient);
        client.producer().send(message).await?;
    }

    // A service would wait for a signal instead.
    let shutdown = tokio::time::sleep(Duration::from_secs(1));
    let worker = client.consumer().worker("emails").concurrency(8);
    worker
        .run_until(shutdown, |job| async move {
            eprintln!("sending to {}", str::from_utf8(job.payload())?);
            Ok::<_, std::str::Utf8Error>(())
        })
        .await?;
    client.close().await;
    Ok(())
}
