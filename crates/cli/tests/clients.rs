//! Third-party clients against the binary, with one test per client check.
//!
//! `make clients lapin` installs the clients at the versions pinned in `tests/clients`.
//! `TANDA_CLIENTS_FOLLOWER=1` runs every check against a follower of three nodes.

use std::{
    ffi::OsStr,
    path::{Path, PathBuf},
    process::Command,
};

use tanda_test_support::{TempDir, certificates::Identity, temp_path};

use crate::{cli::broker::Broker, cluster::harness::Cluster};

/// The index of the node that a cluster's clients use.
const FOLLOWER: usize = 2;

/// Which kind of broker a check uses.
#[derive(Clone, Copy)]
enum Place {
    SingleNode,
    Follower,
}

/// A running broker with every listener, killed when dropped.
struct Subject {
    nodes: Nodes,
    /// Holds the certificate.
    dir: TempDir,
}

enum Nodes {
    Single(Broker),
    Cluster(Cluster),
}

impl Subject {
    fn start(place: Place, options: &[&str]) -> Self {
        let dir = TempDir::new();
        let mut all = Identity::self_signed().serve_flags(&dir);
        all.push("--firemq-ws-origins=https://shop.example".to_owned());
        all.extend(options.iter().map(|it| (*it).to_owned()));
        let nodes = match place {
            Place::SingleNode => {
                let all: Vec<_> = all.iter().map(String::as_str).collect();
                Nodes::Single(Broker::start_with(temp_path(), &all))
            }
            Place::Follower => {
                let mut cluster = Cluster::new(3);
                cluster.options = all;
                (0..3).for_each(|index| cluster.start_node(index, &[]));
                // The status may need credentials.
                let voter = format!("({}) is a voter", cluster.address(FOLLOWER));
                cluster.wait_for_log(FOLLOWER, &voter);
                Nodes::Cluster(cluster)
            }
        };
        Self { nodes, dir }
    }

    fn port(&self, listener: &str) -> String {
        let address = match &self.nodes {
            Nodes::Single(broker) => broker.address(listener),
            Nodes::Cluster(cluster) => cluster.node(FOLLOWER).address(listener),
        };
        address.rsplit(':').next().unwrap().to_owned()
    }

    /// The address for a test script: a port for AMQP, a URL for FireMQ.
    fn target(&self, over: &str) -> String {
        let port = |listener: &str| self.port(listener);
        match over {
            "fire" => format!("fire://127.0.0.1:{}", port("firemq")),
            "fires" => format!("fires://127.0.0.1:{}", port("firemq tls")),
            "ws" => format!("ws://127.0.0.1:{}/fire", port("http")),
            "wss" => format!("wss://127.0.0.1:{}/fire", port("http tls")),
            listener => port(listener),
        }
    }
}

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Runs one check against a fresh broker. The check is in a script in `tests/clients`, or in a
/// program that `make lapin` built in `target/clients`.
fn check(script: &str, over: &str, name: &str) {
    check_with(script, over, name, &[]);
}

/// Like `check`, with extra broker options.
fn check_with(script: &str, over: &str, name: &str, options: &[&str]) {
    let follower = std::env::var_os("TANDA_CLIENTS_FOLLOWER");
    let place = follower.map_or(Place::SingleNode, |_| Place::Follower);
    check_at(place, script, over, name, options);
}

fn check_at(place: Place, script: &str, over: &str, name: &str, options: &[&str]) {
    let clients = repository().join("target/clients");
    let file = repository().join("tests/clients").join(script);
    let mut command = match file.extension().and_then(OsStr::to_str) {
        Some("py") => Command::new(clients.join("bin/python")),
        Some("js") => Command::new("node"),
        _ => Command::new(clients.join(script)),
    };
    if file.exists() {
        command.arg(file);
    }
    let broker = Subject::start(place, options);
    let output = command
        .args([broker.target(over).as_str(), name])
        .env("NODE_PATH", clients.join("node_modules"))
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .env("TANDA", env!("CARGO_BIN_EXE_tanda"))
        .env("AMQP", broker.port("amqp"))
        .env("FILA", broker.port("fila"))
        .env("TANDA_HTTP", format!("127.0.0.1:{}", broker.port("http")))
        .env("FIREMQ", broker.port("firemq"))
        .envs(over.ends_with(" tls").then_some(("TLS", "1")))
        .envs(key_file(options))
        .env("WS", broker.target("ws"))
        .env("CA", broker.dir.join("server.pem"))
        .output()
        .expect("the client is missing: run `make clients lapin` first (`make test` does)");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{script} {name}: {said}");
}

/// The environment variable that gives a check the bootstrap API key, if the broker has one.
fn key_file<'a>(options: &[&'a str]) -> Option<(&'static str, &'a str)> {
    match options {
        ["--auth-bootstrap-apikey-file", path] => Some(("TANDA_API_KEY_FILE", path)),
        _ => None,
    }
}

macro_rules! checks {
    ($module:ident, $script:literal over $over:literal: $($name:ident)+) => {
        mod $module {
            $(
                #[test]
                fn $name() {
                    super::check($script, $over, stringify!($name));
                }
            )+
        }
    };
}

#[test]
fn a_follower_serves_each_protocol() {
    for (script, over, name) in [
        ("pika_blocking.py", "amqp", "transactions"),
        ("fire_checks.py", "fire", "between_fire_and_amqp"),
        ("amaquet_checks.py", "amaquet", "locks"),
    ] {
        check_at(Place::Follower, script, over, name, &[]);
    }
}

checks! { pika_blocking, "pika_blocking.py" over "amqp":
    publish_confirm_consume
    requeue_keeps_the_place
    messages_expire_into_the_dead_letter_exchange
    higher_priority_goes_first
    consumers_of_higher_priority_are_served_first
    mandatory_messages_come_back
    a_deleted_queue_cancels_its_consumer
    what_a_lost_connection_held_comes_back
    a_refused_request_closes_its_channel_only
    exchanges_route
    a_wrong_password_is_refused
    transactions
    turns_by_a_header
}

mod pika_alarm {
    #[test]
    fn publishers_wait_while_memory_is_short() {
        let options = ["--memory-limit", "8MiB"];
        super::check_with("pika_alarm.py", "amqp", "publishers_wait", &options);
    }
}

checks! { amqplib, "amqplib/check.js" over "amqp":
    publish_confirm_consume
    requeue_and_dead_letters
    mandatory_comes_back_before_its_confirm
    a_refusal_closes_its_channel_only
}

checks! { kombu, "kombu_pool.py" over "amqp":
    publishes_and_consumes
}

checks! { celery, "celery_app.py" over "amqp":
    a_worker_runs_tasks_and_answers
}

checks! { together, "together.py" over "amqp":
    all_three_work
}

checks! { fire, "fire_checks.py" over "fire":
    publish_confirm_consume
    settling
    expiry_and_dead_letters
    consumers_of_higher_priority_are_served_first
    priority_and_limits
    routing
    queues_live_and_die
    what_a_lost_connection_held_comes_back
    credit_is_kept
    errors_and_limits
    heartbeats
    between_fire_and_amqp
    between_fire_and_fila
    scheduling_by_headers
}

checks! { fire_tls, "fire_checks.py" over "fires":
    publish_confirm_consume
    errors_and_limits
}

checks! { fire_over_web, "fire_checks.py" over "ws":
    publish_confirm_consume
    settling
    expiry_and_dead_letters
    priority_and_limits
    routing
    queues_live_and_die
    what_a_lost_connection_held_comes_back
    credit_is_kept
    errors_and_limits
    heartbeats
}

checks! { fire_over_web_tls, "fire_checks.py" over "wss":
    publish_confirm_consume
    errors_and_limits
}

checks! { fire_websocket, "fire_websocket.py" over "ws":
    fragments_and_pings
    what_is_no_frame_is_refused
    broken_frames_end_the_connection
    a_goodbye_right_behind_a_request_is_seen
    a_slow_reader_holds_up_nobody
    pages_of_others_need_a_user
    the_url_names_the_virtual_host
    other_requests_are_told_what_to_do
}

mod fire_alarm {
    const OPTIONS: [&str; 2] = ["--memory-limit", "8MiB"];

    #[test]
    fn publishers_wait_while_memory_is_short() {
        super::check_with("fire_alarm.py", "fire", "publishers_wait", &OPTIONS);
    }

    #[test]
    fn publishers_over_web_wait_while_memory_is_short() {
        super::check_with("fire_alarm.py", "ws", "publishers_wait", &OPTIONS);
    }
}

checks! { amaquet, "amaquet_checks.py" over "amaquet":
    greeting
    values
    counters
    maps
    lists
    sets
    rankings
    locks
    keys
    queues
    channels
    slow_subscribers_lose_events_and_are_told
    answers_come_out_of_order
    what_a_lost_client_waited_for_stays
    broken_frames
    the_table_tells_all
    other_doors
    connections_end
}

checks! { amaquet_tls, "amaquet_checks.py" over "amaquet tls":
    greeting
    lists
    channels
}

mod amaquet_with_keys {
    use tanda_test_support::TempDir;

    #[test]
    fn api_keys() {
        let dir = TempDir::new();
        let path = dir.write("key", "0123456789-0123456789-0123456789\n");
        let options = ["--auth-bootstrap-apikey-file", &path];
        super::check_with("amaquet_checks.py", "amaquet", "api_keys", &options);
    }
}

checks! { amaquet_abuse, "amaquet_abuse.py" over "amaquet":
    connections
    keys
    payloads
}

checks! { amaquet_shell, "amaquet_shell.py" over "amaquet":
    commands_are_typed
    tab_completes
    ctrl_c_cancels_what_runs
    events_are_printed_meanwhile
    lines_are_kept_for_this_user_only
    a_lost_connection_is_told_and_opened_again
}

checks! { page, "page.js" over "ws":
    publishes_and_consumes
    refusals_are_told
    message_pack
}

checks! { pika_asyncio, "pika_asyncio.py" over "amqp":
    publish_confirm_consume
    settling
    expiry_and_dead_letters
    priority_and_mandatory
    a_deleted_queue_cancels_its_consumer
}

checks! { aio_pika, "aio_pika_client.py" over "amqp":
    publish_confirm_consume
    settling
    expiry_and_dead_letters
    priority_and_mandatory
    a_deleted_queue_cancels_its_consumer
}

checks! { lapin, "lapin/debug/lapin-checks" over "amqp":
    publish_confirm_consume
    settling
    expiry_and_dead_letters
    priority_and_mandatory
    a_deleted_queue_cancels_its_consumer
}

checks! { kill9, "kill9.py" over "amqp":
    confirmed_messages_survive
    what_was_received_is_redelivered
}
