//! The `command` or `entrypoint` of a Compose file that was written for RabbitMQ's image.

use std::{env, ffi::OsString, path::Path};

use tanda_text::{escape_controls, redact_url};

use crate::{connect::is_in_image, failure::Failure};

const SERVER: &str = "rabbitmq-server";

/// Whether the command line is `rabbitmq-server`, as the program's name or as the image's command.
///
/// # Errors
/// If it has arguments, which would be Erlang's.
pub(crate) fn is_rabbitmq_server() -> Result<bool, Failure> {
    let is_server = |it: OsString| Path::new(&it).file_name().is_some_and(|it| it == SERVER);
    let searched = if is_in_image() { 2 } else { 1 };
    let Some(at) = env::args_os().take(searched).position(is_server) else {
        return Ok(false);
    };
    if env::args_os().len() > at + 1 {
        return Err(Failure::Usage(format!(
            "Tanda's {SERVER} takes no arguments; move Erlang's to \
             RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS and remove -detached, or use `tanda serve`"
        )));
    }
    Ok(true)
}

/// In the image, refuses a first argument that is neither a flag nor one of Tanda's commands.
pub(crate) fn refuse_other(is_command: impl FnOnce(&str) -> bool) -> Option<Failure> {
    let first = env::args_os().nth(1).filter(|_| is_in_image())?;
    let first = first.to_string_lossy();
    if first.starts_with('-') || first == "help" || is_command(&first) {
        return None;
    }
    // The rest of a script may have a password.
    let name = first
        .split([' ', '\t', '\n', '='])
        .next()
        .unwrap_or_default();
    Some(Failure::Usage(format!(
        "`{}` is not one of the commands that `tanda --help` lists, and this image runs no other. \
         Remove the container's `command`, which then is `tanda serve`; instead of a script for \
         RabbitMQ, create users and queues with load_definitions",
        escape_controls(&redact_url(name))
    )))
}
