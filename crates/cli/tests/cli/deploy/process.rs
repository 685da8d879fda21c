//! A `tanda serve` process with its own environment, log file and temporary directory.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{BufRead, BufReader, Read, Write},
    net::{SocketAddr, TcpStream},
    path::PathBuf,
    process::{Child, Command, Stdio},
    time::Duration,
};

use data_encoding::BASE64;
use rustix::process::{Pid, Signal, kill_process};

use crate::cli::broker::{CommandOutput, new_dir, run, tanda};

pub(super) const LISTENERS: [&str; 5] = ["fila", "amqp", "firemq", "amaquet", "http"];

/// The working directory and `TMPDIR` of a broker; removed when dropped.
pub(super) struct Home(pub(super) PathBuf);

impl Home {
    pub(super) fn new() -> Self {
        let path = new_dir();
        fs::create_dir_all(path.join("tmp")).unwrap();
        Self(path)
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
        command.current_dir(&self.0).env_clear();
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
        let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let ports = lines.map_while(|line| {
            let line = line.unwrap();
            let (name, address) = line.split_once(" listening on ")?;
            Some((
                name.to_owned(),
                address.parse::<SocketAddr>().unwrap().port(),
            ))
        });
        let process = Process {
            ports: ports.collect(),
            child,
        };
        assert_eq!(process.ports.len(), LISTENERS.len(), "{}", self.log());
        process
    }

    pub(super) fn log(&self) -> String {
        fs::read_to_string(self.0.join("log")).unwrap()
    }

    pub(super) fn temporary_entries(&self) -> usize {
        fs::read_dir(self.0.join("tmp")).unwrap().count()
    }
}

impl Drop for Home {
    fn drop(&mut self) {
        drop(fs::remove_dir_all(&self.0));
    }
}

/// Killed when dropped.
pub(super) struct Process {
    child: Child,
    ports: BTreeMap<String, u16>,
}

impl Process {
    pub(super) fn pid(&self) -> Pid {
        Pid::from_child(&self.child)
    }

    pub(super) fn address(&self, host: &str, listener: &str) -> String {
        format!("{host}:{}", self.ports[listener])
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
    pub(super) fn http(&self, host: &str, request: &str, login: &str, body: &str) -> String {
        let mut stream = TcpStream::connect(self.address(host, "http")).unwrap();
        stream
            .set_read_timeout(Some(Duration::from_secs(60)))
            .unwrap();
        let login = match login {
            "" => String::new(),
            _ => format!(
                "Authorization: Basic {}\r\n",
                BASE64.encode(login.as_bytes())
            ),
        };
        let request = format!(
            "{request} HTTP/1.1\r\nHost: broker.example\r\nConnection: close\r\n{login}\
             Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        stream.write_all(request.as_bytes()).unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        response
    }

    pub(super) fn status(&self, host: &str, request: &str, login: &str) -> u16 {
        self.http(host, request, login, "")[9..12].parse().unwrap()
    }

    pub(super) fn stop(mut self, signal: Signal) {
        kill_process(self.pid(), signal).unwrap();
        assert!(self.child.wait().unwrap().success());
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}
