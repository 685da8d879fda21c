//! Every node shows and changes the connections, redrive jobs and UI sessions of all nodes.

use std::thread;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};
use tanda_test_support::{
    amqp::AmqpPeer,
    http::{self, Response, basic_auth},
    wait_for,
};

use super::harness::{Cluster, Cut};

const SESSION: &str = "/api/tanda/session";
const REDRIVES: &str = "/api/tanda/queues/q/redrives";

/// The headers of a client's requests.
struct Caller(String);

impl Caller {
    fn administrator() -> Self {
        Self("Host: localhost".to_owned())
    }

    /// Under an unknown host name, a request has only the permissions of its credentials.
    fn user(name: &str) -> Self {
        let login = basic_auth(&format!("{name}:secret"));
        Self(format!("Host: lb.test\r\n{login}"))
    }

    fn log_in(&self, node: &str) -> Self {
        let reply = self.send(node, "POST", SESSION, "");
        let cookie = reply
            .header("set-cookie")
            .unwrap()
            .split(';')
            .next()
            .unwrap();
        Self(format!(
            "Host: lb.test\r\nX-Tanda-UI: 1\r\nCookie: {cookie}"
        ))
    }

    fn send(&self, node: &str, method: &str, path: &str, body: &str) -> Response {
        http::send(node, &format!("{method} {path}"), &self.0, body)
    }

    fn get(&self, node: &str, path: &str) -> Response {
        self.send(node, "GET", path, "")
    }

    fn delete(&self, node: &str, path: &str) -> Response {
        self.send(node, "DELETE", path, "")
    }

    /// The body of a complete answer.
    fn read(&self, node: &str, path: &str) -> Value {
        let is_complete =
            |it: &Response| it.status == 200 && it.header("x-tanda-partial").is_none();
        wait_for(path, || Some(self.get(node, path)).filter(is_complete)).json()
    }

    fn is_logged_in(&self, node: &str) -> bool {
        !self.read(node, SESSION)["account"].is_null()
    }
}

fn addresses(cluster: &Cluster) -> [String; 3] {
    [0, 1, 2].map(|index| cluster.node(index).address("http"))
}

fn node_name(cluster: &Cluster, index: usize) -> String {
    format!("tanda@{}", cluster.id(index))
}

fn path_of(list: &str, name: &Value) -> String {
    let name = utf8_percent_encode(name.as_str().unwrap(), NON_ALPHANUMERIC);
    format!("{list}/{name}")
}

fn column(list: &Value, pointer: &str) -> Value {
    let rows = list.as_array().unwrap().iter();
    rows.map(|it| it.pointer(pointer).cloned()).collect()
}

fn put_user(node: &str, name: &str, password: &str, tags: &str) {
    let user = json!({"password": password, "tags": tags});
    let all = json!({"configure": ".*", "write": ".*", "read": ".*"});
    for (path, body) in [("users", user), ("permissions/%2F", all)] {
        let path = format!("/api/{path}/{name}");
        let reply = Caller::administrator().send(node, "PUT", &path, &body.to_string());
        assert!(reply.status < 300, "{reply:?}");
    }
}

/// One consumer of anna on each node.
fn consumers(cluster: &Cluster) -> [AmqpPeer; 3] {
    [0, 1, 2].map(|index| {
        let address = cluster.node(index).address("amqp");
        let mut peer = AmqpPeer::open(&address, "anna", "secret").unwrap();
        peer.declare("jobs").unwrap();
        peer.consume("jobs", false).unwrap();
        peer
    })
}

#[test]
fn every_node_lists_and_changes_the_objects_of_all_nodes() {
    let mut cluster = Cluster::start();
    let [node, ..] = addresses(&cluster);
    for (name, tags) in [
        ("anna", "management"),
        ("ben", "management"),
        ("mona", "monitoring"),
    ] {
        put_user(&node, name, "secret", tags);
    }
    let peers = consumers(&cluster);
    lists_agree(&cluster);
    closing_needs_permission(&cluster, peers);
    one_redrive_runs_and_any_node_cancels_it(&cluster);
    a_missing_node_is_reported(&mut cluster);
}

fn lists_agree(cluster: &Cluster) {
    let admin = Caller::administrator();
    let names = json!([0, 1, 2].map(|index| node_name(cluster, index)));
    for node in addresses(cluster) {
        let read = |path: &str| admin.read(&node, &format!("/api/{path}"));
        for path in [
            "connections",
            "connections/username/anna",
            "vhosts/%2F/channels",
        ] {
            assert_eq!(column(&read(path), "/node"), names, "{path}");
        }
        for list in [
            &read("consumers"),
            &read("queues/%2F/jobs")["consumer_details"],
        ] {
            assert_eq!(column(list, "/channel_details/node"), names);
        }
        let page = read("channels?page=2&page_size=2");
        assert_eq!(page["total_count"], 3);
        let channel = read(&path_of("channels", &page["items"][0]["name"]));
        assert_eq!(
            channel["consumer_details"][0]["channel_details"]["node"],
            names[2]
        );
        assert_eq!(read("overview")["object_totals"]["channels"], 3);
        assert_ne!(read("nodes")[2]["os_pid"], "0");
        let metrics = read(&format!("tanda/node?node={}", node_name(cluster, 1)));
        assert_eq!(metrics["connections"]["fila"], 1);
    }
    let listed = cluster.node(0).ok("connection list");
    assert!(listed.contains(&node_name(cluster, 2)), "{listed}");
}

fn closing_needs_permission(cluster: &Cluster, mut peers: [AmqpPeer; 3]) {
    let [node, ..] = &addresses(cluster);
    let [anna, ben, mona] = ["anna", "ben", "mona"].map(Caller::user);
    for list in ["/api/connections", "/api/channels", "/api/consumers"] {
        assert_eq!(ben.read(node, list), json!([]));
    }
    let names = || column(&mona.read(node, "/api/connections"), "/name");
    let (before, all) = (names(), "/api/connections/username/anna");
    let one = path_of("/api/connections", &before[1]);
    let statuses = |path| [&ben, &mona, &anna].map(|it| it.delete(node, path).status);
    assert_eq!(statuses(&one), [404, 403, 204]);
    assert_eq!(names(), json!([before[0], before[2]]));
    cluster.wait_for_log(
        0,
        &format!("user=\"anna\" object={} outcome=\"done\"", before[1]),
    );
    assert_eq!(statuses(all), [403, 403, 204]);
    for peer in &mut peers {
        peer.expect("CONNECTION_FORCED");
    }
}

fn one_redrive_runs_and_any_node_cancels_it(cluster: &Cluster) {
    let (admin, nodes, cli) = (Caller::administrator(), addresses(cluster), cluster.node(0));
    cli.ok("queue create q");
    cli.ok("queue create target");
    cli.ok_with("send q", &"x\n".repeat(500));
    let start = |node: &str| admin.send(node, "POST", REDRIVES, r#"{"rate": 1, "to": "target"}"#);
    let mut replies = thread::scope(|scope| {
        let threads = nodes.each_ref().map(|node| scope.spawn(|| start(node)));
        threads.map(|it| it.join().unwrap())
    });
    let other = replies.iter().position(|it| it.status == 409).unwrap();
    replies.sort_by_key(|it| it.status);
    assert_eq!(replies.each_ref().map(|it| it.status), [201, 409, 409]);
    let (job, cli) = (&replies[0].json(), cluster.node(other));
    assert!(
        cli.ok("redrive q --exact --list")
            .contains(job["node"].as_str().unwrap())
    );
    assert!(cli.ok("queue explain q").contains("A redrive of"));
    cli.ok("redrive q --exact --cancel");
    for node in &nodes {
        let shown = admin.read(node, &path_of(REDRIVES, &job["id"]));
        assert_eq!(shown["state"], "cancelled");
    }
}

fn a_missing_node_is_reported(cluster: &mut Cluster) {
    let (admin, [node, _, lost]) = (Caller::administrator(), &addresses(cluster));
    let (mut peers, name) = (consumers(cluster), node_name(cluster, 2));
    let all = "/api/connections/username/anna";
    let names = column(&admin.read(node, all), "/name");
    let job = admin
        .send(lost, "POST", REDRIVES, r#"{"dry_run": true}"#)
        .json();
    cluster.kill(2);
    let cause = format!("{name} did not answer");
    let partial = |path: &str| {
        let is_partial = |it: &Response| it.header("x-tanda-partial") == Some(&cause);
        wait_for(path, || Some(admin.get(node, path)).filter(is_partial)).json()
    };
    assert_eq!(column(&partial(all), "/name"), json!([names[0], names[1]]));
    for path in [
        "/api/channels?page=1",
        "/api/consumers?page=1",
        "/api/overview",
        REDRIVES,
    ] {
        assert_eq!(partial(path)["missing_nodes"][0]["node"], name, "{path}");
    }
    let connection = |index: usize| path_of("/api/connections", &names[index]);
    for path in [&connection(2), &path_of(REDRIVES, &job["id"]), all] {
        let reply = admin.delete(node, path);
        assert_eq!(reply.status, 503);
        assert!(reply.json().to_string().contains(&cause), "{reply:?}");
    }
    peers[1].expect("CONNECTION_FORCED");
    cluster.wait_for_log(0, "a node did not confirm");
    assert_eq!(admin.get(node, &connection(1)).status, 404);
    for (line, code) in [
        ("connection list --json", 0),
        ("connection close 127.0.0.1:1", 1),
        ("redrive q --exact --cancel", 1),
    ] {
        let ran = cluster.node(0).run(line);
        assert!(ran.code == code && ran.err.contains(&cause), "{ran:?}");
    }
}

#[test]
fn a_session_is_valid_on_every_node_until_it_ends_on_one() {
    let mut cluster = Cluster::start();
    let (nodes, anna) = (addresses(&cluster), Caller::user("anna"));
    let (leader, other) = (&nodes[cluster.leader()], cluster.followers()[0]);
    put_user(leader, "anna", "secret", "management");
    let [kept, ended, cut_off] = [(); 3].map(|()| anna.log_in(&nodes[other]));
    assert!(nodes.iter().all(|it| ended.is_logged_in(it)));
    assert!(!Caller(kept.0.replace("X-Tanda-UI", "Other")).is_logged_in(leader));
    let foreign = Caller(format!("{}\r\nOrigin: http://other.test", kept.0));
    assert_eq!(foreign.delete(leader, SESSION).status, 403);

    cluster.cut(other, Cut::Both);
    wait_for("the logout", || {
        (ended.delete(leader, SESSION).status == 204).then_some(())
    });
    assert_eq!(cut_off.delete(&nodes[other], SESSION).status, 503);
    cluster.heal();
    cluster.wait_until_formed();
    for node in [&nodes[other], leader] {
        assert!(!ended.is_logged_in(node));
        wait_for("the failed logout to spread", || {
            (!cut_off.is_logged_in(node)).then_some(())
        });
    }

    cluster.kill(other);
    cluster.start_all();
    let nodes = addresses(&cluster);
    assert!(
        nodes
            .iter()
            .all(|it| kept.is_logged_in(it) && !ended.is_logged_in(it))
    );
    put_user(&nodes[0], "anna", "changed", "management");
    assert!(!nodes.iter().any(|it| kept.is_logged_in(it)));
}
