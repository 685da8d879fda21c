//! The commands that upload a blob. The store keeps the chunks.

use std::collections::BTreeSet;

use tanda_model::typed::{DataType, Right, UploadStep};
use tanda_model::{Caller, KvInput, KvOp, KvRequest, Request};

use super::commands::{Parsed, bad_argument};
use super::flow::{Command, StepContext, StepResult, ask_keys, finish};
use super::refusal::{Code, Refusal};
use super::values;
use crate::amaquet::link::Link;
use crate::pending::CONSUMER_BIT;

const BLOB_BYTES_MAX: u64 = 128 << 20;
const SCOPED_MAX: usize = 1_024;

/// The uploads of a connection.
#[derive(Debug, Default)]
pub(in crate::amaquet) struct Uploads {
    /// Identifies the connection to the store; created on first use.
    connection: Option<u128>,
    /// How many IDs the connection has generated.
    generated: u64,
    /// The uploads that end with the connection.
    scoped: BTreeSet<Box<str>>,
}

pub(super) fn begin(run: &mut StepContext<'_>, request: &Parsed<'_>) -> StepResult {
    let (key, arguments) = (request.name("key")?, &request.arguments);
    run.require("BLOB_BEGIN", &key, &[Right::Produce])?;
    let max = BLOB_BYTES_MAX.min(run.link.config.limits.max_message_bytes);
    let total_bytes = arguments.unsigned("total_size")?;
    if total_bytes > max {
        arguments.refuse::<()>("total_size", &format!("at most {max}"))?;
    }
    let id = match arguments.optional_text("upload_id")? {
        "" => format!("{:032x}", generate(run.link)).into(),
        _ => request.name("upload_id")?,
    };
    let is_scoped = arguments.flag("connection_scoped");
    if is_scoped && run.link.protocol.uploads.scoped.len() >= SCOPED_MAX {
        let text = format!("this connection has {SCOPED_MAX} uploads; commit or abort one");
        return Err(Refusal::new(Code::Busy, text));
    }
    let step = UploadStep::Begin {
        key,
        total_bytes,
        expiry: request.expiry(),
        precondition: request.precondition(),
        is_scoped,
    };
    ask_keys(command(run, id.clone(), step)?, move |run, reply| {
        (run.link.protocol.uploads.scoped).extend(is_scoped.then_some(id));
        finish(run, reply)
    })
}

pub(super) fn add(run: &mut StepContext<'_>, request: &Parsed<'_>) -> StepResult {
    let (id, offset) = (
        request.name("upload_id")?,
        request.arguments.unsigned("offset")?,
    );
    let data = values::value(DataType::BinaryString, request.fields.raw("data"));
    let step = UploadStep::Chunk(offset, data.map_err(|it| bad_argument("data", &it))?);
    ask_keys(command(run, id, step)?, finish)
}

pub(super) fn commit(run: &mut StepContext<'_>, request: &Parsed<'_>) -> StepResult {
    end(run, request.name("upload_id")?, UploadStep::Commit)
}

pub(super) fn abort(run: &mut StepContext<'_>, request: &Parsed<'_>) -> StepResult {
    end(run, request.name("upload_id")?, UploadStep::Abort)
}

/// Drops the uploads of a connection that has closed.
pub(in crate::amaquet) fn abort_uploads(link: &mut Link) {
    let (Ok(vhost), Some(connection)) = (link.vhost(), link.protocol.uploads.connection) else {
        return;
    };
    // No command has such a token.
    for (token, id) in (CONSUMER_BIT..).zip(core::mem::take(&mut link.protocol.uploads.scoped)) {
        let op = KvOp::Typed(Box::new(Command::Upload {
            id,
            caller: Caller::Anyone,
            connection,
            step: UploadStep::Disconnect,
        }));
        let request = KvInput::Command(KvRequest {
            vhost,
            answer_bytes_max: 0,
            op,
        });
        link.requests
            .push(Request::Kv(link.reply_to(token), request));
    }
}

fn end(run: &mut StepContext<'_>, id: Box<str>, step: UploadStep) -> StepResult {
    ask_keys(command(run, id.clone(), step)?, move |run, reply| {
        run.link.protocol.uploads.scoped.remove(&id);
        finish(run, reply)
    })
}

fn command(run: &mut StepContext<'_>, id: Box<str>, step: UploadStep) -> Result<Command, Refusal> {
    let caller = run.caller()?.clone();
    if !run.link.protocol.may_write_any() {
        return Err(run.forbid("an upload", Right::Produce, "its key"));
    }
    let connection = (run.link.protocol.uploads.connection).unwrap_or_else(|| generate(run.link));
    run.link.protocol.uploads.connection = Some(connection);
    Ok(Command::Upload {
        id,
        caller,
        connection,
        step,
    })
}

/// A number that is unique in the cluster, and that no client can predict. A session has no source
/// of randomness, so it signs bytes that HELLO never signs, because they are not UTF-8.
fn generate(link: &mut Link) -> u128 {
    link.protocol.uploads.generated += 1;
    let parts = [
        u64::MAX,
        link.conn.0,
        link.now.0,
        link.protocol.uploads.generated,
    ];
    let signature = (link.config.node).sign(parts.map(u64::to_be_bytes).as_flattened());
    signature
        .first_chunk()
        .copied()
        .map_or(0, u128::from_be_bytes)
}
