//! Runs a page in an empty folder against a broker of its own.

use std::{
    fs::{self, File},
    os::unix::{fs::symlink, process::CommandExt},
    path::{Path, PathBuf},
    process::{Child, Command as Process, Stdio},
    time::{Duration, Instant},
};

use rustix::process::{Pid, Signal, kill_process_group};
use tanda_test_support::{PATIENCE, temp_path};

use super::{
    page::{Command, Page, Step},
    root,
    text::matches,
};
use crate::cli::broker::{Broker, TANDA, serve};

/// These are retried until their output matches the page, since background workers take time.
const READ_ONLY_COMMANDS: [&str; 8] = [
    "tanda status",
    "tanda queue dead-letters",
    "tanda queue explain",
    "tanda queue show",
    "tanda queue list",
    "tanda throttle",
    "tanda key list",
    "tanda acl show",
];

const POLL_INTERVAL: Duration = Duration::from_millis(10);

const DEFAULT_PORTS: [(&str, u16); 6] = [
    ("amqp", 5672),
    ("fila", 5555),
    ("firemq", 5673),
    ("amaquet", 7272),
    ("amaquet-native", 13378),
    ("http", 15672),
];

pub(super) fn run(page: &Page) {
    let data_dir = temp_path();
    let mut command = serve(&data_dir);
    command.env("TANDA_ATTENTION_THRESHOLD", "1s");
    command.env("TANDA_AMAQUET_NATIVE", "127.0.0.1:0");
    let broker = Broker::spawn(command, data_dir);
    let folder = folder(broker.data_dir());
    let mut shell = Shell {
        workers: Vec::new(),
        broker,
        folder,
    };
    for step in &page.steps {
        match step {
            Step::File { name, text } => {
                fs::write(shell.folder.join(name), shell.with_test_ports(text)).unwrap();
            }
            Step::Run(command) => shell.run(&page.path, command),
            Step::Start(command) => shell.start(&page.path, command),
        }
    }
    for worker in &shell.workers {
        worker.wait_for_output(&page.path);
    }
}

/// An empty folder, with the binary in a sibling folder.
fn folder(data_dir: &Path) -> PathBuf {
    let bin = data_dir.join("page-bin");
    fs::create_dir_all(&bin).unwrap();
    symlink(TANDA, bin.join("tanda")).unwrap();
    // A shell's background job ignores SIGINT, and Python would inherit that from the tests.
    let startup = "import signal\nsignal.signal(signal.SIGINT, signal.default_int_handler)\n";
    fs::write(bin.join("sitecustomize.py"), startup).unwrap();
    let folder = data_dir.join("page");
    fs::create_dir_all(&folder).unwrap();
    folder
}

/// Where the commands of a page run.
struct Shell {
    /// Dropped before the broker, so that they do not try to reconnect.
    workers: Vec<Worker>,
    broker: Broker,
    folder: PathBuf,
}

/// A command in the background.
struct Worker {
    line: String,
    expected: String,
    output: PathBuf,
    child: Child,
}

impl Shell {
    /// Replaces the default ports in `127.0.0.1:PORT` and in Python's `("127.0.0.1", PORT)`.
    fn with_test_ports(&self, text: &str) -> String {
        let mut parts = text.split("127.0.0.1");
        let first = parts.next().unwrap().to_owned();
        parts.fold(first, |done, part| {
            let rest = part.trim_start_matches([':', '"', ',', ' ']);
            let port = rest.split(|c: char| !c.is_ascii_digit()).next().unwrap();
            // Any other port could belong to a broker that the test did not start.
            let found = DEFAULT_PORTS.iter().find(|it| port.parse() == Ok(it.1));
            let (listener, _) = found.unwrap_or_else(|| panic!("name a default port in {text:?}"));
            let actual = self.broker.process.address(listener).port().to_string();
            done + "127.0.0.1" + &part.replacen(port, &actual, 1)
        })
    }

    fn process(&self, line: &str, output: &Path) -> Process {
        let bin = self.broker.data_dir().join("page-bin");
        let clients = root().join("target/clients/bin");
        let path = std::env::var("PATH").unwrap();
        let imports = [bin.clone(), root().join("sdk/python/src")];
        let mut process = self.broker.command_of("sh");
        let file = File::create(output).unwrap();
        process
            .arg("-c")
            .arg(self.with_test_ports(line))
            .env(
                "PATH",
                format!("{}:{}:{path}", bin.display(), clients.display()),
            )
            .env("PYTHONPATH", std::env::join_paths(imports).unwrap())
            .env("PYTHONDONTWRITEBYTECODE", "1")
            .env("no_proxy", "127.0.0.1")
            .env("PYTHONUNBUFFERED", "1")
            .env("TANDA_AMAQUET", self.broker.address("amaquet"))
            .current_dir(&self.folder)
            .stdin(Stdio::null())
            .stdout(file.try_clone().unwrap())
            .stderr(file);
        process
    }

    fn run(&self, page: &str, command: &Command) {
        let is_look = READ_ONLY_COMMANDS
            .iter()
            .any(|look| command.line.starts_with(look));
        let begun = Instant::now();
        loop {
            let (is_success, shown) = self.show(&command.line);
            let is_right = if command.shown.is_empty() {
                is_success && shown.is_empty()
            } else {
                matches(&command.shown, &shown)
            };
            if is_right {
                return;
            }
            assert!(
                is_look && begun.elapsed() < PATIENCE,
                "{page}: $ {}\n--- the page shows\n{}--- the command shows\n{shown}---",
                command.line,
                command.shown,
            );
        }
    }

    fn show(&self, line: &str) -> (bool, String) {
        let output = self.broker.data_dir().join("page-output");
        let status = self.process(line, &output).status().unwrap();
        (status.success(), fs::read_to_string(output).unwrap())
    }

    fn start(&mut self, page: &str, command: &Command) {
        let name = format!("page-worker-{}", self.workers.len());
        let output = self.broker.data_dir().join(name);
        let interrupted = command.shown.strip_suffix("^C\n");
        // Without `exec`, the shell could exit before the command that SIGINT stops.
        let line = [interrupted.map_or("", |_| "exec "), &command.line].concat();
        // A separate process group, so that everything the line starts can be killed.
        let child = self
            .process(&line, &output)
            .process_group(0)
            .spawn()
            .unwrap();
        let worker = Worker {
            line: command.line.clone(),
            expected: interrupted.unwrap_or(&command.shown).to_owned(),
            output,
            child,
        };
        if interrupted.is_some() {
            worker.interrupt(page);
        } else {
            self.workers.push(worker);
        }
    }
}

impl Worker {
    fn wait_for_output(&self, page: &str) {
        let begun = Instant::now();
        loop {
            let shown = fs::read_to_string(&self.output).unwrap();
            if self.expected.is_empty() || matches(&self.expected, &shown) {
                return;
            }
            assert!(
                begun.elapsed() < PATIENCE,
                "{page}: $ {}\n--- the page shows\n{}--- the worker shows\n{shown}---",
                self.line,
                self.expected,
            );
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Sends SIGINT once the output is complete, and lets the worker settle its messages.
    fn interrupt(mut self, page: &str) {
        self.wait_for_output(page);
        let group = Pid::from_child(&self.child);
        kill_process_group(group, Signal::INT).unwrap();
        let begun = Instant::now();
        while self.child.try_wait().unwrap().is_none() {
            assert!(
                begun.elapsed() < PATIENCE,
                "{page}: $ {} ignores Ctrl-C",
                self.line
            );
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        let group = Pid::from_child(&self.child);
        // The first signal makes `tanda consume` finish running commands, the second kills them.
        // Its parent shell may exit first.
        while kill_process_group(group, Signal::TERM).is_ok() {
            drop(self.child.try_wait());
            std::thread::yield_now();
        }
        drop(self.child.wait());
    }
}
