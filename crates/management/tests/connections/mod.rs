//! Listing and closing connections, and listing their channels and consumers.

mod permissions;

use std::{
    io::{Read, Write},
    net::TcpStream,
};

use serde_json::{Value, json};
use tanda_test_support::{
    TestServer,
    amaquet::Peer as Amaquet,
    amqp::{AmqpPeer, short},
    certificates::Authority,
    dial,
    fila::{DISCONNECT, ERROR},
    firemq::UPGRADE,
    read_until, wait_until,
};
use tanda_wire::amqp::{TableWriter, Value as Field, basic, channel, confirm, connection};

/// Opens an AMQP connection named `billing`, with the user's name as the password.
fn open(server: &TestServer, user: &str) -> AmqpPeer {
    let (address, mut properties) = (server.address("amqp").to_string(), Vec::new());
    TableWriter::new(&mut properties).value(short("connection_name"), &Field::text("billing"));
    AmqpPeer::open_with(&address, user, user, "/", &properties).unwrap()
}

/// Consumes from `jobs` under the tag `worker`.
fn consume(peer: &mut AmqpPeer, prefetch_count: u16) {
    let qos = basic::Qos {
        prefetch_count,
        ..basic::Qos::default()
    };
    peer.ask(1, qos, "QosOk");
    let consume = basic::Consume {
        queue: short("jobs"),
        consumer_tag: short("worker"),
        ..basic::Consume::default()
    };
    peer.ask(1, consume, "ConsumeOk");
}

fn name_of(socket: &TcpStream) -> String {
    let (client, broker) = (socket.local_addr().unwrap(), socket.peer_addr().unwrap());
    format!("{client} -> {broker}")
}

fn encoded(name: &str) -> String {
    name.replace(' ', "%20").replace('>', "%3E")
}

fn path_of(socket: &TcpStream) -> String {
    format!("/api/connections/{}", encoded(&name_of(socket)))
}

fn read(server: &TestServer, path: &str) -> Value {
    let (status, body) = server.get(path);
    assert_eq!(status, 200, "{path}: {body}");
    body
}

/// Closes the connection, which is then no longer listed.
fn close(server: &TestServer, socket: &TcpStream) {
    let path = path_of(socket);
    let request = format!("DELETE {path}");
    let delete = || server.http(&request, "X-Reason: maintenance", &Value::Null);
    assert_eq!(delete().0, 204);
    assert_eq!(server.get(&path).0, 404);
    assert_eq!(delete().0, 404);
}

#[track_caller]
pub(crate) fn assert_fields(object: &Value, expected: &Value) {
    for (key, value) in expected.as_object().unwrap() {
        assert_eq!(&object[key], value, "{key} of {object}");
    }
}

fn wait_until_ready(server: &TestServer, count: u64) {
    wait_until(|| read(server, "/api/queues/%2F/jobs")["messages_ready"] == count);
}

#[test]
fn an_amqp_connection_shows_its_channels_and_consumers() {
    let server = TestServer::start(&[]);
    let _before_its_handshake = dial(server.address("amqp"));
    let mut client = open(&server, "guest");
    client.fill("jobs", 3, b"body");
    client.ask(7, channel::Open {}, "OpenOk");
    client.ask(7, confirm::Select { no_wait: false }, "SelectOk");
    consume(&mut client, 2);
    let (name, path) = (name_of(&client.socket), path_of(&client.socket));
    let connection = json!({
        "name": name, "protocol": "AMQP 0-9-1", "state": "running", "user": "guest", "vhost": "/",
        "auth_mechanism": "PLAIN", "ssl": false, "channels": 2, "channel_max": 100,
        "user_provided_name": "billing", "client_properties": {"connection_name": "billing"},
        "peer_host": "127.0.0.1", "port": server.address("amqp").port(),
    });
    assert_fields(&read(&server, &path), &connection);
    for list in [
        "connections",
        "vhosts/%2F/connections",
        "connections/username/guest",
    ] {
        let names = read(&server, &format!("/api/{list}?columns=name"));
        assert_eq!(names, json!([{ "name": name }]), "{list}");
    }
    for list in [
        "/api/channels",
        "/api/vhosts/%2F/channels",
        &format!("{path}/channels"),
    ] {
        let found = read(&server, &format!("{list}?columns=number,confirm"));
        let expected = json!([{"number": 1, "confirm": false}, {"number": 7, "confirm": true}]);
        assert_eq!(found, expected, "{list}");
    }

    // The counters follow although the client does nothing more.
    let channel_path = format!("/api/channels/{}%20(1)", encoded(&name));
    wait_until(|| read(&server, &channel_path)["messages_unacknowledged"] == 2);
    let channel = read(&server, &channel_path);
    assert_fields(&channel, &json!({"prefetch_count": 2, "consumer_count": 1}));
    let stats = json!({"publish": 3, "deliver_get": 2, "ack": 0});
    assert_fields(&channel["message_stats"], &stats);
    let connection = read(&server, &path);
    assert!(connection["recv_oct"].as_u64().unwrap() > 200);
    assert!(connection["send_oct"].as_u64().unwrap() > 200);

    let consumer = json!({
        "consumer_tag": "worker", "queue": {"name": "jobs", "vhost": "/"}, "ack_required": true,
        "active": true, "activity_status": "up", "prefetch_count": 2, "state": "at_prefetch",
        "messages_unacknowledged": 2, "consumer_timeout": 1_800_000,
    });
    let of_queue = read(&server, "/api/tanda/vhosts/%2F/queues/jobs/consumers");
    for found in [
        &read(&server, "/api/consumers")[0],
        &read(&server, "/api/consumers/%2F?page=1")["items"][0],
        &of_queue["consumers"][0],
        &channel["consumer_details"][0],
    ] {
        assert_fields(found, &consumer);
        assert_eq!(found["channel_details"]["name"], channel["name"]);
        assert!(found["oldest_unacknowledged"]["id"].is_string());
    }
}

#[test]
fn missing_objects_and_bad_limits_are_errors() {
    let server = TestServer::start(&[]);
    let client = open(&server, "guest");
    let closed_channel = format!("channels/{}%20(2)", encoded(&name_of(&client.socket)));
    for path in [
        "connections/none",
        "connections/none/channels",
        "channels/none",
        &closed_channel,
        "consumers/none",
        "vhosts/none/connections",
        "vhosts/none/channels",
    ] {
        let (status, body) = server.get(&format!("/api/{path}"));
        assert_eq!(
            (status, &body["reason"]),
            (404, &json!("Not Found")),
            "{path}"
        );
    }
    let of_queue = "/api/tanda/vhosts/%2F/queues/none/consumers";
    assert_eq!(server.get(of_queue).0, 404);
    assert_eq!(server.get(&format!("{of_queue}?limit=1025")).0, 400);
}

#[test]
fn closing_an_amqp_connection_sends_320_and_requeues() {
    let server = TestServer::start(&[]);
    // A client that does not confirm the close loses its messages as well.
    for (confirms, ready) in [(true, 1), (false, 2)] {
        let mut client = open(&server, "guest");
        client.fill("jobs", 1, b"body");
        consume(&mut client, 1);
        client.delivery().unwrap();
        close(&server, &client.socket);
        let text = client.expect("CONNECTION_FORCED - maintenance");
        assert!(text.contains("reply_code: 320"), "{text}");
        if confirms {
            client.say(0, connection::CloseOk {});
        }
        assert_eq!(client.socket.read(&mut [0]).unwrap(), 0);
        wait_until_ready(&server, ready);
    }
}

#[test]
fn a_client_that_has_stopped_reading_is_listed_and_can_be_closed() {
    let server = TestServer::start(&[("limits.frame_timeout", "1h")]);
    let mut client = open(&server, "guest");
    client.fill("jobs", 40, &vec![0; 1 << 20]);
    consume(&mut client, 0);
    wait_until(|| read(&server, "/api/consumers")[0]["state"] == "not_reading");
    assert_eq!(read(&server, "/api/consumers")[0]["prefetch_count"], 0);
    close(&server, &client.socket);
    wait_until_ready(&server, 40);
}

#[test]
fn a_firemq_connection_is_listed_and_closed_over_tcp_and_websocket() {
    let server = TestServer::start(&[]);
    open(&server, "guest").fill("jobs", 1, b"body");
    let hello = b"\x83\xa3ver\x01\xa6client\x81\xa7product\xa4shop\
        \xa4auth\x83\xa4mech\xa5plain\xa4user\xa5guest\xa4pass\xa5guest";
    let subscribe = b"\x84\xa3rid\x01\xa3sub\x01\xa5queue\xa4jobs\xa6credit\x05";
    for (listener, protocol) in [("firemq", "FireMQ"), ("http", "Web FireMQ")] {
        let mut socket = dial(server.address(listener));
        let is_web = listener == "http";
        let preamble = if is_web { UPGRADE } else { "FMQ1" };
        socket.write_all(preamble.as_bytes()).unwrap();
        if is_web {
            read_until(&mut socket, b"\r\n\r\n");
        }
        for (op, header) in [(0x01, &hello[..]), (0x30, subscribe)] {
            let len = u8::try_from(header.len()).unwrap();
            let prefix: &[u8] = match is_web {
                true => &[0x82, 0x80 | (len + 5), 0, 0, 0, 0],
                false => &[0, 0, 0, len + 5],
            };
            let frame = [prefix, &[op, 0, 0, 0, len], header].concat();
            socket.write_all(&frame).unwrap();
        }
        // `conn_id` of `welcome`.
        let name = name_of(&socket);
        read_until(&mut socket, name.as_bytes());
        read_until(&mut socket, b"body");
        let expected = json!({
            "protocol": protocol, "user": "guest", "channels": 0,
            "client_properties": {"product": "shop"},
        });
        assert_fields(&read(&server, &path_of(&socket)), &expected);
        let consumer = json!({"consumer_tag": "fire-1", "messages_unacknowledged": 1});
        assert_fields(&read(&server, "/api/consumers")[0], &consumer);
        close(&server, &socket);
        // 320 in MessagePack.
        read_until(&mut socket, b"\xcd\x01\x40");
        read_until(&mut socket, b"maintenance");
        wait_until_ready(&server, 1);
    }
}

#[test]
fn a_fila_connection_is_listed_and_closed_and_its_leases_continue() {
    let server = TestServer::start(&[]);
    let mut peer = server.connect();
    peer.create_queue("jobs");
    let id = peer.enqueue("jobs", b"body");
    peer.consume("jobs", 9);
    peer.answer();
    let expected = json!({"protocol": "Fila", "user": "anonymous", "vhost": "/"});
    assert_fields(&read(&server, &path_of(&peer.stream)), &expected);
    let consumer = &read(&server, "/api/consumers")[0];
    assert_eq!(consumer["messages_unacknowledged"], 1);
    assert_eq!(consumer["channel_details"]["name"], name_of(&peer.stream));
    close(&server, &peer.stream);
    let error = peer.answer();
    assert_eq!((error.opcode, error.id), (ERROR, 0));
    assert!(String::from_utf8_lossy(&error.body).contains("maintenance"));
    assert_eq!(peer.answer().opcode, DISCONNECT);
    peer.wait_closed();
    server.connect().ack("jobs", id);
}

#[test]
fn an_amaquet_connection_is_listed_and_closed_while_it_waits() {
    let server = TestServer::start(&[]);
    let mut peer = Amaquet::of(&server);
    peer.run("queue.create", json!({"queue": "jobs"}));
    peer.begin(9, "queue.pop", json!({"queue": "jobs", "wait_ms": 60_000}));
    wait_until(|| read(&server, "/api/consumers")[0]["protocol"] == "Amaquet");
    close(&server, &peer.stream);
    let rest = peer.rest();
    let errors: Vec<_> = rest.iter().map(|it| (it.id, it.code())).collect();
    assert_eq!(errors, [(9, "CANCELLED"), (0, "CANCELLED")]);
    assert!(rest[1].payload.to_string().contains("maintenance"));
}

#[test]
fn a_tls_connection_shows_its_version_and_leaves_the_list_when_it_ends() {
    let authority = Authority::new("ours");
    let server = TestServer::start_tls(&authority.issue(), &[]);
    let peer = authority.client().connect(server.address("fila tls"));
    let expected = json!({"ssl": true, "ssl_protocol": "tlsv1.3"});
    assert_fields(&read(&server, &path_of(&peer.stream.sock)), &expected);
    drop(peer);
    wait_until(|| read(&server, "/api/connections") == json!([]));
}
