//! Runs the commands of the Dockerfile directly, so that no container engine is needed.

use std::{
    fs::{self, File},
    path::Path,
    process::Command,
};

use tanda_test_support::{amqp::AmqpPeer, on_free_ports, temp_path, wait_until};

use super::broker::{Broker, run, tanda};

struct Dockerfile(String);

impl Dockerfile {
    fn read() -> Self {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../Dockerfile");
        Self(fs::read_to_string(path).unwrap())
    }

    /// The arguments of every instruction with this name.
    fn all(&self, name: &'static str) -> impl Iterator<Item = &str> {
        let lines = self.0.lines();
        lines.filter_map(move |line| line.strip_prefix(name)?.strip_prefix(' '))
    }

    /// The words of the instructions, which must be in exec form, with the image's environment.
    fn command(&self, names: &[&'static str]) -> Command {
        let mut words = names.iter().flat_map(|name| {
            let text = self.all(name).last().unwrap();
            serde_json::from_str::<Vec<String>>(&text[text.find('[').unwrap()..]).unwrap()
        });
        assert_eq!(words.next().unwrap(), "tanda");
        let mut command = tanda();
        command.args(words);
        command.envs(self.all("ENV").map(|it| it.split_once('=').unwrap()));
        command
    }
}

#[test]
fn the_entry_command_creates_the_user_and_stops_on_sigterm() {
    let dockerfile = Dockerfile::read();
    let directory = temp_path();
    fs::create_dir(&directory).unwrap();
    let log = directory.join("log");
    let mut entry = dockerfile.command(&["ENTRYPOINT", "CMD"]);
    entry
        .env("RABBITMQ_DEFAULT_USER", "admin")
        .env("RABBITMQ_DEFAULT_PASS", "s3cret")
        .env("RABBITMQ_DEFAULT_VHOST", "shop")
        .env("TANDA_DATA_DIR", directory.join("data"))
        .stderr(File::create(&log).unwrap());
    on_free_ports(&mut entry);
    let mut broker = Broker::spawn(entry, directory);
    let logged = || fs::read_to_string(&log).unwrap();
    wait_until(|| logged().contains("Server startup complete"));

    let amqp = broker.address("amqp");
    AmqpPeer::open_in(&amqp, "admin", "s3cret", "shop").unwrap();
    assert!(AmqpPeer::open(&amqp, "guest", "guest").is_err());
    assert_eq!(broker.run("queue create anonymous").code, 1);

    let http = broker.http.clone();
    let probe = || {
        let mut command = dockerfile.command(&["HEALTHCHECK"]);
        command.env("TANDA_HTTP", &http);
        run(command, b"").code
    };
    assert_eq!(probe(), 0);
    assert!(broker.terminate().success());
    assert_eq!(probe(), 1);
}
