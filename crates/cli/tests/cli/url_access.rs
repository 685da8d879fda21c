//! An upgraded HTTP connection gives a login no more access than it has elsewhere.

use std::io::{Read, Write};

use tanda_api::upgrade::PATH;
use tanda_test_support::{dial, http, read_until, wait_until};

use super::url::{ADMIN, KEY, Running, Tunnel};

/// A command of each protocol.
const COMMANDS: [&str; 3] = ["send q x", "exchange declare x", "amaquet server.ping"];

#[test]
fn a_user_has_its_permissions_and_tags() {
    let tunnel = Tunnel::start(&[]);
    let setup = "user create bert --password s3cret
        permission set bert ^own ^own ^own
        queue create other
        amaquet value.set other-value 1
        amaquet value.set own-value 1";
    tunnel.script(&tunnel.url(ADMIN), setup);
    let bert = tunnel.url("bert:s3cret");
    let without_tags = "exchange declare own-events --type topic
        exchange declare other => exit 1: refused
        send own x --vhost shop => exit 1: no access
        send own x --vhost none => exit 1: no access
        amaquet value.get own-value => exit 1: management tag";
    tunnel.script(&bert, without_tags);
    tunnel.admin("user set-tags bert management");
    tunnel.admin("topic-permission set bert own-events ^a ^a");
    let with_tag = "queue create own
        queue update own --max-attempts 2
        queue create other2 => exit 1: permission
        queue create own2 --on-enqueue hook.lua => exit 1: administrator
        queue update own --on-enqueue hook.lua => exit 1: administrator
        send own x => exit 1: amq.default
        consume other --ack --count 1 => exit 1: Forbidden
        config list => exit 1: administrator
        throttle show api => exit 1: permission
        key list => exit 1: permission
        amaquet value.set own-value 2
        amaquet value.get other-value => exit 1: FORBIDDEN
        amaquet key.scan => [\"own-value\"]
        amaquet queue.push own x => exit 1: amq.default
        amaquet queue.redrive own.dlq => exit 1: FORBIDDEN
        amaquet pubsub.publish own-events b x => exit 1: FORBIDDEN";
    tunnel.script(&bert, with_tag);
    tunnel.admin("user set-tags bert monitoring");
    tunnel.script(&bert, "throttle show api => exit 3: api");
    tunnel.admin("user set-tags bert impersonator");
    tunnel.admin("permission set bert ^own ^amq.default$ ^own");
    tunnel.script(
        &bert,
        "send own hello\nconsume own --ack --count 1 => hello",
    );
}

#[test]
fn a_command_ends_when_its_login_loses_access() {
    let tunnel = Tunnel::start(&[]);
    tunnel.admin("queue create q");
    tunnel.admin("user create bert --tag management --password s3cret");
    let key = tunnel.admin("key create worker");
    let (user, key) = (
        tunnel.url("bert:s3cret"),
        tunnel.url(&format!(":{}", key.trim())),
    );
    for (flags, change, closes) in [
        (&user, "permission set bert ^$ ^$ ^$", false),
        (&user, "user set-password bert --password new", true),
        (&key, "acl update k2 produce:a", false),
        (&key, "key revoke k2", true),
    ] {
        tunnel.admin("permission set bert .* .* .*");
        tunnel.admin("acl update k2 produce:*,consume:*,admin:*");
        let mut all = vec![tunnel.consumer(flags, "consume q --ack")];
        all.push(Running::start(
            tunnel.command(flags, "amaquet subscribe amq.topic news"),
        ));
        wait_until(|| {
            tunnel
                .admin("amaquet pubsub.channels amq.topic")
                .contains("news")
        });
        // FireMQ's consumers outlast a change of permissions.
        if closes {
            all.push(Running::start(
                tunnel.command(flags, "exchange listen amq.fanout"),
            ));
            wait_until(|| tunnel.admin("consumer list").contains("amq.gen"));
        }
        tunnel.admin(change);
        for running in all {
            assert_eq!(running.exit_code(), Some(1), "{change}");
        }
    }
}

#[test]
fn connection_limits_and_quotas_apply() {
    for (options, quota, said) in [
        (&["--limits-connections-max", "1"][..], 9, "connections_max"),
        (&[], 1, "limit"),
    ] {
        let tunnel = Tunnel::start(options);
        tunnel.admin(&format!("quota set user an@na --max-connections {quota}"));
        tunnel.admin("queue declare q");
        let _consumer = tunnel.consumer(&tunnel.url(ADMIN), "consume q --ack");
        for line in COMMANDS {
            tunnel.script(&tunnel.url(ADMIN), &format!("{line} => exit 1: {said}"));
        }
    }
}

#[test]
fn a_disabled_protocol_stays_disabled() {
    let tunnel = Tunnel::start(&["--no-firemq", "--no-amaquet"]);
    let script = "exchange declare x => exit 1: no_firemq
        amaquet server.ping => exit 1: no_amaquet";
    tunnel.script(&tunnel.url(ADMIN), script);
}

#[test]
fn upgrades_can_be_turned_off() {
    let tunnel = Tunnel::start(&["--no-http-upgrades"]);
    let script = "queue declare jobs => jobs
        send jobs x => exit 1: unset it or pass the fila listener's address with --addr
        exchange declare x => exit 1: no_http_upgrades
        amaquet server.ping => exit 1: no_http_upgrades";
    tunnel.script(&tunnel.url(ADMIN), script);
    let headers = format!("Upgrade: websocket\n{}", http::bearer(KEY));
    let response = http::send(&tunnel.address, "GET /fire", &headers, "");
    assert_eq!(response.status, 403, "{response:?}");
}

#[test]
fn the_route_refuses_browsers_and_closes_silent_connections() {
    let tunnel = Tunnel::start(&["--amaquet-limits-partial-frame-timeout", "100ms"]);
    let (address, key) = (tunnel.address.as_str(), http::bearer(KEY));
    let session = http::send(address, "POST /api/tanda/session", &key, "");
    let cookie = session.header("set-cookie").unwrap();
    for (headers, status) in [
        (key.clone(), 426),
        (format!("Upgrade: websocket\n{key}"), 426),
        ("Upgrade: fila".to_owned(), 401),
        (
            format!("Upgrade: fila\nX-Tanda-UI: 1\nCookie: {cookie}"),
            400,
        ),
    ] {
        let response = http::send(address, &format!("GET {PATH}"), &headers, "");
        assert_eq!(response.status, status, "{headers}: {response:?}");
    }
    let mut silent = dial(address);
    let request = format!("GET {PATH} HTTP/1.1\r\nHost: localhost\r\n{key}\r\nUpgrade: amaquet");
    write!(silent, "{request}\r\n\r\n").unwrap();
    read_until(&mut silent, b"101 Switching");
    silent.read_to_end(&mut Vec::new()).unwrap();
}
