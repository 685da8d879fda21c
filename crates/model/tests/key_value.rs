//! The written, stored and exported forms of the keys in settings.

use tanda_model::KeyPart;
use tanda_model::keys::syntax::KeySyntax;
use tanda_model::settings::{KeyValue, Setting, SettingValue, Values};

fn stored(setting: Setting, value: &SettingValue) -> SettingValue {
    KeyValue(setting, value).stored(&Values::default()).unwrap()
}

/// A stored value keeps its meaning through an export, and when it is set again.
fn assert_keeps_its_meaning(setting: Setting, given: &SettingValue, value: &SettingValue) {
    let it = KeyValue(setting, value);
    assert_eq!(it.written(), *given);
    let exported = setting.parse(&it.exported().to_amqp()).unwrap();
    assert_eq!(stored(setting, &exported), *value);
    let mut current = Values::default();
    current.set(setting, Some(value.clone()));
    assert_eq!(
        KeyValue(setting, given).stored(&current).as_ref(),
        Ok(value)
    );
}

#[test]
fn a_new_fairness_key_is_the_tenant_and_a_stored_one_keeps_its_meaning() {
    let text = "header:a,fairness-key";
    let array = SettingValue::of_key(&KeySyntax::Grouping.parse(text).unwrap());
    let setting = Setting::OrderingKey;
    for given in [text.into(), array] {
        let new = stored(setting, &given);
        assert!(!KeyValue(setting, &new).ignores_tenant_header());
        assert_keeps_its_meaning(setting, &given, &new);
    }
    let old = SettingValue::of_key(&KeySyntax::Grouping.parse(text).unwrap());
    assert!(KeyValue(setting, &old).ignores_tenant_header());
    assert_keeps_its_meaning(setting, &old, &old);
}

#[test]
fn a_new_text_has_parts_and_a_stored_one_names_a_header() {
    for (setting, text) in [
        (Setting::DedupKey, "payload"),
        (Setting::OrderingKey, "header:a,fairness-key"),
        (Setting::TtlHeader, "header:a"),
    ] {
        let given = SettingValue::from(text);
        let new = stored(setting, &given);
        assert_eq!(given.to_key(), Some(vec![KeyPart::of_header(text)]));
        assert_ne!(new.to_key(), given.to_key());
        assert_keeps_its_meaning(setting, &given, &given);
        assert_keeps_its_meaning(setting, &given, &new);
    }
}
