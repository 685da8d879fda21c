//! Compares the behaviour of a RabbitMQ version with that of Tanda's `compatibility`.

use super::finding::{Finding, finding};
use crate::commands::migrate::api::Queues;

const RABBITMQ_3: &str = "rabbitmq-3.12";

/// What differs from RabbitMQ 4.4 with any `compatibility`.
const SINCE_4_4: [&str; 2] = [
    "RabbitMQ 4.4 and later need compatibility = \"rabbitmq-4.3\", with which Tanda announces \
     4.3.0 and ignores x-name-prefix",
    "x-opt-delivery-time also delays a message in a classic queue, and its TTL starts when it is \
     due",
];

/// The numbers of a RabbitMQ version.
pub(super) struct Version(Vec<u32>);

impl Version {
    pub(super) fn parse(text: &str) -> Self {
        let numbers = text.split(['.', '-', '+']).map_while(|it| it.parse().ok());
        Self(numbers.collect())
    }

    /// The value with which Tanda behaves most like this version.
    pub(super) fn compatibility(&self) -> &'static str {
        match self.0.as_slice() {
            [..=3, ..] => RABBITMQ_3,
            numbers if numbers >= [4, 3].as_slice() => "rabbitmq-4.3",
            _ => "rabbitmq-4.1",
        }
    }

    /// What differs between this version and a target with this `compatibility`.
    pub(super) fn differences(&self, compatibility: &str, queues: &Queues) -> Vec<Finding> {
        let (was_3, is_3) = (
            self.compatibility() == RABBITMQ_3,
            compatibility == RABBITMQ_3,
        );
        let quorum = || queues.values().filter(|it| it.kind == "quorum");
        let mut findings = Vec::new();
        if was_3 != is_3 {
            let (limit, priorities) = match was_3 {
                true => (
                    "these quorum queues gain a delivery limit of 20, after which a message is \
                     dead-lettered or dropped",
                    "these quorum queues no longer ignore the priorities of messages",
                ),
                false => (
                    "these quorum queues lose their default delivery limit of 20",
                    "these quorum queues ignore the priorities of messages",
                ),
            };
            let unlimited = quorum().filter(|it| it.setting("delivery-limit").is_none());
            findings.extend(finding(limit, unlimited.map(|it| &it.id)));
            findings.extend(finding(priorities, quorum().map(|it| &it.id)));
        }
        if was_3 {
            let unlimited = quorum().filter(|it| it.setting("delivery-limit").is_none());
            findings.extend(finding(
                "a requeued message returns to its position, not to the back of these queues",
                unlimited.map(|it| &it.id),
            ));
        }
        if self.0.as_slice() >= [4, 4].as_slice() {
            findings.extend(SINCE_4_4.map(|it| Finding::from(it.to_owned())));
            findings.extend(finding(
                "a message with x-opt-delivery-time moves only once it is due, and --finish fails \
                 while one remains in these queues",
                quorum().map(|it| &it.id),
            ));
        }
        // RabbitMQ 3.13.3 restored the behaviour of 3.12.
        let counted = was_3 && !matches!(self.0.as_slice(), [3, 13, ..=2, ..]);
        let text = match (counted, is_3) {
            (true, false) => {
                "x-death stops counting when a client republishes a message, so a retry loop that \
                 waits for a count never ends"
            }
            (false, true) => "x-death continues its counts when a client republishes a message",
            _ => return findings,
        };
        findings.push(text.to_owned().into());
        findings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compatibility_follows_the_source_version() {
        for (expected, versions) in [
            ("rabbitmq-3.12", ["3.8.35", "3.12.13", "3.13.7"]),
            ("rabbitmq-4.1", ["4.0.9", "4.2.5+1.g2", ""]),
            ("rabbitmq-4.3", ["4.3.0-rc.1", "4.10.1", "5.0.0"]),
        ] {
            for version in versions {
                assert_eq!(Version::parse(version).compatibility(), expected);
            }
        }
    }

    #[test]
    fn the_mode_and_the_differences_of_4_4_are_reported() {
        let report = |version| {
            let version = Version::parse(version);
            let findings = version.differences(version.compatibility(), &Queues::new());
            Vec::from_iter(findings.iter().map(Finding::to_string)).join("; ")
        };
        assert_eq!(report("4.3.9"), "");
        for version in ["4.4.0-rc.1", "4.4.2", "4.10.0", "5.0.0"] {
            let mode = Version::parse(version).compatibility();
            let report = report(version);
            assert!(report.contains(&format!("= {mode:?}")), "{report}");
            assert!(report.contains("x-opt-delivery-time"), "{report}");
        }
    }

    #[test]
    fn only_a_change_of_x_death_is_reported() {
        for (version, compatibility, expected) in [
            ("3.12.13", "rabbitmq-3.12", None),
            ("3.12.13", "rabbitmq-4.1", Some("stops")),
            ("3.13.2", "rabbitmq-3.12", Some("continues")),
            ("3.13.2", "tanda", None),
            ("3.13.3", "rabbitmq-3.12", None),
            ("3.13.3", "tanda", Some("stops")),
            ("4.0.5", "rabbitmq-3.12", Some("continues")),
            ("4.0.5", "rabbitmq-4.1", None),
        ] {
            let findings = Version::parse(version).differences(compatibility, &Queues::new());
            let first = findings.first().map(Finding::to_string);
            let verb = first.as_ref().and_then(|it| it.split(' ').nth(1));
            assert_eq!(verb, expected, "{version} on {compatibility}");
        }
    }
}
