//! Amaquet over TLS.

use serde_json::json;
use tanda_test_support::{
    TestServer,
    amaquet::{HELLO, Peer},
    certificates::Authority,
};

#[test]
fn tls_carries_the_protocol() {
    let authority = Authority::new("ours");
    let server = TestServer::start_tls(&authority.issue(), &[]);
    let addr = server.address("amaquet tls");
    let mut peer = Peer::over(authority.client().stream(addr));
    assert_eq!(peer.ask(HELLO, &json!({})).result()["protocol"], 1);
    assert_eq!(peer.run("counter.add", json!({"key": "c"}))["value"], 1);
    drop(peer);
    assert_eq!(
        Peer::of(&server).run("counter.get", json!({"key": "c"}))["value"],
        1
    );
    assert!(server.stop());
}
