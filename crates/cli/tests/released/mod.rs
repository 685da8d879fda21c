//! A program written against the released `tanda-client`, `tanda-wire` and `tanda-server` (commit
//! 8370d60), compiled against the current crates and run against the current broker.
//!
//! The files of this module must not be adapted to API changes. If one no longer compiles or
//! passes, users' programs break too: restore the API. Only the way this file starts the broker
//! may change.

mod admin;
mod amaquet;
mod client_items;
mod errors;
mod fila;
mod fire;
mod server_items;
mod wire_items;

use std::time::Duration;

use crate::cli::broker::Broker;

type Outcome = Result<(), Box<dyn std::error::Error>>;

const MINUTE: Duration = Duration::from_secs(60);

async fn run(program: impl Future<Output = Outcome>) {
    let outcome = tokio::time::timeout(MINUTE, program).await;
    outcome.unwrap().unwrap();
}

#[tokio::test]
async fn the_fila_program_runs() {
    let broker = Broker::start();
    run(fila::program(&broker.addr)).await;
}

#[tokio::test]
async fn the_admin_program_runs() {
    let broker = Broker::start();
    run(admin::program(&broker.addr)).await;
}

#[tokio::test]
async fn the_firemq_program_runs() {
    let broker = Broker::start();
    run(fire::program(&broker.address("firemq"))).await;
}

#[tokio::test]
async fn the_amaquet_program_runs() {
    let broker = Broker::start();
    run(amaquet::program(&broker.address("amaquet"))).await;
}
