//! The dry runs of commands that destroy jobs.

use tanda_test_support::wait_until;

use super::{
    broker::{Broker, run, tanda},
    other_broker::Mock,
};

/// Each command, and what its dry run prints. `ID` stands for a job's ID.
const COMMANDS: [(&str, &str); 5] = [
    ("queue purge q", "would remove 2 jobs from q"),
    (
        "queue delete q",
        "would delete queue q with 2 jobs, and q.dlq with 0 jobs",
    ),
    (
        "batch cancel q b --tenant a --block",
        "would cancel batch b of q, and remove 1 pending job",
    ),
    ("job cancel q ID --force", "would cancel job ID of q"),
    ("vhost delete /", "would delete virtual host / with 2 jobs"),
];

#[test]
fn a_dry_run_counts_and_changes_nothing() {
    let broker = Broker::start();
    broker.ok("queue create q --batch-header batch");
    broker.ok("send q --tenant a --header batch=b first");
    let id = broker.ok("send q second");
    for (line, shown) in COMMANDS {
        let [line, shown] = [line, shown].map(|it| it.replace("ID", id.trim()));
        let line = format!("{line} --dry-run");
        wait_until(|| broker.ok(&line).trim() == shown);
        assert_eq!(broker.json(&line)["dry_run"], true, "{line}");
        let missing = line.replace(" q", " none").replace('/', "none");
        assert_eq!(broker.run(&missing).code, 3, "{missing}");
    }
    assert_eq!(broker.json("batch show q b --tenant a")["state"], "open");
    assert_eq!(
        broker.ok("consume q --ack --raw --count 2"),
        "first\nsecond\n"
    );
}

#[test]
fn a_dry_run_only_reads() {
    let mock = Mock::start();
    for (line, _) in COMMANDS {
        let line = line.replace("ID", "--idempotency-key k");
        let mut command = tanda();
        command
            .args(line.split(' '))
            .args(["--dry-run", "--http", &mock.address]);
        run(command, b"");
        let requests = mock.take_requests();
        let is_read = |it: &String| it.starts_with("GET ");
        assert!(
            !requests.is_empty() && requests.iter().all(is_read),
            "{line}: {requests:?}"
        );
    }
}
