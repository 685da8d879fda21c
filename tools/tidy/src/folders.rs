//! The children of some modules form layers: each imports only from those below it.
//!
//! A name that a `lib.rs` or `mod.rs` imports belongs to the module that it comes from. The items
//! that a `mod.rs` defines are above all its modules. Test code is not checked.

use crate::Finding;
use crate::imports::{ENGINE_SOURCES, Import, Module, modules};
use crate::tree::SourceFile;

/// All enforced orders.
pub const ORDERS: &[Order] = &[
    ENGINE,
    LEADER,
    CLI,
    CLI_COMMANDS,
    RUNTIME,
    LOGIN,
    MANAGEMENT,
    HTTP,
    ENDPOINTS,
];

/// The layers within one module.
#[derive(Clone, Copy, Debug)]
pub struct Order {
    /// The crate's source folder.
    pub sources: &'static str,
    /// The module's path from the crate root.
    pub parent: &'static [&'static str],
    /// Its child modules, bottom first.
    pub children: &'static [&'static str],
    /// Whether the unlisted children form a top layer, in which none imports from another.
    pub has_independent_children: bool,
}

/// The engine's top-level folders.
pub const ENGINE: Order = Order {
    sources: ENGINE_SOURCES,
    has_independent_children: false,
    parent: &[],
    children: &[
        "storage", "record", "throttle", "state", "replica", "leader",
    ],
};

/// The CLI's top-level modules.
pub const CLI: Order = Order {
    sources: "crates/cli/src/",
    has_independent_children: false,
    parent: &[],
    children: &[
        "text",
        "failure",
        "output",
        "input",
        "connect",
        "image",
        "help",
        "args",
        "resources",
        "commands",
        "command_line",
    ],
};

/// The CLI's commands.
pub const CLI_COMMANDS: Order = Order {
    sources: CLI.sources,
    has_independent_children: true,
    parent: &["commands"],
    children: &[],
};

/// The modules of `leader`.
pub const LEADER: Order = Order {
    sources: ENGINE_SOURCES,
    has_independent_children: false,
    parent: &["leader"],
    children: &[
        "context",
        "x_death",
        "deferred",
        "policy",
        "queue",
        "paging",
        "quota",
        "pressure",
        "metrics",
        "agenda",
        "history",
        "store",
        "cleanup",
        "classify",
        "throttle",
        "consumers",
        "core",
        "watch",
        "routing",
        "delivery",
        "settle",
        "timers",
        "enqueue",
        "dead_letter",
        "kv",
        "reconfigure",
        "catalog",
        "publish",
        "transaction",
        "schedules",
        "inspect",
        "script",
        "attach",
        "activate",
        "groups",
        "job_batches",
        "reports",
        "admin",
        "host",
        "engine",
    ],
};

/// The top-level modules of `runtime`.
pub const RUNTIME: Order = Order {
    sources: "crates/runtime/src/",
    has_independent_children: false,
    parent: &[],
    children: &[
        "host",
        "credentials",
        "config",
        "logging",
        "storage",
        "clock",
        "listen",
        "cluster",
        "shard",
        "settings",
        "startup",
        "client",
        "registry",
        "login",
        "recovery",
    ],
};

/// The modules of `login`.
pub const LOGIN: Order = Order {
    parent: &["login"],
    children: &[
        "event_log",
        "audit",
        "keyed_semaphore",
        "keys",
        "oauth",
        "users",
    ],
    ..RUNTIME
};

/// The top-level modules of `management`.
pub const MANAGEMENT: Order = Order {
    sources: "crates/management/src/",
    has_independent_children: false,
    parent: &[],
    children: &[
        "blocking",
        "collections",
        "json_text",
        "admin",
        "arguments",
        "queue_config",
        "listing",
        "dead_letter_route",
        "schedule_replacement",
        "settings",
        "definitions",
        "explain",
        "http",
    ],
};

/// The folders of the HTTP API.
pub const HTTP: Order = Order {
    parent: &["http"],
    children: &[
        "protocol",
        "deps",
        "cluster",
        "principal",
        "queries",
        "monitor",
        "prometheus",
        "state",
        "peers",
        "auth",
        "buffered_body",
        "condition",
        "route_table",
        "access",
        "views",
        "endpoints",
        "server",
    ],
    ..MANAGEMENT
};

/// No endpoint imports from another.
pub const ENDPOINTS: Order = Order {
    parent: &["http", "endpoints"],
    children: &[],
    has_independent_children: true,
    ..MANAGEMENT
};

impl Order {
    /// Every child module is listed, and imports nothing from a later one.
    #[must_use]
    pub fn check(&self, files: &[SourceFile]) -> Vec<Finding> {
        let modules = modules(self.sources, files);
        let mut ancestors: Vec<_> = modules
            .iter()
            .filter(|it| self.parent.starts_with(&it.path))
            .map(|it| (it, it.imports()))
            .collect();
        ancestors.sort_by_key(|(module, _)| module.path.len());
        let mut findings = Vec::new();
        if !modules.iter().any(|module| module.path == self.parent) {
            let what = format!("no module {:?}; update tidy's folders.rs", self.parent);
            findings.push(Finding::whole(self.sources, what));
        }
        for module in &modules {
            let Some(own) = module.path.strip_prefix(self.parent).and_then(layer_of) else {
                continue;
            };
            if self.rank(own).is_none() && !self.has_independent_children {
                let what = format!("the module {own} has no layer; add it to tidy's folders.rs");
                findings.push(Finding::whole(module.file, what));
                continue;
            }
            for import in module.imports() {
                let path = ancestors.iter().fold(import.path, resolve);
                if self.is_forbidden(&path, own, &modules) {
                    let what = format!(
                        "{own} may not use crate::{}; move the item to a lower layer of tidy's \
                         folders.rs",
                        path.join("::")
                    );
                    findings.push(Finding::at(module.file, import.line, what));
                }
            }
        }
        findings
    }

    fn rank(&self, child: &str) -> Option<usize> {
        self.children.iter().position(|it| *it == child)
    }

    fn is_forbidden(&self, path: &[&str], own: &str, modules: &[Module<'_>]) -> bool {
        match path.strip_prefix(self.parent).map(layer_of) {
            None => false,
            // Importing the parent, or `*` from it, would hide which children are used.
            Some(None) => true,
            Some(Some(name)) if name == own => false,
            Some(Some(name)) => match self.rank(name) {
                Some(rank) => self.rank(own).is_some_and(|own| rank > own),
                // A name in the crate root may be another crate.
                None => !self.parent.is_empty() || modules.iter().any(|it| it.path == [name]),
            },
        }
    }
}

/// The layer of a path below an order's parent.
fn layer_of<'a>(path: &[&'a str]) -> Option<&'a str> {
    match path {
        // These counters are a field of the engine's `Queue`.
        ["inspect", "activity", ..] => Some("queue"),
        _ => path.first().copied(),
    }
}

/// Replaces a name that `module` imports with the path that it comes from.
fn resolve<'a>(
    path: Vec<&'a str>,
    (module, imports): &(&Module<'a>, Vec<Import<'a>>),
) -> Vec<&'a str> {
    if let Some([name, rest @ ..]) = path.strip_prefix(module.path.as_slice())
        && let Some(import) = imports.iter().find(|it| it.name == *name)
    {
        return [import.path.as_slice(), rest].concat();
    }
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIB: &str = "mod record;\npub use record::ids::Id;\npub use leader::{\n    Engine, \
                       cleanup::Garbage,\n};\npub use tanda_base::Millis;\n";

    fn check(order: Order, sources: &[(&str, &str)]) -> Vec<Finding> {
        let all = sources.iter().chain(&[("lib.rs", LIB)]);
        let files =
            all.map(|(path, text)| SourceFile::new(&format!("{ENGINE_SOURCES}{path}"), text));
        order.check(&files.collect::<Vec<_>>())
    }

    #[test]
    fn downward_imports_are_allowed() {
        let text = "use crate::record::{Kind, leader};\nuse crate::state::State;\n\
                    use crate::{Id, Millis, record::{Request, leader}};\nuse super::leader;\n";
        assert_eq!(check(ENGINE, &[("state/queue.rs", text)]), []);
    }

    #[test]
    fn upward_imports_are_found() {
        for import in [
            "use crate::leader::Cx;",
            "use crate::Engine;",
            "use crate::{\n    Id,\n    Garbage,\n};",
            "use crate::{record::{A, B}, leader::Cx};",
            "use super::super::leader::Cx;",
            "fn f() { crate::leader::run() }",
        ] {
            let findings = check(
                ENGINE,
                &[("state/queue.rs", &format!("//! Head.\n{import}\n"))],
            );
            assert_eq!(findings.len(), 1, "{import}");
            assert_eq!(findings[0].line, 2, "{import}");
            assert!(findings[0].what.contains("may not use crate::leader"));
        }
    }

    #[test]
    fn modules_of_the_leader_are_ordered_through_any_path() {
        let order = Order {
            parent: &["leader"],
            children: &["queue", "publish", "cleanup"],
            ..LEADER
        };
        let parent = "use self::queue::Queue;\npub(crate) use cleanup::{Job as Task, Engine};\n";
        for (code, expected) in [
            ("use super::{Batch, super::queue::Lane};", 0),
            ("use crate::{Id, leader::{Queue, queue::{self, *}}};", 0),
            ("pub(in crate::leader) fn f(_: crate::state::State) {}", 0),
            ("use crate::leader::cleanup::Job;", 1),
            ("fn f() { super::super::cleanup::run::<u8>() }", 1),
            ("use crate::{leader::{queue::{A, B}, cleanup::C as D}};", 1),
            ("pub(crate) use crate::leader::Task;", 1),
            ("use crate::{Engine, Garbage};", 2),
            ("use crate::leader::DefinedInParent;", 1),
            ("use super::super::*;", 1),
            ("use crate::leader::{self, queue};", 1),
        ] {
            let sources = [("leader/mod.rs", parent), ("leader/publish/store.rs", code)];
            assert_eq!(check(order, &sources).len(), expected, "{code}");
        }
    }

    #[test]
    fn independent_children_import_only_from_listed_ones() {
        let order = Order {
            children: &["queue"],
            has_independent_children: true,
            ..LEADER
        };
        for (file, code, expected) in [
            ("leader/a/part.rs", "use super::{A, super::queue::Q};", 0),
            ("leader/a.rs", "use super::b::B;", 1),
            ("leader/b.rs", "use crate::leader::a::A;", 1),
            ("leader/queue.rs", "use super::a::A;", 1),
        ] {
            let sources = [("leader/mod.rs", ""), (file, code)];
            assert_eq!(check(order, &sources).len(), expected, "{code}");
        }
    }

    #[test]
    fn an_order_of_a_missing_module_is_found() {
        assert_eq!(check(LEADER, &[]).len(), 1);
    }

    #[test]
    fn comments_and_test_code_are_skipped() {
        let import = "use crate::Engine;\n";
        let text = "/// See [`crate::Engine`].\n#[cfg(test)]\nmod samples;\n\
                    #[cfg(test)]\nmod tests {\n    use crate::Engine;\n}\n\
                    use crate::Garbage;\n";
        let findings = check(
            ENGINE,
            &[
                ("record/mod.rs", text),
                ("record/samples.rs", import),
                ("record/ids/tests.rs", import),
            ],
        );
        let lines: Vec<usize> = findings.iter().map(|it| it.line).collect();
        assert_eq!(lines, [8]);
    }

    #[test]
    fn an_unlisted_folder_is_found() {
        let findings = check(ENGINE, &[("extra/mod.rs", "")]);
        assert_eq!(findings.len(), 1);
        assert!(findings[0].what.contains("extra has no layer"));
    }
}
