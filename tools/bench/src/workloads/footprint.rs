//! The resident memory of an idle broker and of empty queues.

use std::thread;
use std::time::Duration;

use tanda_wire::amqp::{ShortStr, Table, basic};

use super::Workload;
use crate::error::BenchError;
use crate::flood::amqp::Amqp;
use crate::flood::{Dialect, QueueShape};
use crate::http::accounted_bytes;
use crate::lab::Lab;
use crate::many_queues::{in_parallel, send_for_each};
use crate::meter::{as_f64, mib};
use crate::process::Process;
use crate::report::CaseResult;
use crate::server::Server;
use crate::setup::SetupConn;

pub(super) const WORKLOAD: Workload = Workload {
    name: "footprint",
    cases: |_| [IDLE, AMQP_QUEUES, FILA_QUEUES].map(str::to_owned).to_vec(),
    run,
};

const IDLE: &str = "idle broker";
const AMQP_QUEUES: &str = "empty AMQP queue";
const FILA_QUEUES: &str = "empty Fila queue";

/// Long enough for the broker to free unused memory and return it to the system.
const REST: Duration = Duration::from_secs(4);

fn run(lab: &Lab, case: &str) -> Result<Vec<CaseResult>, BenchError> {
    let mut result = CaseResult::new(case);
    if !lab.starts_servers() {
        result.note("needs a server of its own");
    } else if case == IDLE {
        idle(lab, &mut result)?;
    } else {
        empty_queues(lab, case, &mut result)?;
    }
    Ok(vec![result])
}

fn idle(lab: &Lab, result: &mut CaseResult) -> Result<(), BenchError> {
    let mut server = lab.server()?;
    result.push("first_start_mib", mib(rss_at_rest(&server)));
    let anonymous = server.process.and_then(Process::anonymous_bytes);
    result.push_some("of_it_anonymous_mib", anonymous.map(mib));
    server.kill_and_restart()?;
    result.push("restart_mib", mib(rss_at_rest(&server)));
    let _connection = Amqp::connect(server.endpoint("amqp")?)?;
    result.push("after_login_mib", mib(rss_at_rest(&server)));
    Ok(())
}

fn empty_queues(lab: &Lab, case: &str, result: &mut CaseResult) -> Result<(), BenchError> {
    let names = (0..lab.scale.queues / 2).map(|number| format!("queue-{number}"));
    let names: Vec<_> = names.collect();
    // The log cache would otherwise keep the records of the queues.
    let mut server = lab.server_with(&["--memory-log-cache=1MiB".to_owned()])?;
    let (amqp, http) = (server.endpoint("amqp")?, server.endpoint("http")?);
    let accounted = accounted_bytes(http)?;
    let idle = rss_at_rest(&server);
    let each = |now: u64, before| as_f64(now.saturating_sub(before)) / as_f64(names.len() as u64);
    if case == FILA_QUEUES {
        let fila = server.addr;
        in_parallel(&names, |names| {
            let mut setup = SetupConn::connect(fila)?;
            names.iter().try_for_each(|name| setup.create_queue(name))
        })?;
    } else {
        send_for_each(amqp, &names, |amqp, name| {
            amqp.declare_without_waiting(name, Table::default())
        })?;
    }
    result.push("new_bytes", each(rss_at_rest(&server), idle));
    result.push("accounted_bytes", each(accounted_bytes(http)?, accounted));
    send_for_each(amqp, &names, publish_and_get)?;
    result.push("used_bytes", each(rss_at_rest(&server), idle));
    result.push(
        "used_accounted_bytes",
        each(accounted_bytes(http)?, accounted),
    );
    server.kill_and_restart()?;
    result.push("restart_bytes", each(rss_at_rest(&server), idle));
    Ok(())
}

fn publish_and_get(amqp: &mut Amqp, name: &str) -> Result<(), BenchError> {
    const MESSAGES: usize = 2;
    let queue = QueueShape {
        name: name.to_owned(),
        durable: false,
        exchange: "",
    };
    amqp.send(&Amqp::publishes(&queue, b"body", false, MESSAGES))?;
    let get = basic::Get {
        queue: ShortStr::clip(name),
        no_ack: true,
    };
    (0..MESSAGES).try_for_each(|_| amqp.send_method(&get))
}

fn rss_at_rest(server: &Server) -> u64 {
    thread::sleep(REST);
    let rss = server.process.and_then(Process::rss_bytes);
    rss.unwrap_or_default()
}
