//! The text form of identifiers.

use tanda_model::MessageId;

#[test]
fn a_message_id_has_only_the_hyphenated_form() {
    let id = MessageId(0x0123_4567_89ab_cdef_0123_4567_89ab_cdef);
    let text = "01234567-89ab-cdef-0123-456789abcdef";
    assert_eq!(id.to_string(), text);
    assert_eq!(MessageId::parse(text), Some(id));
    assert_eq!(MessageId::parse(&text.to_uppercase()), Some(id));
    for other in [
        String::new(),
        text.replace('-', ""),
        text.replace('f', "g"),
        text.replace("ef", "\u{e9}"),
        text.replace("7-8", "-78"),
        format!("{{{text}}}"),
        format!("urn:uuid:{text}"),
    ] {
        assert_eq!(MessageId::parse(&other), None, "{other}");
    }
}
