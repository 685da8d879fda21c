//! A publisher blocked by an alarm keeps its connection until it disconnects, and is then released.

use std::{
    io::{Read, Write},
    net::{Shutdown, TcpStream},
    time::Duration,
};

use tanda_test_support::{
    TestServer, certificates::Authority, dial, firemq::UPGRADE, read_until, wait_until,
};

trait Stream: Read + Write {}
impl<S: Read + Write> Stream for S {}

/// A server whose disk alarm never clears.
struct Alarmed {
    server: TestServer,
    authority: Authority,
}

/// A client without heartbeats whose first message is blocked.
struct Publisher {
    stream: Box<dyn Stream>,
    socket: TcpStream,
    message: Vec<u8>,
}

impl Alarmed {
    fn start(options: &[(&str, &str)]) -> Self {
        let authority = Authority::new("ours");
        let options = [&[("disk.alarm", "1024TiB")], options].concat();
        let server = TestServer::start_tls(&authority.issue(), &options);
        wait_until(|| server.get("/api/tanda/health").1["status"] == "alarm");
        Self { server, authority }
    }

    /// One publisher on each listener that an alarm can block.
    fn publishers(&self) -> Vec<Publisher> {
        let listeners = [
            "amqp",
            "amqp tls",
            "firemq",
            "firemq tls",
            "http",
            "http tls",
        ];
        listeners.map(|name| self.publisher(name)).into()
    }

    fn publisher(&self, listener: &str) -> Publisher {
        let addr = self.server.address(listener);
        let (socket, mut stream): (_, Box<dyn Stream>) = if listener.ends_with("tls") {
            let stream = self.authority.client().stream(addr);
            (stream.sock.try_clone().unwrap(), Box::new(stream))
        } else {
            let socket = dial(addr);
            (socket.try_clone().unwrap(), Box::new(socket))
        };
        let message = match listener.trim_end_matches(" tls") {
            "amqp" => block_amqp(&mut stream),
            "firemq" => {
                stream.write_all(b"FMQ1").unwrap();
                block_fire(&mut stream, |len| u32::from(len).to_be_bytes().to_vec())
            }
            _ => {
                stream.write_all(UPGRADE.as_bytes()).unwrap();
                read_until(&mut stream, b"\r\n\r\n");
                let head = |len: u16| [&[0x82, 0xfe][..], &len.to_be_bytes(), &[0; 4]].concat();
                block_fire(&mut stream, head)
            }
        };
        Publisher {
            stream,
            socket,
            message,
        }
    }

    fn connections(&self) -> serde_json::Value {
        self.server.get("/api/tanda/node").1["connections"]["fila"].clone()
    }

    fn wait_until_released(&self) {
        wait_until(|| self.connections() == 0);
        wait_until(|| self.server.get("/api/queues").1 == serde_json::json!([]));
    }
}

impl Publisher {
    /// Publishes until the socket buffers of both sides are full.
    fn flood(&mut self) {
        let timeout = Some(Duration::from_millis(100));
        self.socket.set_write_timeout(timeout).unwrap();
        while self.stream.write_all(&self.message).is_ok() {}
    }

    /// Reads what has arrived, so that closing sends a FIN and no reset.
    fn drain(&mut self) {
        self.socket.set_nonblocking(true).unwrap();
        while self.socket.read(&mut [0; 4096]).is_ok_and(|len| len > 0) {}
    }
}

/// Declares an exclusive queue and publishes; returns the message.
fn block_amqp(stream: &mut impl Stream) -> Vec<u8> {
    let frame = |kind: u8, channel: u8, payload: &[u8]| {
        let len = u32::try_from(payload.len()).unwrap().to_be_bytes();
        [&[kind, 0, channel][..], &len, payload, &[0xce]].concat()
    };
    let start_ok = b"\0\x0a\0\x0b\0\0\0\x27\x0ccapabilitiesF\0\0\0\x15\x12connection.blockedt\x01\
        \x05PLAIN\0\0\0\x0c\0guest\0guest\x05en_US";
    let steps: [(Vec<u8>, &[u8]); 6] = [
        (b"AMQP\0\0\x09\x01".to_vec(), b"en_US\xce"),
        (frame(1, 0, start_ok), b"\0\x0a\0\x1e"),
        (frame(1, 0, b"\0\x0a\0\x1f\0\x01\0\x02\0\0\0\0"), b""),
        (frame(1, 0, b"\0\x0a\0\x28\x01/\0\0"), b"\0\x0a\0\x29"),
        (frame(1, 1, b"\0\x14\0\x0a\0"), b"\0\x14\0\x0b"),
        (
            frame(1, 1, b"\0\x32\0\x0a\0\0\0\x04\0\0\0\0"),
            b"\0\x32\0\x0b",
        ),
    ];
    for (request, answer) in steps {
        stream.write_all(&request).unwrap();
        read_until(stream, answer);
    }
    let message = [
        frame(1, 1, b"\0\x3c\0\x28\0\0\0\x01q\0"),
        frame(2, 1, b"\0\x3c\0\0\0\0\0\0\0\0\x80\0\0\0"),
        frame(3, 1, &[0; 0x8000]),
    ];
    stream.write_all(&message.concat()).unwrap();
    read_until(stream, b"low on disk\xce");
    message.concat()
}

/// Logs in and publishes; returns the message. `head` builds the prefix for a frame of a given
/// length.
fn block_fire(stream: &mut impl Stream, head: fn(u16) -> Vec<u8>) -> Vec<u8> {
    let frame = |op: u8, header: &[u8], body: &[u8]| {
        let header_len = u32::try_from(header.len()).unwrap().to_be_bytes();
        let frame = [&[op][..], &header_len, header, body].concat();
        [head(u16::try_from(frame.len()).unwrap()), frame].concat()
    };
    let hello = b"\x83\xa3ver\x01\xa9heartbeat\0\xa4auth\
        \x83\xa4mech\xa5plain\xa4user\xa5guest\xa4pass\xa5guest";
    stream.write_all(&frame(0x01, hello, b"")).unwrap();
    read_until(stream, b"pause\xc3");
    let message = frame(0x20, b"\x81\xa3key\xa1q", &[0; 0x8000]);
    stream.write_all(&message).unwrap();
    message
}

#[test]
fn a_blocked_publisher_that_closes_its_side_is_released() {
    let alarmed = Alarmed::start(&[]);
    let publishers = alarmed.publishers();
    assert_eq!(alarmed.connections(), 6);
    for publisher in &publishers {
        publisher.socket.shutdown(Shutdown::Write).unwrap();
    }
    alarmed.wait_until_released();
}

#[test]
fn a_blocked_publisher_is_released_although_unread_data_holds_up_its_close() {
    let alarmed = Alarmed::start(&[]);
    for mut publisher in alarmed.publishers() {
        publisher.flood();
        publisher.drain();
    }
    alarmed.wait_until_released();
}

#[test]
fn a_blocked_publisher_that_lives_outlasts_the_frame_timeout() {
    let alarmed = Alarmed::start(&[("limits.frame_timeout", "500ms")]);
    let _quiet = alarmed.publisher("amqp");
    let mut busy = alarmed.publisher("amqp");
    busy.flood();
    // Two probes take longer than the timeout.
    for _ in 0..2 {
        read_until(&mut busy.stream, b"\x08\0\0\0\0\0\0\xce");
    }
    assert_eq!(alarmed.connections(), 2);
}

#[test]
fn a_blocked_publisher_is_listed_as_blocked_and_can_be_closed() {
    let alarmed = Alarmed::start(&[]);
    let mut publishers = alarmed.publishers();
    let blocked = serde_json::json!(vec![serde_json::json!({"state": "blocked"}); 6]);
    wait_until(|| alarmed.server.get("/api/connections?columns=state").1 == blocked);
    let all = "/api/connections/username/guest";
    assert_eq!(alarmed.server.delete(all), 204);
    for publisher in &mut publishers {
        read_until(&mut publisher.stream, b"Closed via management plugin");
    }
    alarmed.wait_until_released();
}
