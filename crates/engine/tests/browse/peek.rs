//! What a peek shows, and how much work it does.

use tanda_model::manage::browse::{BrowseError, Filter, MessageState};
use tanda_model::{EngineConfig, Ordering, QueueSpec, Settlement};

use super::{ask, containing, page, paging, payload, peek_all, peek_request};
use crate::harness::{CONN, Harness, Msg, delivered_ids};

#[test]
fn messages_show_their_state_and_can_be_selected_by_it() {
    let mut h = Harness::new();
    h.create_plain("q");
    h.create(QueueSpec {
        name: "ordered".to_owned(),
        ordering: Ordering::Queue,
        ..QueueSpec::default()
    });
    let transient = Msg {
        transient: true,
        ..Msg::to("q").payload("transient")
    };
    let (leased, delayed) = (
        Msg::to("q").payload("leased"),
        Msg::to("q").payload("delayed"),
    );
    h.publish(&[leased, delayed.delay(500), transient]);
    h.publish(&[Msg::to("ordered"), Msg::to("ordered").payload("behind")]);
    h.subscribe(CONN, "q", Some(1));
    h.run();
    for (queue, state, expected) in [
        ("q", MessageState::Leased, "leased"),
        ("q", MessageState::Delayed, "delayed"),
        ("q", MessageState::Ready, "transient"),
        ("ordered", MessageState::Behind, "behind"),
    ] {
        let filter = Filter {
            state: Some(state),
            ..Filter::default()
        };
        let found = peek_all(&mut h, queue, &filter);
        assert_eq!(found.iter().map(payload).collect::<Vec<_>>(), [expected]);
        assert_eq!(found[0].due_at.is_some(), state == MessageState::Delayed);
    }
}

#[test]
fn a_dead_letter_is_selected_by_key_header_text_and_reason_and_truncated() {
    let mut h = Harness::new();
    h.create_plain("q");
    let wanted = Msg::to("q").key("k").header("h", "v").payload("a needle");
    let ids = h.publish_ids(&[
        wanted.clone().key("other"),
        wanted.clone().header("h", "w"),
        wanted.clone().payload("hay"),
        wanted,
    ]);
    h.subscribe(CONN, "q", None);
    let rejected = delivered_ids(&h.run()).into_iter();
    h.settle(
        "q",
        &rejected
            .map(|id| (id, Settlement::Reject))
            .collect::<Vec<_>>(),
    );
    let mut filter = Filter {
        fairness_key: Some("k".to_owned()),
        headers: vec![("h".to_owned(), "v".to_owned())],
        reason: Some("rejected".to_owned()),
        ..containing("needle")
    };
    let mut request = peek_request("q.dlq", 0, 10, &filter);
    request.payload_bytes_max = 3;
    let [found] = &ask(&mut h, request).unwrap().messages[..] else {
        panic!("not one message");
    };
    assert_eq!(
        (found.id, &*payload(found), found.payload_bytes),
        (ids[3], "a n", 8)
    );
    assert_eq!(found.dead_letter.as_ref().unwrap().queue, "q");
    filter.reason = Some("expired".to_owned());
    assert_eq!(peek_all(&mut h, "q.dlq", &filter), []);
}

#[test]
fn a_filter_without_matches_returns_a_cursor_and_loads_no_page() {
    let mut h = Harness::with_config(EngineConfig {
        page_messages: 64,
        ..paging()
    });
    h.create_plain("q");
    h.publish(&vec![Msg::to("q"); 1_500]);
    h.publish(&[Msg::to("q").payload("needle")]);
    h.run();
    let pages: Vec<_> = h.engine.status().page_slots().collect();
    let first = page(&mut h, "q", 0, 10, &containing("needle"));
    assert_eq!(first.messages, []);
    let second = page(&mut h, "q", first.next.unwrap(), 10, &containing("needle"));
    assert_eq!((second.messages.len(), second.next), (1, None));
    assert!(!pages.is_empty() && h.engine.status().page_slots().eq(pages));
}

#[test]
fn unreadable_contents_and_pages_are_reported() {
    let mut h = Harness::with_config(paging());
    h.create_plain("q");
    h.publish(&vec![Msg::to("q"); 20]);
    h.journal.contents_unreadable = true;
    let found = page(&mut h, "q", 0, 1, &Filter::default());
    assert_eq!(found.messages[0].content, None);
    h.journal.pages_unreadable = true;
    let reply = ask(&mut h, peek_request("q", 0, 20, &Filter::default()));
    assert_eq!(reply, Err(BrowseError::Unreadable));
}
