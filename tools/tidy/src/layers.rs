//! Dependency rules: the order of the layers, the crates that a deterministic layer must never
//! link, and the allowlist of ADR 0003. Dev-dependencies are not checked.

use crate::Finding;
use crate::workspace::Package;

/// A crate and the workspace crates it may depend on.
#[derive(Debug, Clone, Copy)]
pub struct Layer {
    /// Name of the package.
    pub name: &'static str,
    /// Workspace packages allowed as normal dependencies.
    pub may_use: &'static [&'static str],
    /// Below `server`: no runtime, sockets, files, clock or randomness of its own.
    pub deterministic: bool,
}

const fn pure(name: &'static str, may_use: &'static [&'static str]) -> Layer {
    Layer {
        name,
        may_use,
        deterministic: true,
    }
}

const fn outer(name: &'static str, may_use: &'static [&'static str]) -> Layer {
    Layer {
        name,
        may_use,
        deterministic: false,
    }
}

/// All crates, bottom first. `wal` deliberately knows nothing of the engine. The engine uses
/// `wire` only for the field tables and maps that messages carry verbatim, never for frames.
pub const LAYERS: &[Layer] = &[
    pure("tanda-wire", &[]),
    pure("tanda-base", &[]),
    pure("tanda-kv", &["tanda-base"]),
    pure("tanda-model", &["tanda-wire", "tanda-base", "tanda-kv"]),
    pure(
        "tanda-routing",
        &["tanda-wire", "tanda-base", "tanda-model"],
    ),
    pure(
        "tanda-engine",
        &[
            "tanda-wire",
            "tanda-base",
            "tanda-kv",
            "tanda-model",
            "tanda-routing",
        ],
    ),
    pure("tanda-wal", &["tanda-base"]),
    pure("tanda-session", &["tanda-wire", "tanda-model"]),
    pure("tanda-node", &["tanda-model", "tanda-engine", "tanda-wal"]),
    pure("tanda-consensus", &[]),
    pure(
        "tanda-forward",
        &["tanda-base", "tanda-model", "tanda-routing"],
    ),
    pure(
        "tanda-cluster",
        &[
            "tanda-model",
            "tanda-engine",
            "tanda-wal",
            "tanda-node",
            "tanda-consensus",
            "tanda-forward",
        ],
    ),
    outer("tanda-amqp-client", &["tanda-wire"]),
    outer("tanda-script", &[]),
    outer("tanda-http", &[]),
    outer("tanda-text", &[]),
    outer("tanda-api", &[]),
    outer(
        "tanda-runtime",
        &[
            "tanda-node",
            "tanda-cluster",
            "tanda-session",
            "tanda-model",
            "tanda-engine",
            "tanda-wal",
            "tanda-wire",
            "tanda-script",
            "tanda-text",
            "tanda-http",
            "tanda-api",
        ],
    ),
    outer(
        "tanda-management",
        &[
            "tanda-runtime",
            "tanda-node",
            "tanda-cluster",
            "tanda-session",
            "tanda-model",
            "tanda-engine",
            "tanda-wire",
            "tanda-script",
            "tanda-text",
            "tanda-api",
        ],
    ),
    outer(
        "tanda-server",
        &[
            "tanda-runtime",
            "tanda-management",
            "tanda-node",
            "tanda-cluster",
            "tanda-session",
            "tanda-model",
            "tanda-wal",
            "tanda-wire",
            "tanda-text",
            "tanda-api",
        ],
    ),
    outer("tanda-client", &["tanda-wire", "tanda-http", "tanda-api"]),
    outer(
        "tanda-cli",
        &[
            "tanda-wire",
            "tanda-amqp-client",
            "tanda-model",
            "tanda-text",
            "tanda-http",
            "tanda-api",
            "tanda-runtime",
            "tanda-management",
            "tanda-server",
            "tanda-client",
        ],
    ),
    outer(
        "tanda-test-support",
        &[
            "tanda-wire",
            "tanda-amqp-client",
            "tanda-runtime",
            "tanda-server",
        ],
    ),
    outer(
        "tanda-bench",
        &[
            "tanda-wire",
            "tanda-amqp-client",
            "tanda-model",
            "tanda-engine",
            "tanda-wal",
            "tanda-script",
            "tanda-runtime",
            "tanda-server",
            "tanda-client",
            "tanda-test-support",
        ],
    ),
    pure(
        "tanda-sim",
        &[
            "tanda-wire",
            "tanda-model",
            "tanda-engine",
            "tanda-wal",
            "tanda-session",
            "tanda-node",
            "tanda-cluster",
        ],
    ),
    outer(
        "tanda-fuzz",
        &[
            "tanda-wire",
            "tanda-model",
            "tanda-engine",
            "tanda-wal",
            "tanda-session",
            "tanda-node",
            "tanda-cluster",
            "tanda-script",
            "tanda-runtime",
            "tanda-server",
        ],
    ),
    outer("tanda-test-features", &["tanda-cli", "tanda-client"]),
    outer("tanda-tidy", &[]),
];

/// Crates that bring a runtime, sockets or randomness; none may be linked below `server`.
pub const FORBIDDEN_BELOW_SERVER: &[&str] = &[
    "tokio",
    "async-std",
    "smol",
    "mio",
    "socket2",
    "rustls",
    "axum",
    "hyper",
    "rand",
    "fastrand",
    "getrandom",
];

/// Every crate is listed in [`LAYERS`], and its direct dependencies follow it.
#[must_use]
pub fn order(packages: &[Package]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for package in packages {
        let Some(layer) = LAYERS.iter().find(|layer| layer.name == package.name) else {
            let what = format!(
                "{} has no place in layers::LAYERS; give it one",
                package.name
            );
            findings.push(Finding::whole(&package.folder, what));
            continue;
        };
        for used in package
            .normal
            .iter()
            .filter(|name| name.starts_with("tanda-"))
        {
            if !layer.may_use.contains(&used.as_str()) {
                let what = format!("{} may not use {used}; see layers::LAYERS", package.name);
                findings.push(Finding::whole(&package.folder, what));
            }
        }
    }
    for layer in LAYERS {
        if !packages.iter().any(|package| package.name == layer.name) {
            findings.push(Finding::whole(
                "Cargo.toml",
                format!("{} is missing", layer.name),
            ));
        }
    }
    findings
}

/// `test-support` is only a dev-dependency, except in `bench`, whatever [`LAYERS`] allows.
#[must_use]
pub fn test_support(packages: &[Package]) -> Vec<Finding> {
    let what = "uses tanda-test-support outside tests; move it to [dev-dependencies]";
    packages
        .iter()
        .filter(|it| it.name != "tanda-bench")
        .filter(|it| it.normal.iter().any(|used| used == "tanda-test-support"))
        .map(|it| Finding::whole(&it.folder, what))
        .collect()
}

/// The transitive dependencies (`closure`) of a deterministic crate include no forbidden crate.
#[must_use]
pub fn purity(package: &str, closure: &[String]) -> Vec<Finding> {
    let linked = closure
        .iter()
        .filter(|name| FORBIDDEN_BELOW_SERVER.contains(&name.as_str()));
    linked
        .map(|name| {
            let what = format!("links {name}; a crate below `server` must not (cargo tree -i)");
            Finding::whole(package, what)
        })
        .collect()
}

/// The names in the table of ADR 0003: first cells of the form `` | `name` | ``.
#[must_use]
pub fn short_list(adr: &str) -> Vec<String> {
    let rows = adr
        .lines()
        .filter_map(|line| line.trim().strip_prefix("| `"));
    rows.filter_map(|row| row.split_once('`'))
        .map(|(name, _)| name.to_owned())
        .collect()
}

/// Every direct external dependency of a deterministic crate is in `short_list`.
#[must_use]
pub fn listed(packages: &[Package], short_list: &[String]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for package in packages
        .iter()
        .filter(|package| is_deterministic(&package.name))
    {
        let foreign = package
            .normal
            .iter()
            .filter(|name| !name.starts_with("tanda-"));
        for name in foreign.filter(|name| !short_list.contains(name)) {
            let what = format!("{name} is not in the table of ADR 3; add it with reasons");
            findings.push(Finding::whole(&package.folder, what));
        }
    }
    findings
}

/// Whether `package` is below `server`. The simulator counts, so that a seed replays.
#[must_use]
pub fn is_deterministic(package: &str) -> bool {
    LAYERS
        .iter()
        .any(|layer| layer.name == package && layer.deterministic)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn package(name: &str, normal: &[&str]) -> Package {
        Package {
            name: name.into(),
            folder: name.replace("tanda-", "crates/"),
            normal: normal.iter().map(|name| (*name).to_owned()).collect(),
            roots: Vec::new(),
        }
    }

    fn all_layers() -> Vec<Package> {
        LAYERS
            .iter()
            .map(|layer| package(layer.name, layer.may_use))
            .collect()
    }

    #[test]
    fn the_table_itself_has_no_cycle() {
        for (index, layer) in LAYERS.iter().enumerate() {
            let above = &LAYERS[..index];
            assert!(
                layer
                    .may_use
                    .iter()
                    .all(|used| above.iter().any(|other| other.name == *used)),
                "{} uses a crate that stands below it in the table",
                layer.name
            );
        }
        assert_eq!(order(&all_layers()), []);
    }

    #[test]
    fn a_dependency_against_the_order_is_found() {
        let mut packages = all_layers();
        let engine = packages.iter_mut().find(|it| it.name == "tanda-engine");
        engine.unwrap().normal.push("tanda-session".into());
        let findings = order(&packages);
        assert_eq!(findings.len(), 1);
        assert!(
            findings[0]
                .what
                .contains("tanda-engine may not use tanda-session")
        );
    }

    #[test]
    fn the_client_must_not_use_the_engine() {
        let mut packages = all_layers();
        let client = packages
            .iter_mut()
            .find(|package| package.name == "tanda-client")
            .unwrap();
        client.normal.push("tanda-engine".into());
        assert_eq!(order(&packages).len(), 1);
    }

    #[test]
    fn unknown_and_missing_crates_are_found() {
        let mut packages = all_layers();
        packages.pop();
        packages.push(package("tanda-extra", &[]));
        let whats: Vec<String> = order(&packages)
            .into_iter()
            .map(|found| found.what)
            .collect();
        assert_eq!(whats.len(), 2);
        assert!(whats[0].contains("tanda-extra has no place"));
        assert!(whats[1].contains("tanda-tidy is missing"));
    }

    #[test]
    fn only_the_benchmarks_may_link_test_support() {
        let packages = ["tanda-bench", "tanda-cli"].map(|it| package(it, &["tanda-test-support"]));
        assert_eq!(test_support(&packages[..1]), []);
        assert_eq!(test_support(&packages).len(), 1);
    }

    #[test]
    fn a_linked_runtime_is_found() {
        let closure = ["bytes".to_owned(), "tokio".to_owned()];
        assert_eq!(purity("tanda-wal", &closure).len(), 1);
        assert_eq!(purity("tanda-wal", &closure[..1]), []);
    }

    #[test]
    fn a_dependency_outside_the_short_list_is_found() {
        let adr = "| crate | purpose |\n|---|---|\n| `bytes` | buffers |\n";
        let list = short_list(adr);
        assert_eq!(list, ["bytes"]);
        let packages = [
            package("tanda-wal", &["bytes", "tanda-wire", "serde"]),
            package("tanda-server", &["serde"]),
        ];
        let findings = listed(&packages, &list);
        assert_eq!(findings.len(), 1);
        assert!(findings[0].what.starts_with("serde"));
    }
}
