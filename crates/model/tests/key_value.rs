//! The written, stored and exported forms of the keys in settings.

use tanda_model::KeyPart;
use tanda_model::keys::syntax::KeySyntax;
use tanda_model::settings::{KeyValue, Setting, SettingValue, Values};

fn stored(setting: Setting, value: &SettingValue, version: u16) -> Option<SettingValue> {
    KeyValue(setting, value)
        .stored(&Values::default(), version)
        .ok()
}

#[test]
fn a_new_fairness_key_is_the_tenant_and_a_stored_one_keeps_its_meaning() {
    let text = "header:a,fairness-key";
    let array = SettingValue::of_key(&KeySyntax::Grouping.parse(text).unwrap());
    let setting = Setting::OrderingKey;
    for given in [text.into(), array] {
        for version in [3, 4] {
            let value = stored(setting, &given, version).unwrap();
            let it = KeyValue(setting, &value);
            assert_eq!(it.ignores_tenant_header(), version == 3);
            assert_eq!(stored(setting, &value, 3).is_some(), version == 3);
            assert_eq!(it.written(), given);
            let exported = setting.parse(&it.exported().to_amqp()).unwrap();
            assert_eq!(stored(setting, &exported, 4).as_ref(), Some(&value));
            let mut current = Values::default();
            current.set(setting, Some(value.clone()));
            assert_eq!(KeyValue(setting, &given).stored(&current, 4), Ok(value));
        }
    }
}

#[test]
fn a_text_names_a_header_until_every_node_reads_parts() {
    for (setting, text) in [
        (Setting::DedupKey, "payload"),
        (Setting::OrderingKey, "header:a,fairness-key"),
        (Setting::TtlHeader, "header:a"),
    ] {
        let given = SettingValue::from(text);
        let [old, new] = [2, 3].map(|it| stored(setting, &given, it).unwrap());
        assert_eq!(old, given);
        assert_eq!(old.to_key(), Some(vec![KeyPart::of_header(text)]));
        assert_ne!(new.to_key(), old.to_key());
        assert_eq!(stored(setting, &new, 2), None);
        for value in [old, new] {
            let it = KeyValue(setting, &value);
            assert_eq!(it.written(), given);
            assert_eq!(stored(setting, &it.exported(), 3).as_ref(), Some(&value));
            let mut current = Values::default();
            current.set(setting, Some(value.clone()));
            assert_eq!(KeyValue(setting, &given).stored(&current, 3), Ok(value));
        }
    }
}
