//! Starts the built binary as a broker and runs commands against it.

use std::{
    ffi::OsStr,
    fs,
    io::Write,
    path::{Path, PathBuf},
    process::{Command, ExitStatus, Stdio},
};

use rustix::process::Signal;
use serde_json::Value;
use tanda_test_support::{BrokerProcess, SCRIPT_TIME_LIMIT, on_free_ports, temp_path};

pub(crate) const TANDA: &str = env!("CARGO_BIN_EXE_tanda");

/// A running `tanda serve`; killed, and its data removed, when dropped.
pub(crate) struct Broker {
    pub(crate) process: BrokerProcess,
    data_dir: PathBuf,
    pub(crate) addr: String,
    pub(crate) http: String,
}

/// A command's exit code and output.
#[derive(Debug)]
pub(crate) struct CommandOutput {
    pub(crate) code: i32,
    pub(crate) out: String,
    pub(crate) err: String,
}

/// The binary, isolated from the test environment's variables.
pub(crate) fn tanda() -> Command {
    clean(TANDA)
}

/// `tanda serve` on free ports.
pub(crate) fn serve(data_dir: &Path) -> Command {
    let mut command = tanda();
    on_free_ports(&mut command).env("TANDA_LOG_LEVEL", "error");
    command.env("TANDA_SCRIPT_TIME_LIMIT", SCRIPT_TIME_LIMIT);
    command.args(["serve", "--data-dir"]).arg(data_dir);
    command
}

/// A command that inherits none of the variables that Tanda reads.
pub(crate) fn clean(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("TANDA_") {
            command.env_remove(name);
        }
    }
    command.stdin(Stdio::null());
    command
}

/// Runs a command to completion with `input` on its standard input.
pub(crate) fn run(mut command: Command, input: &[u8]) -> CommandOutput {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdin = child.stdin.take().unwrap();
    let input = input.to_vec();
    // A command that exits without reading its input closes the pipe.
    let feeder = std::thread::spawn(move || drop(stdin.write_all(&input)));
    let output = child.wait_with_output().unwrap();
    feeder.join().unwrap();
    CommandOutput {
        code: output.status.code().unwrap_or(-1),
        out: String::from_utf8(output.stdout).unwrap(),
        err: String::from_utf8(output.stderr).unwrap(),
    }
}

impl Broker {
    pub(crate) fn start() -> Self {
        Self::start_in(temp_path())
    }

    pub(crate) fn start_in(data_dir: PathBuf) -> Self {
        Self::start_with(data_dir, &[])
    }

    /// Starts a broker with extra options.
    pub(crate) fn start_with(data_dir: PathBuf, options: &[&str]) -> Self {
        let mut command = serve(&data_dir);
        command.args(options);
        Self::spawn(command, data_dir)
    }

    /// Runs a complete `serve` command and waits until the broker is ready.
    pub(crate) fn spawn(mut command: Command, data_dir: PathBuf) -> Self {
        let process = BrokerProcess::start(&mut command).unwrap();
        Self {
            addr: process.address("fila").to_string(),
            http: format!("http://{}", process.address("http")),
            process,
            data_dir,
        }
    }

    /// Sends SIGTERM and waits for the exit.
    pub(crate) fn terminate(&mut self) -> ExitStatus {
        self.process.stop(Signal::TERM)
    }

    pub(crate) fn signal(&self, signal: Signal) {
        self.process.signal(signal);
    }

    pub(crate) fn pid(&self) -> u32 {
        self.process.child.id()
    }

    /// `None` while the broker runs.
    pub(crate) fn exit_status(&mut self) -> Option<ExitStatus> {
        self.process.child.try_wait().unwrap()
    }

    /// Sends SIGKILL and restarts on the same data.
    pub(crate) fn kill_and_restart(&mut self) {
        self.process.kill();
        *self = Self::start_in(std::mem::take(&mut self.data_dir));
    }

    /// Stops the broker and starts another on the same data.
    pub(crate) fn stop_and_start(mut self, options: &[&str]) -> Self {
        self.process.kill();
        Self::start_with(std::mem::take(&mut self.data_dir), options)
    }

    /// Stops the broker, asserts that a restart fails, and returns the error output.
    pub(crate) fn refuses_to_start(mut self, options: &[&str]) -> String {
        self.process.kill();
        let mut command = serve(&self.data_dir);
        command.args(options);
        let ran = run(command, b"");
        assert_ne!(ran.code, 0, "{ran:?}");
        ran.err
    }

    /// The address of a listener.
    pub(crate) fn address(&self, name: &str) -> String {
        self.process.address(name).to_string()
    }

    pub(crate) fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    /// A command for `program`, with this broker's addresses in its environment.
    pub(crate) fn command_of(&self, program: &str) -> Command {
        let mut command = clean(program);
        command
            .env("TANDA_ADDR", &self.addr)
            .env("TANDA_HTTP", &self.http)
            .env("TANDA_FIREMQ", format!("fire://{}", self.address("firemq")));
        command
    }

    /// A command for this broker; the arguments are separated by spaces.
    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = self.command_of(TANDA);
        command.args(line.split_whitespace());
        command
    }

    pub(crate) fn run(&self, line: &str) -> CommandOutput {
        run(self.command(line), b"")
    }

    /// Runs a command that must succeed, and returns what it printed.
    pub(crate) fn ok(&self, line: &str) -> String {
        self.ok_with(line, "")
    }

    pub(crate) fn ok_with(&self, line: &str, input: &str) -> String {
        let ran = run(self.command(line), input.as_bytes());
        assert_eq!(ran.code, 0, "{line}: {ran:?}");
        ran.out
    }

    /// Runs a command that must succeed and print one JSON document.
    pub(crate) fn json(&self, line: &str) -> Value {
        let out = self.ok(&format!("{line} --json"));
        serde_json::from_str(&out).unwrap_or_else(|error| panic!("{line}: {error} in {out}"))
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        self.process.kill();
        drop(fs::remove_dir_all(&self.data_dir));
    }
}
