//! One API key or user on all protocols, which share its quota.

use serde_json::json;
use tanda_client::fire;
use tanda_test_support::{
    amaquet::{AUTH, Peer as Amaquet, of_text},
    amqp::{AmqpPeer, short},
    fila::{
        self, CREATE_QUEUE, ENQUEUE, Frame, HANDSHAKE, HANDSHAKE_OK, Peer, api_keys::handshake,
    },
    wait_until,
};
use tanda_wire::{
    amqp::{PropertyValues, channel, confirm, connection, queue},
    fila::ErrorCode,
};

use crate::administration::{Api, ROOT_KEY, everything};

struct Vhost {
    api: Api,
    key: String,
    secret: String,
    /// Runs the FireMQ clients.
    runtime: tokio::runtime::Runtime,
}

impl Vhost {
    fn start() -> Self {
        let api = Api::start();
        let (key, secret) = api.create_key();
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        let runtime = runtime.worker_threads(1).enable_all().build().unwrap();
        Self {
            api,
            key,
            secret,
            runtime,
        }
    }

    fn limit(&self, name: &str, value: i64) {
        self.api
            .limit(&format!("key-limits/{}/{name}", self.key), value);
    }

    fn usage(&self, name: &str) -> (u64, u64) {
        self.api.usage(&format!("key/{}", self.key), name)
    }

    /// A Fila connection, and the reply to its handshake.
    fn fila(&self) -> (Peer, Frame) {
        let mut peer = self.api.server.dial();
        peer.send(HANDSHAKE, 0, &handshake(Some(&self.secret)));
        let reply = peer.answer();
        (peer, reply)
    }

    /// An Amaquet connection, and the reply to its AUTH.
    fn amaquet(&self) -> (Amaquet, String) {
        let mut peer = Amaquet::of(&self.api.server);
        let reply = peer.ask(AUTH, &json!({"api_key": self.secret}));
        (peer, reply.payload.to_string())
    }

    fn amqp(&self) -> AmqpPeer {
        log_in(&self.api, "key", &self.secret).unwrap()
    }

    fn fire(&self) -> Result<fire::FireClient, String> {
        let address = self.api.server.address("firemq");
        let url = format!("fire://key:{}@{address}", self.secret);
        let connected = self.runtime.block_on(fire::FireClient::connect(&url));
        connected.map_err(|error| error.to_string())
    }

    fn http(&self, request: &str, body: &serde_json::Value) -> (u16, String) {
        let (status, body) = self
            .api
            .call_as(&format!(":{}", self.secret), request, body);
        (status, body.to_string())
    }

    fn http_publish(&self) -> (u16, String) {
        let message = json!({"routing_key": "jobs", "properties": {}, "payload": "x"});
        self.http("POST exchanges/%2F/amq.default/publish", &message)
    }

    fn restart(mut self) -> Self {
        let options = [("auth.bootstrap_apikey", ROOT_KEY)];
        self.api.server = self.api.server.restart(&options);
        self
    }
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in {text:?}");
}

#[track_caller]
fn assert_fila_error(frame: &Frame, code: ErrorCode, text: &str) {
    assert_eq!(frame.error(), code);
    assert_has(&String::from_utf8_lossy(&frame.body), text);
}

fn log_in(api: &Api, user: &str, password: &str) -> Result<AmqpPeer, String> {
    AmqpPeer::open(&api.server.address("amqp").to_string(), user, password)
}

fn amqp_publish(peer: &mut AmqpPeer) {
    peer.publish_with("", "jobs", PropertyValues::default(), b"x");
}

fn push(count: usize) -> serde_json::Value {
    json!({"queue": "jobs", "messages": vec![json!({"payload": of_text("x")}); count]})
}

#[test]
fn connections_of_all_protocols_count_until_they_end() {
    let t = Vhost::start();
    for limit in [
        format!("key-limits/{}/max-connections", t.key),
        "vhost-limits/%2F/max-connections".to_owned(),
    ] {
        t.api.limit(&limit, 4);
        let open = (t.fila(), t.amaquet(), t.amqp(), t.fire().unwrap());
        assert_eq!(
            (open.0.1.opcode, t.usage("max-connections").0),
            (HANDSHAKE_OK, 4)
        );
        let text = "connection limit (4) is reached";
        assert_fila_error(&t.fila().1, ErrorCode::ChannelFull, text);
        assert_has(&t.amaquet().1, text);
        assert_has(&t.fire().unwrap_err(), text);
        let refusal = log_in(&t.api, "key", &t.secret).unwrap_err();
        assert_has(&refusal, text);
        assert_has(&refusal, "reply_code: 530");
        drop(open);
        wait_until(|| t.usage("max-connections").0 == 0);
        assert_eq!(t.usage("max-channels").0, 0);
        t.api.limit(&limit, -1);
    }
    assert_eq!(t.api.usage("vhost/%2F", "max-connections"), (0, 4));
}

#[test]
fn a_channel_limit_applies_to_the_open_connections_of_a_user() {
    let api = Api::start();
    api.put("users/u", &json!({"password": "u"}));
    api.put("permissions/%2F/u", &everything());
    let [mut first, mut second] = [0; 2].map(|_| log_in(&api, "u", "u").unwrap());
    api.limit("user-limits/u/max-channels", 2);
    // A channel that the broker closes frees its place as well.
    let missing = queue::Declare {
        queue: short("missing"),
        passive: true,
        ..queue::Declare::default()
    };
    first.ask(1, missing, "NOT_FOUND");
    first.say(1, channel::CloseOk {});
    first.ask(2, channel::Open {}, "OpenOk");
    let text = "NOT_ALLOWED - number of channels opened for user 'u' has reached the maximum \
                allowed user limit of (2), with 2 open";
    second.say(2, channel::Open {});
    assert_has(&second.expect("reply_code: 530").replace('\\', ""), text);
    second.say(0, connection::CloseOk {});
    assert_eq!(api.usage("user/u", "max-channels"), (1, 1));
}

#[test]
fn queues_and_their_bytes_count_for_their_creator_after_a_restart() {
    let t = Vhost::start();
    t.amqp().fill("jobs", 1, b"x");
    t.fila().0.create_queue("fila");
    t.amaquet()
        .0
        .run("queue.create", json!({"queue": "amaquet"}));
    assert_eq!(
        t.http("PUT queues/%2F/http", &json!({"durable": true})).0,
        201
    );
    let declare = |t: &Vhost, name| {
        let (client, queue) = (t.fire().unwrap(), fire::Queue::named(name).durable());
        let declared = t.runtime.block_on(client.declare_queue(queue));
        declared.map(drop).map_err(|error| error.to_string())
    };
    declare(&t, "fire").unwrap();
    t.fila().0.enqueue("fila", &[0; 1000]);
    t.limit("max-queues", 5);
    t.limit("max-stored-bytes", 1006);
    let t = t.restart();

    let text = "(5) is reached, with 5 in use";
    let (mut fila, mut amaquet, mut amqp) = (t.fila().0, t.amaquet().0, t.amqp());
    fila.send(CREATE_QUEUE, 1, &fila::create_queue("more"));
    assert_fila_error(&fila.answer(), ErrorCode::InvalidConfigValue, text);
    let refused = amaquet.try_run("queue.create", json!({"queue": "more"}));
    assert_has(&refused.payload.to_string(), text);
    assert_has(&t.http("PUT queues/%2F/more", &json!({})).1, text);
    assert_has(&declare(&t, "more").unwrap_err(), text);
    declare(&t, "fire").unwrap();
    amqp.say(1, queue::Declare::default());
    assert_has(&amqp.expect(text), "reply_code: 406");
    t.api.put("queues/%2F/of-another-key", &json!({}));

    let text = "(1006) would be exceeded, with 1006 stored";
    fila.send(ENQUEUE, 2, &fila::enqueue("jobs", &[b"x"]));
    assert_fila_error(&fila.answer(), ErrorCode::ChannelFull, text);
    assert_has(&amaquet.run("queue.push", push(1)).to_string(), text);
    let (status, body) = t.http_publish();
    assert!(status == 429 && body.contains(text), "{body}");
    let (fire, message) = (t.fire().unwrap(), fire::Message::to("", "jobs").body("x"));
    let refused = t.runtime.block_on(fire.publish(message));
    assert_has(&refused.unwrap_err().to_string(), text);
    let mut amqp = t.amqp();
    amqp_publish(&mut amqp);
    amqp.expect(text);
    let mut amqp = t.amqp();
    amqp.ask(1, confirm::Select { no_wait: false }, "SelectOk");
    amqp_publish(&mut amqp);
    amqp.expect("Nack");
    assert_eq!(t.usage("max-stored-bytes"), (1006, 6));
    let explanation = t.api.get("tanda/queues/jobs/explain");
    assert_has(&explanation.to_string(), "quota_reached");

    assert_eq!(t.api.status("DELETE queues/%2F/fila"), 204);
    assert_eq!((t.http_publish().0, t.usage("max-queues").0), (200, 4));
}

#[test]
fn a_rate_pauses_amqp_and_firemq_without_loss_and_refuses_the_others() {
    let t = Vhost::start();
    let (mut amqp, fire) = (t.amqp(), t.fire().unwrap());
    let (mut fila, mut amaquet) = (t.fila().0, t.amaquet().0);
    t.limit("max-publish-rate", 1000);
    // The declaration after the messages is answered only when all are stored.
    amqp.fill("jobs", 1300, b"x");
    t.limit("max-publish-rate", 5);
    for _ in 0..7 {
        let message = fire::Message::to("", "jobs").body("x");
        let published = t.runtime.block_on(fire.publish(message)).unwrap();
        assert!(published.returned().is_none());
    }
    assert_eq!(
        t.api.get("tanda/queues/jobs/explain")["counts"]["ready"],
        1307
    );

    t.limit("max-publish-rate", 2);
    let pushed = amaquet.run("queue.push", push(3));
    let has_error = |at: usize| {
        pushed["messages"][at]
            .to_string()
            .contains("(2 per second)")
    };
    assert_eq!([0, 1, 2].map(has_error), [false, false, true]);

    t.limit("max-publish-rate", 0);
    let text = "(0 per second) is reached";
    fila.send(ENQUEUE, 2, &fila::enqueue("jobs", &[b"x"]));
    assert_fila_error(&fila.answer(), ErrorCode::ChannelFull, text);
    assert_eq!(amaquet.try_run("queue.push", push(1)).code(), "OVERLOADED");
    let (status, body) = t.http_publish();
    assert!(status == 429 && body.contains(text), "{body}");
    amqp_publish(&mut amqp);
    amqp.expect(text);
}
