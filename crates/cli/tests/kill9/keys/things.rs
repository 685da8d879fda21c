//! Keys that one client changes step by step. After a crash, each must reflect the last
//! acknowledged change, or the one change that was in flight.

use serde_json::{Value, json};

use super::peer::{Outcome, Peer};

/// Key types that can be read in full, with their read command.
const KINDS: [(&str, &str); 6] = [
    ("value", "value.get"),
    ("counter", "counter.get"),
    ("map", "map.all"),
    ("list", "list.range"),
    ("set", "set.members"),
    ("ranking", "ranking.range"),
];

/// One key and its expected state.
#[derive(Debug)]
pub(crate) struct TrackedKey {
    kind: &'static str,
    read: &'static str,
    key: String,
    /// The expected result of reading the key; `None` if it does not exist.
    state: Option<Value>,
    /// The expected result if the unacknowledged change was applied.
    maybe: Option<Option<Value>>,
    steps: u64,
    pub(crate) confirmed: u64,
}

/// A command, its arguments, and the expected result of a read afterwards.
type Change = (&'static str, Value, Option<Value>);

impl TrackedKey {
    pub(crate) fn one_of_each(owner: u64) -> Vec<Self> {
        let thing = |(kind, read)| Self {
            kind,
            read,
            key: format!("{kind} of {owner}"),
            state: None,
            maybe: None,
            steps: 0,
            confirmed: 0,
        };
        KINDS.map(thing).into()
    }

    /// Verifies the key after a crash.
    pub(crate) async fn check(&mut self, peer: &mut Peer) {
        let read = json!({"key": self.key, "start": 0, "stop": -1});
        let found = match peer.run(self.read, read).await {
            Outcome::Done(mut result) => {
                result.as_object_mut().unwrap().remove("version");
                Some(result)
            }
            Outcome::Refused(code) => {
                assert_eq!(code, "NOT_FOUND", "{self:?}");
                None
            }
            Outcome::Unknown => panic!("the server ended by itself"),
        };
        let is_known = found == self.state || Some(&found) == self.maybe.as_ref();
        assert!(is_known, "{self:?} is {found:?}");
        self.state = found;
        self.maybe = None;
    }

    /// Applies one change. Returns false if the connection closed.
    pub(crate) async fn step(&mut self, peer: &mut Peer) -> bool {
        self.steps += 1;
        let (command, mut arguments, after) = self.change();
        arguments["key"] = json!(self.key);
        self.maybe = Some(after.clone());
        match peer.run(command, arguments).await {
            Outcome::Done(_) => {
                self.state = after;
                self.maybe = None;
                self.confirmed += 1;
                true
            }
            Outcome::Refused(code) => panic!("{command} of {self:?}: {code}"),
            Outcome::Unknown => false,
        }
    }

    fn change(&self) -> Change {
        let n = self.steps;
        // Members are added and updated; every third step removes one.
        let name = format!("m{}", n * 7 % 20);
        let is_removal = n.is_multiple_of(3);
        match self.kind {
            "value" if n.is_multiple_of(10) && self.state.is_some() => {
                ("value.delete", json!({}), None)
            }
            "value" => {
                let payload = json!({"type": "json", "data": {"n": n}});
                let after = json!({"value": payload});
                ("value.set", json!({"value": payload}), Some(after))
            }
            "counter" => {
                let before = self
                    .state
                    .as_ref()
                    .map_or(0, |it| it["value"].as_i64().unwrap());
                (
                    "counter.add",
                    json!({"by": 1}),
                    Some(json!({"value": before + 1})),
                )
            }
            "map" => self.change_map(&name, is_removal),
            "list" => self.change_list(is_removal),
            "set" => self.change_members(&name, is_removal, ["set.add", "set.remove"]),
            _ => self.change_members(&name, is_removal, ["ranking.add", "ranking.remove"]),
        }
    }

    fn change_map(&self, field: &str, is_removal: bool) -> Change {
        let mut state = self.state.clone().unwrap_or_else(|| json!({"fields": {}}));
        let fields = state["fields"].as_object_mut().unwrap();
        let had = fields.remove(field).is_some();
        if is_removal && had {
            let after = (!fields.is_empty()).then_some(state);
            return ("map.remove", json!({"field": field}), after);
        }
        let value = json!({"type": "text", "data": self.steps.to_string()});
        fields.insert(field.to_owned(), value.clone());
        (
            "map.set",
            json!({"field": field, "value": value}),
            Some(state),
        )
    }

    /// Pushes at both ends, pops at the front.
    fn change_list(&self, is_removal: bool) -> Change {
        let mut state = self.state.clone().unwrap_or_else(|| json!({"values": []}));
        let values = state["values"].as_array_mut().unwrap();
        if is_removal && !values.is_empty() {
            values.remove(0);
            let after = (!values.is_empty()).then_some(state);
            return ("list.pop", json!({}), after);
        }
        let value = json!({"type": "json", "data": self.steps});
        if self.steps.is_multiple_of(2) {
            values.insert(0, value.clone());
            return (
                "list.push",
                json!({"values": [value], "side": "front"}),
                Some(state),
            );
        }
        values.push(value.clone());
        ("list.push", json!({"values": [value]}), Some(state))
    }

    fn change_members(
        &self,
        member: &str,
        is_removal: bool,
        [add, remove]: [&'static str; 2],
    ) -> Change {
        let is_set = self.kind == "set";
        let mut state = self.state.clone().unwrap_or_else(|| json!({"members": []}));
        let members = state["members"].as_array_mut().unwrap();
        let name = |it: &Value| {
            if is_set {
                it.clone()
            } else {
                it["member"].clone()
            }
        };
        let at = members.iter().position(|it| name(it) == member);
        if let Some(at) = at {
            members.remove(at);
        }
        let mut arguments = json!({"member": member, "members": [member]});
        if is_removal && at.is_some() {
            let after = (!members.is_empty()).then_some(state);
            return (remove, arguments, after);
        }
        if is_set {
            members.push(json!(member));
            members.sort_by_key(|it| it.as_str().unwrap().to_owned());
        } else {
            // Integers of equal length, so that they sort the same as text.
            let score = u32::try_from(100_000 + self.steps * 7919 % 100_000).unwrap();
            let score = f64::from(score);
            arguments["score"] = json!(score);
            members.push(json!({"member": member, "score": score}));
            let order = |it: &Value| format!("{} {}", it["score"], it["member"]);
            members.sort_by_key(order);
        }
        (add, arguments, Some(state))
    }
}
