//! Data structures, queues and topics over Amaquet. Do not adapt this file to API changes.

use std::time::Duration;

use tanda_client::amaquet::{
    AmaquetClient, Command, ErrorCode, Link, Locked, Payload, PushMessage, Pushed, QueueOptions,
    Ranked, Scanned, SetCondition, Settled, Side, Versioned,
};

use super::{MINUTE, Outcome};

pub(super) async fn program(address: &str) -> Outcome {
    let client = AmaquetClient::builder()
        .address(address)
        .connect_timeout(MINUTE)
        .commands_max(100)
        .connect()
        .await?;
    assert!(!client.server().unwrap().auth_required);
    assert!(matches!(client.watch().now(), Link::Up));
    client.ping().await?;
    values(&client).await?;
    collections(&client).await?;
    queues(&client).await?;

    let mut news = client.subscribe("bus", "news.#").await?;
    client.publish("bus", "news.sport", "goal").await?;
    let event = news.next().await.unwrap()?;
    assert_eq!((event.channel.as_str(), event.dropped), ("news.sport", 0));
    assert_eq!(event.payload.as_str(), Some("goal"));

    let command = Command::new("counter.add")
        .arg("key", "hits")
        .maybe("by", Some(2_i64));
    assert_eq!(client.run(command).await?.i64("value")?, 2);
    let error = client
        .run(Command::from_json(r#"{"command":"no.such"}"#)?)
        .await
        .unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::UnknownCommand));
    assert_eq!(error.refusal().unwrap().code, "UNKNOWN_COMMAND");
    client.close().await;
    Ok(())
}

async fn values(client: &AmaquetClient) -> Outcome {
    let written = client
        .values()
        .set_if("greeting", "hello", SetCondition::IfAbsent)
        .await?;
    let Versioned { value, version } = client.values().get("greeting").await?.unwrap();
    assert_eq!(
        (value, version),
        (Payload::Text("hello".to_owned()), written)
    );
    client
        .values()
        .expiring_after(MINUTE)
        .set("bytes", vec![0_u8, 255])
        .await?;
    assert!(client.keys().ttl("bytes").await?.is_some());
    let (old, _) = client.values().swap("bytes", Payload::json("[1]")?).await?;
    assert_eq!(old.unwrap().as_bytes(), [0, 255]);
    let Scanned { keys, cursor: _ } = client.keys().scan("greet*", None).await?;
    assert_eq!(keys, ["greeting"]);
    assert!(client.keys().delete("greeting").await?);
    assert_eq!(client.counters().add("count", -3).await?, -3);
    let Locked {
        token,
        expires_at_ms: _,
    } = client.locks().acquire("lock", MINUTE).await?;
    client.locks().renew("lock", token, MINUTE).await?;
    Ok(client.locks().release("lock", token).await?)
}

async fn collections(client: &AmaquetClient) -> Outcome {
    client.maps().set("map", "field", "a").await?;
    assert_eq!(client.maps().all("map").await?["field"], Payload::text("a"));
    assert_eq!(client.sets().add("set", &["a", "b"]).await?, 2);
    assert!(client.sets().contains("set", "a").await?);
    client.lists().push("list", vec!["b".into()]).await?;
    client
        .lists()
        .push_at(Side::Front, "list", vec!["a".into()])
        .await?;
    assert_eq!(
        client.lists().range("list", 0, -1).await?,
        [Payload::text("a"), Payload::text("b")]
    );
    assert!(
        client
            .lists()
            .pop_wait("list", Duration::from_secs(1))
            .await?
            .is_some()
    );
    client.rankings().add("ranking", "a", 1.5).await?;
    let best = Ranked {
        member: "a".to_owned(),
        score: 1.5,
    };
    assert_eq!(client.rankings().top("ranking", 1).await?, [best]);
    Ok(())
}

async fn queues(client: &AmaquetClient) -> Outcome {
    let options = QueueOptions {
        visibility_timeout: Some(MINUTE),
        attempts_max: Some(3),
        ordering_key: Vec::new(),
        dedup_key: Vec::new(),
        dedup_window: None,
    };
    client.queues().create("jobs", &options).await?;
    let message = PushMessage::new("work").header("a", "b").fairness_key("a");
    let id = match client.queues().push("jobs", &[message]).await?.remove(0) {
        Pushed::Added { id } | Pushed::Duplicate { id } => id,
        Pushed::Refused(reason) => panic!("{reason}"),
    };
    assert_eq!(client.queues().counts("jobs").await?.depth, 1);
    let popped = client
        .queues()
        .pop("jobs", 1, Duration::from_secs(10))
        .await?
        .remove(0);
    assert_eq!(
        (&popped.id, popped.attempts, popped.headers["a"].as_str()),
        (&id, 1, "b")
    );
    let settled = client.queues().ack("jobs", &[&id]).await?;
    assert_eq!(settled, [Settled { id, error: None }]);
    assert!(client.queues().delete("jobs").await?);
    Ok(())
}
