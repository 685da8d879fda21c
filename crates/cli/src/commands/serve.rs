//! `tanda serve`.

use std::{process::ExitCode, sync::mpsc, thread, time::Duration};

use tanda_runtime::config::LogFormat;

use crate::{args::config_args::ConfigArgs, text::note_lines};

pub(crate) fn run(args: &ConfigArgs) -> ExitCode {
    let (loaded, notes) = match args.load_with_notes() {
        Ok(it) => it,
        Err(error) => {
            note_lines(error);
            return ExitCode::FAILURE;
        }
    };
    let format = loaded.config.log_format;
    match tanda_server::run(loaded, &notes) {
        Ok(()) => ExitCode::SUCCESS,
        // The log has the error, and a line of text would break its reader.
        Err(_) if format == LogFormat::Json => ExitCode::FAILURE,
        Err(error) => {
            report(error.to_string());
            ExitCode::FAILURE
        }
    }
}

/// Prints the final error, but returns after a second even if nobody reads standard error.
fn report(error: String) {
    let (done, printed) = mpsc::channel::<()>();
    let text = error.clone();
    let printer = thread::Builder::new().spawn(move || {
        note_lines(text);
        drop(done);
    });
    match printer {
        Ok(_) => printed.recv_timeout(Duration::from_secs(1)).unwrap_or(()),
        Err(_) => note_lines(error),
    }
}
