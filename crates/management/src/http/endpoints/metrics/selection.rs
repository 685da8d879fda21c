//! The families and virtual hosts that a scrape asks for.

use std::{borrow::Borrow, collections::BTreeSet, sync::Arc};

use super::catalog::{self, Metric};
use crate::http::prometheus::families::{Families, Family, Labels};
use crate::http::protocol::Query;

#[derive(Clone, Debug)]
pub(super) enum Selection {
    PerObject,
    Detailed {
        families: BTreeSet<String>,
        /// Empty for all.
        vhosts: BTreeSet<String>,
    },
}

impl Selection {
    pub(super) fn detailed(query: &Query<'_>) -> Self {
        let [families, vhosts] =
            ["family", "vhost"].map(|key| query.all(key).map(str::to_owned).collect());
        Self::Detailed { families, vhosts }
    }

    pub(super) const fn prefix(&self) -> &'static str {
        match self {
            Self::PerObject => "rabbitmq",
            Self::Detailed { .. } => "rabbitmq_detailed",
        }
    }

    /// Whether the query names a family.
    pub(super) fn names(&self, family: &str) -> bool {
        matches!(self, Self::Detailed { families, .. } if families.contains(family))
    }

    pub(super) fn has_any(&self, families: &[&str]) -> bool {
        matches!(self, Self::PerObject) || families.iter().any(|it| self.names(it))
    }

    pub(super) fn needs<T>(&self, metrics: &[Metric<T>]) -> bool {
        metrics.iter().any(|it| self.has_any(it.families))
    }

    pub(super) fn has_vhost(&self, name: &str) -> bool {
        match self {
            Self::PerObject => true,
            Self::Detailed { vhosts, .. } => vhosts.is_empty() || vhosts.contains(name),
        }
    }

    /// Comments on unknown families. An error would cost a job for RabbitMQ all its other series.
    pub(super) fn comments(&self) -> String {
        let Self::Detailed { families, .. } = self else {
            return String::new();
        };
        let unknown = families.iter().filter(|it| !catalog::has_family(it));
        unknown
            .map(|it| format!("# Tanda has no family {it:?}.\n"))
            .collect()
    }

    /// Adds the selected metrics of each object.
    pub(super) fn add<T>(
        &self,
        out: &mut Families,
        metrics: &[Metric<T>],
        objects: impl Iterator<Item = (Labels, impl Borrow<T>)>,
    ) {
        let selected = metrics.iter().filter(|it| self.has_any(it.families));
        let mut all: Vec<_> = selected
            .map(|it| (Family::new(it.name, it.help), it.value))
            .collect();
        if all.is_empty() {
            return;
        }
        for (labels, object) in objects {
            let labels = Arc::new(labels);
            for (family, value) in &mut all {
                if let Some(value) = value(object.borrow()) {
                    family.add(Arc::clone(&labels), value);
                }
            }
        }
        out.0.extend(all.into_iter().map(|it| it.0));
    }
}
