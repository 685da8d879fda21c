//! Finds what the source uses that Tanda lacks or does differently.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use tanda_text::counted;

use super::{
    behaviour::Version,
    document::COMPONENTS,
    finding::{Finding, finding},
    patterns::{delay_queues, inexact_bindings, temporary_queues},
    report::Report,
};
use crate::commands::migrate::{
    api::{Queue, Queues, list, name_in, text},
    drain::{Drain, Evidence},
    error::Error,
    routes::Routes,
    source::Source,
};

/// Without the prefix `rabbitmq_`.
const BUILT_IN_PLUGINS: [&str; 8] = [
    "management",
    "management_agent",
    "web_dispatch",
    "prometheus",
    "consistent_hash_exchange",
    "delayed_message_exchange",
    "auth_mechanism_ssl",
    "auth_backend_oauth2",
];

type QueueRule = (fn(&Queue) -> bool, &'static str);

/// What the move itself changes.
const MOVE_RULES: [QueueRule; 4] = [
    (
        |it| it.setting("message-ttl").is_some(),
        "the TTL of a moved message starts again",
    ),
    (
        |it| it.dead_letter_exchange().is_some() && it.setting("dead-letter-routing-key").is_none(),
        "a moved message loses its BCC keys, so these queues dead-letter it without those routes",
    ),
    (
        |it| it.setting("expires").is_some(),
        "these queues expire on Tanda too, with their moved messages, unless a client uses them \
         after the migration; start their consumers on Tanda first",
    ),
    (
        |it| it.auto_delete && it.has_consumers_by_declaration() != Some(false),
        "auto-delete queues in use are not imported, and the source deletes their messages when \
         their consumers leave",
    ),
];

const RABBITMQ_RULES: [QueueRule; 3] = [
    (
        |it| it.kind == "quorum",
        "a quorum queue is replicated only if Tanda is a cluster, and counts deliveries from 0",
    ),
    (
        |it| {
            it.kind == "quorum"
                && it
                    .setting("overflow")
                    .is_some_and(|it| it == "reject-publish-dlx")
        },
        "with reject-publish-dlx, a full quorum queue rejects the new message, not the oldest",
    ),
    (
        |it| {
            it.kind == "quorum"
                && it
                    .setting("single-active-consumer")
                    .is_some_and(|it| it == true)
        },
        "a consumer with a higher priority does not replace the single active one",
    ),
];

pub(super) struct Survey<'a> {
    pub(super) source: &'a Source,
    pub(super) queues: &'a Queues,
    pub(super) on_tanda: &'a Queues,
    pub(super) drain: &'a Drain,
    pub(super) definitions: &'a Value,
    pub(super) report: &'a mut Report,
}

impl Survey<'_> {
    pub(super) async fn run(&mut self) -> Result<(), Error> {
        self.count_messages();
        self.check_patterns().await?;
        self.apply(&MOVE_RULES);
        if !self.source.is_rabbitmq() {
            let text = "a message of another protocol becomes an AMQP message";
            self.report.differs.push(text.to_owned().into());
            let texts = [
                "API keys, key-value data, the runtime configuration, and delayed messages until \
                 they are due",
                "any queue with a job whose tenant or weight is not in a header",
            ];
            (self.report.cannot_move).extend(texts.map(|it| Finding::from(it.to_owned())));
            return Ok(());
        }
        let version = Version::parse(text(&self.source.overview, "rabbitmq_version"));
        let differences = version.differences(&self.report.target_compatibility, self.queues);
        self.report.differs.extend(differences);
        self.apply(&RABBITMQ_RULES);
        self.check_definitions();
        let nodes = self.read_list("/api/nodes", "enabled_plugins").await?;
        self.check_plugins(&nodes);
        let connections = self
            .read_list("/api/connections", "protocol,user,vhost")
            .await?;
        self.check_clients(&connections);
        Ok(())
    }

    async fn check_patterns(&mut self) -> Result<(), Error> {
        let (at_source, on_tanda) = (self.queues, self.on_tanda);
        let evidence = Evidence {
            at_source,
            on_tanda,
            routes: &Routes::read(&self.source.api, at_source).await?,
        };
        let differs = &mut self.report.differs;
        differs.extend(delay_queues(self.drain, &evidence));
        if at_source.values().any(Queue::is_temporary) {
            let columns = "columns=vhost,source,destination,destination_type";
            let bindings = self.source.api.list("bindings", columns).await?;
            differs.extend(temporary_queues(at_source, &bindings));
        }
        let is_consumed = |it: &Queue| it.has_consumers_by_declaration() == Some(true);
        if at_source.values().any(is_consumed) {
            differs.push(
                "the source does not list RPC callers that use direct reply-to; if you have any, \
                 run their servers on both brokers until the callers have moved"
                    .to_owned()
                    .into(),
            );
        }
        Ok(())
    }

    /// Hosted brokers hide some lists.
    async fn read_list(&mut self, path: &str, columns: &str) -> Result<Vec<Value>, Error> {
        match self
            .source
            .api
            .read(&format!("{path}?columns={columns}"))
            .await
        {
            Err(Error::Permanent(cause) | Error::NotFound(cause)) => {
                let text = format!("plugins or clients may be missing from this list: {cause}");
                self.report.cannot_move.push(text.into());
                Ok(Vec::new())
            }
            result => result,
        }
    }

    fn count_messages(&mut self) {
        let mut by_obstacle = BTreeMap::<_, Vec<_>>::new();
        for queue in self.queues.values() {
            by_obstacle.entry(queue.obstacle()).or_default().push(queue);
        }
        for (obstacle, queues) in by_obstacle {
            let total = counted(queues.len() as u64, "queue");
            let Some(obstacle) = obstacle else {
                let ready: Option<u64> = queues.iter().map(|it| Some(it.counts?.ready)).sum();
                let delayed = |it: &&Queue| Some(it.uncounted_delayed(it.counts?.ready));
                let delayed: u64 = queues.iter().filter_map(delayed).sum();
                let ready = ready.map(|it| counted(it, "ready message"));
                self.report
                    .works
                    .push(Finding::from(match (ready, delayed) {
                        (Some(ready), 0) => format!("{total} with {ready}"),
                        (Some(ready), _) => {
                            format!(
                                "{total} with {ready} and {}",
                                counted(delayed, "delayed message")
                            )
                        }
                        (None, _) => format!("{total}, of which the source does not count all"),
                    }));
                continue;
            };
            let (text, names) = (format!("{total}, because {obstacle}"), queues.iter());
            self.report
                .cannot_move
                .extend(finding(&text, names.map(|it| &it.id)));
        }
    }

    fn apply(&mut self, rules: &[QueueRule]) {
        for (applies, text) in rules {
            let queues = self
                .queues
                .values()
                .filter(|it| it.obstacle().is_none() && applies(it));
            self.report
                .differs
                .extend(finding(text, queues.map(|it| &it.id)));
        }
    }

    fn check_definitions(&mut self) {
        let exchanges = |kind: &'static str| {
            let all = list(self.definitions, "exchanges").iter();
            all.filter(move |it| text(it, "type") == kind)
                .map(|it| name_in(it, "name"))
        };
        self.report.differs.extend(finding(
            "a consistent-hash exchange selects other queues, so drain them first if order matters",
            exchanges("x-consistent-hash"),
        ));
        self.report.cannot_move.extend(finding(
            "messages inside a delayed exchange, which no count includes; keep the migration \
             running until they are due",
            exchanges("x-delayed-message"),
        ));
        (self.report.differs).extend(inexact_bindings(self.definitions));
        let parameters = list(self.definitions, "parameters").iter();
        let parameters = parameters
            .filter(|it| !COMPONENTS.contains(&text(it, "component")))
            .map(|it| format!("{} {}", text(it, "component"), name_in(it, "name")));
        self.report
            .cannot_move
            .extend(finding("parameters of plugins", parameters));
    }

    fn check_plugins(&mut self, nodes: &[Value]) {
        let plugins = nodes.iter().flat_map(|it| list(it, "enabled_plugins"));
        let (built_in, missing): (BTreeSet<_>, _) = plugins
            .filter_map(Value::as_str)
            .partition(|it| BUILT_IN_PLUGINS.contains(&it.trim_start_matches("rabbitmq_")));
        let text = "plugins that are built in, apart from their settings in rabbitmq.conf";
        self.report.works.extend(finding(text, built_in));
        self.report.cannot_move.extend(finding("plugins", missing));
    }

    fn check_clients(&mut self, connections: &[Value]) {
        let vhost = self.source.api.vhost.as_deref();
        let mut users = BTreeMap::<_, Vec<_>>::new();
        for connection in connections {
            // Plugins open direct connections, and a new connection has no protocol yet.
            let protocol = text(connection, "protocol");
            let is_client = !protocol.is_empty() && !protocol.starts_with("Direct");
            if is_client && vhost.is_none_or(|vhost| vhost == text(connection, "vhost")) {
                users
                    .entry(protocol)
                    .or_default()
                    .push(text(connection, "user"));
            }
        }
        for (protocol, users) in users {
            let connections = counted(users.len() as u64, &format!("{protocol} connection"));
            let section = match protocol.starts_with("AMQP 0-9") {
                true => &mut self.report.works,
                false => &mut self.report.cannot_move,
            };
            let text = format!("{connections}, logged in as");
            section.extend(finding(&text, BTreeSet::from_iter(users)));
        }
    }
}
