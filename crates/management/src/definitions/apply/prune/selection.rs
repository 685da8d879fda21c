//! Finds the objects that a document lacks, and what still needs them.

use std::{cmp::Reverse, collections::BTreeSet};

use fancy_regex::Regex;
use tanda_api::definitions::apply::ApplyReport;
use tanda_model::{
    BindingInfo, BindingSpec, Destination, PolicyKind, VhostInfo, admin::admin_call,
    manage::policy::ClearPolicy,
};

use super::{
    Candidate, Object, Pruning,
    needs::{Needs, alternate, binding_label},
};
use crate::{
    admin::Admin,
    collections::{self, CollectTree},
    definitions::{
        Definitions,
        apply::{difference::Label, outlook::Outlooks, snapshot::Snapshot},
        dry_run::{self, DryRun},
        overrides,
        target::unanswered,
    },
};

pub(crate) struct PruneOptions {
    pub(crate) vhost: VhostInfo,
    pub(crate) keep: Vec<Keep>,
}

/// A pattern for the names of objects that stay.
pub(crate) struct Keep(Regex);

impl Keep {
    pub(crate) fn new(pattern: &str) -> Result<Self, String> {
        Regex::new(pattern).map(Self).map_err(|error| {
            format!(
                "the pattern {pattern:?} is not a regular expression, such as ^tenant-: {error}"
            )
        })
    }

    /// A match that reaches the backtracking limit must not lead to a deletion.
    fn matches(&self, name: &str) -> bool {
        self.0.is_match(name).unwrap_or(true)
    }
}

pub(in crate::definitions::apply) struct Selection<'a> {
    options: &'a PruneOptions,
    snapshot: &'a Snapshot,
    /// The objects that have an entry.
    listed: BTreeSet<Label>,
    /// The queues to delete. Each loses the bindings and schedules that the document gives to
    /// another queue, also if it is spared.
    unwanted: BTreeSet<Label>,
    /// The patterns that have spared an object.
    matched: BTreeSet<&'a str>,
    pruning: Pruning,
}

impl<'a> Selection<'a> {
    pub(in crate::definitions::apply) fn new(
        options: &'a PruneOptions,
        file: &Definitions,
        snapshot: &'a Snapshot,
    ) -> Self {
        let needs = Needs::new(snapshot.list(&options.vhost.name, |it| &it.queues));
        let mut selection = Self {
            options,
            snapshot,
            listed: BTreeSet::new(),
            unwanted: BTreeSet::new(),
            matched: BTreeSet::new(),
            pruning: Pruning {
                vhost: options.vhost.clone(),
                candidates: Vec::new(),
                inputs: needs.clone(),
                needs,
            },
        };
        selection.queues(file);
        selection.unwanted = selection.selected();
        selection.read_entries(file);
        // A queue is deleted after its bindings, so that no new message keeps it.
        let queues = std::mem::take(&mut selection.pruning.candidates);
        selection.schedules(file);
        selection.policies(file);
        selection.overrides(file);
        selection.bindings(file);
        selection.pruning.candidates.extend(queues);
        selection.exchanges(file);
        selection.protect_auto_delete_exchanges(file);
        selection
    }

    /// Adds what follows from the new settings and policies, and prunes the policies of `copy`.
    pub(in crate::definitions::apply) fn finish(
        mut self,
        outlooks: &mut Outlooks,
        copy: &mut DryRun,
        report: &mut ApplyReport,
    ) -> Result<Pruning, String> {
        let outlook = outlooks.of(self.snapshot, self.vhost());
        let vhost = copy.vhost(self.vhost())?;
        for candidate in &self.pruning.candidates {
            if let Object::Policy(kind, name) = candidate.object.clone() {
                outlook.prune_policy((kind, &name));
                dry_run::finish(copy.ask(ClearPolicy { vhost, kind, name })).map_err(unanswered)?;
            } else if let Object::Override(it) = &candidate.object {
                outlook.prune_override(it);
            }
        }
        let exchanges =
            dry_run::finish(copy.ask(admin_call::ListExchanges { vhost })).map_err(unanswered)?;
        let bindings =
            dry_run::finish(copy.ask(admin_call::ListBindings { vhost })).map_err(unanswered)?;
        let selected = self.selected();
        self.pruning.needs.add_targets(
            outlook,
            &exchanges.map_err(|it| it.text)?,
            &bindings.map_err(|it| it.text)?,
            &selected,
        )?;
        for Keep(pattern) in &self.options.keep {
            if !self.matched.contains(pattern.as_str()) && !self.pruning.candidates.is_empty() {
                report.warnings.push(format!(
                    "the pattern {:?} keeps no object",
                    pattern.as_str()
                ));
            }
        }
        Ok(self.pruning)
    }

    fn read_entries(&mut self, file: &Definitions) {
        let queues = file.queues.iter().map(|it| Label::queue(&it.value.1.name));
        let mut named: Vec<_> = queues.collect();
        for (_, it) in file.exchanges.iter().map(|it| &it.value) {
            self.listed.insert(Label::exchange(&it.name));
            named.extend(alternate(&it.args));
        }
        for (_, it) in file.bindings.iter().map(|it| &it.value) {
            let label = Label::binding(&it.source, &it.destination, &it.key, &it.args);
            let destination = Label::destination(&it.destination);
            self.add_input(&destination, &label);
            self.listed.insert(label);
            named.extend([Label::exchange(&it.source), destination]);
        }
        for it in file.schedules.iter().map(|it| &it.value.1.request) {
            let label = Label::schedule(&it.queue, &it.name);
            if !it.starts_paused {
                self.add_input(&Label::queue(&it.queue), &label);
            }
            self.listed.insert(label);
            named.push(Label::queue(&it.queue));
        }
        self.listed.extend(
            file.policies
                .iter()
                .map(|it| Label::policy(it.value.1.id())),
        );
        for object in named {
            self.pruning
                .needs
                .add(&object, "another entry refers to it", &[]);
        }
    }

    fn schedules(&mut self, file: &Definitions) {
        let given = file.schedules.iter().map(|it| &it.value.1.request.name);
        let given: BTreeSet<_> = given.collect_tree();
        for (queue, it) in self.snapshot.list(self.vhost(), |it| &it.schedules) {
            let label = Label::schedule(queue, &it.name);
            let owner = Label::queue(queue);
            (self.pruning.needs).add(&owner, "it has schedules", &[&label]);
            if !it.progress.is_paused {
                self.add_input(&owner, &label);
            }
            let has_moved = self.unwanted.contains(&owner) && given.contains(&it.name);
            if has_moved || self.listed.contains(&owner) && file.lists.contains("tanda_schedules") {
                let object = Object::Schedule {
                    queue: queue.to_string(),
                    name: it.name.clone(),
                };
                self.select(label, object, &[&it.name, &format!("{queue}/{}", it.name)]);
            }
        }
    }

    fn overrides(&mut self, file: &Definitions) {
        if !file.lists.contains(overrides::LIST) {
            return;
        }
        let listed = file.overrides.iter().map(|it| &it.value.1);
        self.listed.extend(listed.map(Label::throttle_override));
        for it in self.snapshot.list(self.vhost(), |it| &it.overrides) {
            let path = format!("{}/{}", it.throttle, it.bucket.join("/"));
            let object = Object::Override(it.clone());
            self.select(Label::throttle_override(it), object, &[&it.throttle, &path]);
        }
    }

    fn policies(&mut self, file: &Definitions) {
        let mut all = self.snapshot.list(self.vhost(), |it| &it.policies).to_vec();
        // The lowest rank goes first, so that no queue falls to a policy that is deleted next.
        collections::sort_by_key(&mut all, |it| {
            (
                it.kind == PolicyKind::Regular,
                it.policy.priority,
                Reverse(it.policy.name.clone()),
            )
        });
        for it in all {
            let lists: &[_] = match it.kind {
                PolicyKind::Regular => &["policies", "tanda_policies"],
                PolicyKind::Operator => {
                    &["parameters", "operator_policies", "tanda_operator_policies"]
                }
            };
            if lists.iter().any(|it| file.lists.contains(*it)) {
                let name = &it.policy.name;
                self.select(
                    Label::policy(it.id()),
                    Object::Policy(it.kind, name.clone()),
                    &[name],
                );
            }
        }
    }

    fn bindings(&mut self, file: &Definitions) {
        let exchanges = self.snapshot.list(self.vhost(), |it| &it.exchanges).iter();
        let durable: BTreeSet<_> = exchanges
            .filter(|it| it.durable && !it.name.is_empty())
            .map(|it| &it.name)
            .collect_tree();
        let queues = self.snapshot.list(self.vhost(), |it| &it.queues).iter();
        let transient: BTreeSet<_> = queues
            .filter(|(_, it)| !it.durable)
            .map(|(name, _)| &**name)
            .collect_tree();
        let given = file.bindings.iter().map(|it| &it.value.1);
        let given: BTreeSet<_> = given
            .filter(|it| matches!(it.destination, Destination::Queue(_)))
            .map(|it| route(&it.source, &it.key, &it.args))
            .collect_tree();
        for it in self.snapshot.list(self.vhost(), |it| &it.bindings) {
            let destination = Label::destination(&it.destination);
            self.add_input(&destination, &binding_label(it));
            let has_moved = self
                .unwanted
                .contains(self.pruning.needs.owner(&destination))
                && given.contains(&route(&it.source, &it.key, &it.args));
            let is_covered = |queue: &str| {
                file.lists.contains("bindings")
                    && self.listed.contains(&destination)
                    && durable.contains(&it.source)
                    && !transient.contains(queue)
            };
            let reason = format!("it has a binding to {destination}");
            self.pruning.needs.add(
                &Label::exchange(&it.source),
                &reason,
                &[&binding_label(it), &destination],
            );
            if let Destination::Queue(queue) = &it.destination
                && (has_moved || is_covered(queue))
            {
                let BindingInfo {
                    source,
                    destination,
                    key,
                    args,
                } = it.clone();
                let vhost = self.options.vhost.id;
                let object = Object::Binding(BindingSpec {
                    vhost,
                    source,
                    destination,
                    key,
                    args,
                });
                self.select(
                    binding_label(it),
                    object,
                    &[&it.source, &it.key, &format!("{queue}/{}", it.key)],
                );
            }
        }
    }

    fn queues(&mut self, file: &Definitions) {
        let listed = file.queues.iter().map(|it| &it.value.1);
        self.listed.extend(listed.map(|it| Label::queue(&it.name)));
        for (name, it) in self.snapshot.list(self.vhost(), |it| &it.queues) {
            if it.is_dead_letter_queue {
                if self.is_kept(&[name]) {
                    self.pruning.needs.add(
                        &Label::queue(name),
                        "a pattern keeps its dead-letter queue",
                        &[],
                    );
                }
            } else if file.lists.contains("queues") && it.durable && !is_reserved(name) {
                let object = Object::Queue {
                    name: name.to_string(),
                    is_paired: it.is_paired,
                };
                self.select(Label::queue(name), object, &[name]);
            }
        }
    }

    fn exchanges(&mut self, file: &Definitions) {
        let implicit: BTreeSet<_> = self.snapshot.implicit_exchanges.iter().collect_tree();
        for it in self.snapshot.list(self.vhost(), |it| &it.exchanges) {
            let label = Label::exchange(&it.name);
            if let Some(alternate) = alternate(&it.args) {
                self.pruning.needs.add(
                    &alternate,
                    &format!("it is the alternate of {label}"),
                    &[&label],
                );
            }
            if it.watches > 0 {
                self.pruning.needs.add(&label, "it has subscribers", &[]);
            }
            if file.lists.contains("exchanges")
                && it.durable
                && !is_reserved(&it.name)
                && !implicit.contains(&it.name)
            {
                self.select(label, Object::Exchange(it.name.clone()), &[&it.name]);
            }
        }
    }

    /// The broker deletes an auto-delete exchange with its last binding.
    fn protect_auto_delete_exchanges(&mut self, file: &Definitions) {
        let selected = self.selected();
        let exchanges = self.snapshot.list(self.vhost(), |it| &it.exchanges).iter();
        // Even a candidate may have to stay, which only the deletions show.
        let staying = exchanges.filter(|it| it.auto_delete && it.durable);
        let mut unbound: BTreeSet<_> = staying.map(|it| &it.name).collect_tree();
        for it in &file.bindings {
            unbound.remove(&it.value.1.source);
        }
        let bindings = self.snapshot.list(self.vhost(), |it| &it.bindings);
        let ends = |it: &BindingInfo| [binding_label(it), Label::destination(&it.destination)];
        for it in bindings {
            if !ends(it)
                .iter()
                .any(|it| selected.contains(self.pruning.needs.owner(it)))
            {
                unbound.remove(&it.source);
            }
        }
        for it in bindings.iter().filter(|it| unbound.remove(&it.source)) {
            let reason = format!(
                "the auto-delete {} would be deleted with it",
                Label::exchange(&it.source)
            );
            for object in ends(it) {
                self.pruning.needs.add(&object, &reason, &[]);
            }
        }
    }

    /// Adds a candidate, unless the object has an entry or a pattern matches one of its names.
    fn select(&mut self, label: Label, object: Object, names: &[&str]) {
        if !self.listed.contains(&label) && !self.is_kept(names) {
            let vhost = self.options.vhost.id;
            self.pruning.candidates.push(Candidate {
                vhost,
                label,
                object,
            });
        }
    }

    fn add_input(&mut self, destination: &Label, input: &Label) {
        if self
            .unwanted
            .contains(self.pruning.needs.owner(destination))
        {
            self.pruning.inputs.add(destination, &input.0, &[input]);
        }
    }

    fn is_kept(&mut self, names: &[&str]) -> bool {
        let mut is_kept = false;
        for keep in &self.options.keep {
            if names.iter().any(|it| keep.matches(it)) {
                self.matched.insert(keep.0.as_str());
                is_kept = true;
            }
        }
        is_kept
    }

    fn selected(&self) -> BTreeSet<Label> {
        self.pruning
            .candidates
            .iter()
            .map(|it| it.label.clone())
            .collect_tree()
    }

    fn vhost(&self) -> &'a str {
        &self.options.vhost.name
    }
}

/// Identifies a binding, apart from its queue.
fn route(source: &str, key: &str, args: &[u8]) -> Label {
    Label::binding(source, &Destination::Queue(String::new()), key, args)
}

/// A document cannot list the objects that the broker names.
fn is_reserved(name: &str) -> bool {
    name.is_empty() || name.starts_with("amq.")
}
