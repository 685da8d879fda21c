//! Asks a broker's program for its version.

use std::fs;
use std::process::Command;

use super::launcher::Launcher;
use super::output_of;
use crate::compare::broker::Broker;
use crate::error::BenchError;
use crate::lab::Lab;

pub(in crate::compare) fn version(lab: &Lab, broker: Broker) -> Result<String, BenchError> {
    let ask = |mut command: Command| output_of(command.arg("--version"));
    let output = match broker {
        Broker::Tanda => ask(Command::new(lab.binary()?)),
        Broker::RabbitQuorum | Broker::RabbitClassic => ask_rabbit(lab),
        Broker::Nats | Broker::NatsFsync => ask(Command::new("nats-server")),
        Broker::Redis => ask(Command::new("redis-server")),
    }?;
    let mut numbers = output.split(|it: char| !it.is_ascii_digit() && it != '.');
    let found = numbers.find(|it| it.matches('.').count() == 2);
    Ok(found.unwrap_or("unknown").to_owned())
}

/// Unless it is given a port mapper, `rabbitmqctl` starts one that outlives it.
fn ask_rabbit(lab: &Lab) -> Result<String, BenchError> {
    let dir = &lab.fresh_dir("epmd");
    fs::create_dir_all(dir).map_err(BenchError::io("creating a data directory"))?;
    let launcher = Launcher {
        dir,
        nodes: 0,
        tls: None,
        delays: None,
    };
    let output = launcher.epmd().and_then(|epmd| {
        let port = epmd.addr.port().to_string();
        output_of(
            Command::new("rabbitmqctl")
                .arg("version")
                .env("ERL_EPMD_PORT", port),
        )
    });
    drop(fs::remove_dir_all(dir));
    output
}
