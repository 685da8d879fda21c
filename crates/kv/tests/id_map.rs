//! Compares the map of ids with a `BTreeMap`.

use std::collections::BTreeMap;

use proptest::prelude::*;
use tanda_kv::id_map::IdMap;

/// Ids near page boundaries and near the maximum.
fn id() -> impl Strategy<Value = u64> {
    prop_oneof![0..300_u64, Just(u64::MAX), u64::MAX - 130..u64::MAX]
}

proptest! {
    #[test]
    fn is_a_map(
        steps in prop::collection::vec((id(), any::<Option<u8>>()), 0..200),
        from in id(),
        to in id(),
    ) {
        let (mut map, mut model) = (IdMap::new(), BTreeMap::new());
        for (id, entry) in steps {
            if let Some(entry) = entry {
                map.insert(id, entry);
                model.insert(id, entry);
            } else {
                prop_assert_eq!(map.remove(id), model.remove(&id));
            }
            prop_assert_eq!(map.get(id), model.get(&id));
            prop_assert_eq!(map.len(), model.len());
        }
        let (from, to) = (from.min(to), from.max(to));
        let of_model = model.range(from..=to).map(|(id, entry)| (*id, entry));
        prop_assert!(map.range(from..=to).eq(of_model));
        prop_assert!(map.range(from..).eq(model.range(from..).map(|(id, entry)| (*id, entry))));
        map.change_all(|entry| *entry = entry.wrapping_add(1));
        model.values_mut().for_each(|entry| *entry = entry.wrapping_add(1));
        prop_assert!(map.iter().eq(model.iter().map(|(id, entry)| (*id, entry))));
        for id in model.into_keys() {
            prop_assert!(map.remove(id).is_some());
        }
        prop_assert_eq!(map.len(), 0);
        map.assert_invariants();
    }
}
