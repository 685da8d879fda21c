//! A `tanda serve` process with its own environment, log file and temporary directory.

use std::{
    fs::{self, File},
    process::Command,
};

use rustix::process::{Pid, Signal};
use tanda_test_support::{
    BrokerProcess, LISTENERS, TempDir,
    http::{self, basic_auth},
};

use crate::cli::broker::{CommandOutput, run, tanda};

/// The working directory and `TMPDIR` of a broker; removed when dropped.
pub(super) struct Home(pub(super) TempDir);

impl Home {
    pub(super) fn new() -> Self {
        let dir = TempDir::new();
        fs::create_dir(dir.join("tmp")).unwrap();
        Self(dir)
    }

    /// `tanda serve` on free ports of `host`. SIGXFSZ is ignored, so that writes can fail.
    pub(super) fn command(&self, host: &str, options: &str, env: &[(&str, &str)]) -> Command {
        let mut command = Command::new("/bin/sh");
        command.args([
            "-c",
            "trap '' XFSZ; exec \"$@\"",
            "sh",
            env!("CARGO_BIN_EXE_tanda"),
        ]);
        command.arg("serve").args(options.split_whitespace());
        command.args(LISTENERS.map(|name| format!("--{name}={host}:0")));
        command.current_dir(self.0.path()).env_clear();
        command
            .env("TMPDIR", self.0.join("tmp"))
            .envs(env.iter().copied());
        command
    }

    pub(super) fn serve(&self, options: &str, env: &[(&str, &str)]) -> Process {
        let host = if options.contains("0.0.0.0") {
            "0.0.0.0"
        } else {
            "127.0.0.1"
        };
        let mut command = self.command(host, options, env);
        command.stderr(File::create(self.0.join("log")).unwrap());
        let started = BrokerProcess::start(&mut command);
        Process(started.unwrap_or_else(|error| panic!("{error}: {}", self.log())))
    }

    pub(super) fn log(&self) -> String {
        fs::read_to_string(self.0.join("log")).unwrap()
    }

    pub(super) fn temporary_entries(&self) -> usize {
        fs::read_dir(self.0.join("tmp")).unwrap().count()
    }
}

/// A broker that clients reach under any address of this machine.
pub(super) struct Process(BrokerProcess);

impl Process {
    pub(super) fn pid(&self) -> Pid {
        Pid::from_child(&self.0.child)
    }

    pub(super) fn address(&self, host: &str, listener: &str) -> String {
        format!("{host}:{}", self.0.address(listener).port())
    }

    /// Runs a client command that connects to `host`.
    pub(super) fn run(&self, host: &str, line: &str) -> CommandOutput {
        let mut command = tanda();
        command.args(line.split(' '));
        for listener in LISTENERS {
            let variable = format!("TANDA_{}", listener.to_uppercase());
            command.env(variable, self.address(host, listener));
        }
        run(command, b"")
    }

    /// The response to `METHOD PATH` under an unknown `Host`. `login` is empty or `user:password`.
    pub(super) fn http(
        &self,
        host: &str,
        request: &str,
        login: &str,
        body: &str,
    ) -> http::Response {
        let mut headers = "Host: broker.example\n".to_owned();
        headers.extend((!login.is_empty()).then(|| basic_auth(login)));
        http::send(self.address(host, "http"), request, &headers, body)
    }

    pub(super) fn status(&self, host: &str, request: &str, login: &str) -> u16 {
        self.http(host, request, login, "").status
    }

    pub(super) fn stop(mut self, signal: Signal) {
        assert!(self.0.stop(signal).success());
    }
}
