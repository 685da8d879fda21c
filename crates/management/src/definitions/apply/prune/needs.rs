//! The reasons to spare objects.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use tanda_model::{
    BindingInfo, ExchangeInfo, ExchangeKind,
    manage::catalog::NamedQueue,
    parameter::definition::ALTERNATE_EXCHANGE,
    settings::{DeadLetterTarget, QueueDefinition},
};

use crate::{
    arguments,
    collections::CollectTree,
    definitions::apply::{difference::Label, outlook::Outlook},
};

#[derive(Clone)]
pub(super) struct Needs {
    by_object: BTreeMap<Label, Vec<Need>>,
    /// The source of each automatic dead-letter queue.
    sources: BTreeMap<Label, Label>,
}

#[derive(Clone)]
struct Need {
    reason: String,
    ends_with: Vec<Label>,
}

impl Needs {
    pub(super) fn new(queues: &[NamedQueue<QueueDefinition>]) -> Self {
        let paired = queues.iter().filter(|(_, it)| it.is_paired);
        Self {
            by_object: BTreeMap::new(),
            sources: paired
                .map(|(name, _)| (Label::queue(&format!("{name}.dlq")), Label::queue(name)))
                .collect_tree(),
        }
    }

    /// Spares an object until one of `ends_with` is deleted.
    pub(super) fn add(&mut self, object: &Label, reason: &str, ends_with: &[&Label]) {
        let object = self.owner(object).clone();
        let ends_with: Vec<_> = ends_with.iter().map(|it| self.owner(it).clone()).collect();
        if ends_with.contains(&object) {
            return;
        }
        let needs = self.by_object.entry(object).or_default();
        // A need that cannot end is enough, also if thousands of queues share a target.
        if !needs.last().is_some_and(|it| it.ends_with.is_empty()) {
            let reason = reason.to_owned();
            needs.push(Need { reason, ends_with });
        }
    }

    /// Adds the dead-letter targets, which are normally empty although they are in use.
    pub(super) fn add_targets(
        &mut self,
        outlook: &Outlook,
        exchanges: &[ExchangeInfo],
        bindings: &[BindingInfo],
        selected: &BTreeSet<Label>,
    ) -> Result<(), String> {
        let mut routes = BTreeMap::<_, Vec<_>>::new();
        for it in bindings {
            routes
                .entry(Label::exchange(&it.source))
                .or_default()
                .push(it);
        }
        let exchanges: BTreeMap<_, _> = exchanges
            .iter()
            .map(|it| (Label::exchange(&it.name), it))
            .collect_tree();
        for (queue, settings) in outlook.settings()? {
            let DeadLetterTarget::Exchange { name, routing_key } = settings.dead_letter_target
            else {
                continue;
            };
            let key = routing_key.as_deref();
            let source = Label::queue(queue);
            let reason = format!("it can receive the dead letters of {source}");
            let mut open = vec![match name.is_empty() {
                true => Label::queue(key.unwrap_or(queue)),
                false => Label::exchange(&name),
            }];
            let mut reached = BTreeSet::new();
            while let Some(target) = open.pop() {
                if !reached.insert(target.clone()) {
                    continue;
                }
                self.add(
                    &target,
                    &reason,
                    (!outlook.is_listed(queue)).then_some(&source).as_slice(),
                );
                if let Some(exchange) = exchanges.get(&target) {
                    let key = key.filter(|_| exchange.kind == ExchangeKind::Direct);
                    let bindings = routes.get(&target).into_iter().flatten();
                    let matching = bindings.filter(|it| key.is_none_or(|key| key == it.key));
                    // A document can replace a route to one of its queues, but must not leave the
                    // exchange without one.
                    let is_last =
                        (matching.clone()).all(|it| selected.contains(&binding_label(it)));
                    for it in matching.clone() {
                        let label = binding_label(it);
                        let destination = Label::destination(&it.destination);
                        if selected.contains(&label)
                            && (is_last || selected.contains(self.owner(&destination)))
                        {
                            self.add(
                                &label,
                                &reason,
                                (!outlook.is_listed(queue)).then_some(&source).as_slice(),
                            );
                        }
                    }
                    open.extend(matching.map(|it| Label::destination(&it.destination)));
                    open.extend(alternate(&exchange.args));
                }
            }
        }
        for it in &outlook.policies_after {
            if let Some(alternate) = alternate(&it.policy.definition) {
                self.add(
                    &alternate,
                    &format!("{} names it", Label::policy(it.id())),
                    &[],
                );
            }
        }
        Ok(())
    }

    /// Why an object must stay although these others are deleted.
    pub(super) fn reason(&self, object: &Label, deleted: &BTreeSet<Label>) -> Option<&str> {
        let mut all = self.by_object.get(object)?.iter();
        let need = all.find(|need| !need.ends_with.iter().any(|it| deleted.contains(it)))?;
        Some(&need.reason)
    }

    /// An automatic dead-letter queue is deleted with its source, and any other object by itself.
    pub(super) fn owner<'a>(&'a self, object: &'a Label) -> &'a Label {
        self.sources.get(object).unwrap_or(object)
    }
}

pub(super) fn binding_label(it: &BindingInfo) -> Label {
    Label::binding(&it.source, &it.destination, &it.key, &it.args)
}

/// The alternate exchange in arguments or in the definition of a policy.
pub(super) fn alternate(table: &[u8]) -> Option<Label> {
    arguments::decode(table)
        .get(ALTERNATE_EXCHANGE)
        .and_then(Value::as_str)
        .map(Label::exchange)
}
