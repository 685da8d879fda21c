//! RabbitMQ's configuration files: what applies, what warns, and what stops the start.

use tanda_runtime::config::{self, Loaded, RabbitMqEnvironment, RabbitMqFiles, Source};

use crate::configuration::sources;

const TLS: &str = "ssl_options.certfile = /c\nssl_options.keyfile = /k\n";
const AMQPS: &str = "listeners.ssl.default = 5671\n";
pub(crate) const TOKENS: &str = "auth_backends.1 = rabbit_auth_backend_oauth2\n\
    auth_backends.2 = internal\nauth_oauth2.resource_server_id = r\n\
    auth_oauth2.signing_keys.k = /k.pem\n";
const VERIFY: &str = "ssl_options.cacertfile = /ca\nssl_options.verify = verify_peer\n";

/// Loads `text` as in the image. Returns the errors as one text.
fn load(text: &str, env: &[(&str, &str)]) -> Result<Loaded, String> {
    let mut sources = sources("", &[&[("TANDA_BIND", "::")], env].concat(), &[]);
    sources.rabbitmq_environment = RabbitMqEnvironment::new(&sources.env, true);
    sources.rabbitmq_files = RabbitMqFiles {
        files: vec![("rabbitmq.conf".to_owned(), text.to_owned())],
        memory_bytes: Some(1000 << 20),
        is_in_image: true,
    };
    config::load(&sources).map_err(|it| it.to_string())
}

/// The options that the file sets, as `key=value`.
fn options(text: &str) -> String {
    let origins = load(text, &[]).unwrap().origins.into_iter();
    let set = origins.filter(|it| matches!(it.2, Source::File(_)));
    Vec::from_iter(set.map(|(key, value, _)| format!("{key}={value}"))).join(" ")
}

/// The listeners that other machines can reach.
pub(crate) fn public(loaded: &Loaded) -> String {
    let listeners = loaded.config.listener_addresses().into_iter().flatten();
    let public = listeners.filter(|it| it.1.is_some_and(|it| !it.ip().is_loopback()));
    Vec::from_iter(public.map(|it| it.0)).join(", ")
}

pub(crate) fn warns(loaded: &Loaded, text: &str) -> bool {
    loaded.warnings.iter().any(|it| it.contains(text))
}

#[test]
fn entries_with_an_equivalent_apply() {
    for (text, expected) in [
        ("# a\r\n heartbeat=30 # b\r\n", "limits.heartbeat=30s"),
        ("heartbeat = 1\nheartbeat = 2", "limits.heartbeat=2s"),
        ("consumer_timeout = 9000", "limits.ack_timeout=9000ms"),
        (
            "consumer_timeout = 31622400000",
            "limits.ack_timeout=31536000000ms",
        ),
        (
            "consumer_timeout = 99999999999999999999",
            "limits.ack_timeout=31536000000ms",
        ),
        ("max_connections = 5", "limits.connections_max=5"),
        (
            "max_channels_per_connection = 0",
            "limits.channels_max=65535",
        ),
        ("default_queue_type = quorum", "queue.default_type=quorum"),
        ("channel_max = 0", "limits.channels_max=65535"),
        ("max_message_size = 512MiB", "limits.max_message=201326592"),
        ("disk_free_limit.absolute = 2GB", "disk.alarm=2GB"),
        ("disk_free_limit.relative = 0.5", "disk.alarm=524288000"),
        ("log.console.level = warning", "log.level=warn"),
        ("listeners.tcp.default = 5000", "amqp=[::]:5000"),
        ("management.tcp.ip = 10.0.0.1", "http=10.0.0.1:15672"),
        ("load_definitions = 'a#b'", "load_definitions=a#b"),
        ("loopback_users.a = true", "auth.loopback_users=a,guest"),
        (
            "loopback_users = none",
            "auth.guest=true auth.loopback_users=",
        ),
        ("auth_backends.1 = internal\nproxy_protocol = false", ""),
    ] {
        assert_eq!(options(text), expected, "{text}");
    }
    let expected = "oauth.signing_keys=k=/k.pem oauth.resource_server_id=r";
    assert_eq!(options(TOKENS), expected);
}

#[test]
fn a_restriction_of_amqp_applies_to_every_messaging_listener() {
    for text in ["listeners.tcp = none", "listeners.tcp.a = 127.0.0.1:5672"] {
        let config = load(text, &[]).unwrap().config;
        let listeners = config.listener_addresses().into_iter().flatten();
        let public = listeners.filter(|it| it.1.is_some_and(|it| !it.ip().is_loopback()));
        assert_eq!(Vec::from_iter(public.map(|it| it.0)), ["http"], "{text}");
        assert!(config.no_http_upgrades);
    }
    let https = load(&format!("{TLS}management.ssl.port = 443"), &[]);
    assert!(https.unwrap().config.http.ip().is_loopback());
}

#[test]
fn relative_limits_follow_the_overridden_memory() {
    for (more, expected) in [
        ("", "memory.limit=600000000"),
        (
            "vm_memory_high_watermark.relative = 0.5",
            "memory.limit=500000000",
        ),
        (
            "vm_memory_high_watermark.absolute = 2GB",
            "memory.limit=2GB",
        ),
        (
            "disk_free_limit.relative = 2.0",
            "memory.limit=600000000 disk.alarm=2000000000",
        ),
    ] {
        let text = format!("total_memory_available_override_value = 1GB\n{more}");
        assert_eq!(options(&text), expected, "{more}");
    }
}

#[test]
fn a_certificate_opens_only_the_listeners_that_the_file_has() {
    let closed = format!("{TLS}listeners.tcp = none\nmanagement.tcp.ip = 127.0.0.1\n");
    let messaging = "fila tls, amqp tls, firemq tls, amaquet tls";
    for (more, env, expected) in [
        ("", None, ""),
        ("", Some(("TANDA_TLS_CLIENT_CA", "/own")), ""),
        ("listeners.ssl = none", None, ""),
        ("listeners.ssl.1 = 127.0.0.1:5671", None, ""),
        (AMQPS, None, messaging),
        ("management.ssl.port = 443", None, "http tls"),
        ("management.ssl.certfile = /c", None, "http tls"),
        ("", Some(("TANDA_NO_HTTP_TLS", "false")), "http tls"),
        ("", Some(("TANDA_AMQP_TLS", "[::]:1")), "amqp tls"),
        (
            "",
            Some(("TANDA_TLS_CERTIFICATE", "/own")),
            &format!("{messaging}, http tls"),
        ),
    ] {
        let loaded = load(&format!("{closed}{more}"), env.as_slice()).unwrap();
        assert_eq!(public(&loaded), expected, "{more} {env:?}");
    }
    let unused = load(&format!("{TLS}{VERIFY}"), &[]).unwrap();
    assert!(warns(&unused, "ssl_options.certfile has no effect"));
    let only_https = load(&TLS.replace("ssl_options", "management.ssl"), &[]).unwrap();
    assert_eq!(public(&only_https), "fila, amqp, firemq, amaquet, http tls");
}

#[test]
fn the_other_protocols_leave_out_ipv6_with_amqp() {
    let config = load("listeners.tcp.1 = 0.0.0.0:5672", &[]).unwrap().config;
    assert!(config.fila.is_ipv4() && config.firemq.is_ipv4() && config.amaquet.is_ipv4());
    assert!(!config.no_http_upgrades);
}

#[test]
fn another_protocol_gives_up_its_default_port() {
    for (text, closed) in [
        ("listeners.tcp.default = 5673", "firemq"),
        ("listeners.tcp.default = 10.0.0.1:5555", "fila"),
        ("management.tcp.port = 7272", "amaquet"),
        (&format!("{TLS}listeners.ssl.default = 5674"), "firemq_tls"),
    ] {
        assert!(
            options(text).contains(&format!("no_{closed}=true")),
            "{text}"
        );
        assert!(warns(
            &load(text, &[]).unwrap(),
            &format!("{closed} is off")
        ));
    }
    let moved = load(
        "listeners.tcp.default = 5673",
        &[("TANDA_FIREMQ", "[::]:1")],
    );
    assert!(!moved.unwrap().config.no_firemq);
}

#[test]
fn a_ca_verifies_clients_only_with_verify_peer() {
    let with = |more: &str| options(&format!("{TLS}{AMQPS}{more}"));
    assert!(!with("ssl_options.cacertfile = /ca").contains("client_ca"));
    for (more, mode) in [
        ("", "required"),
        ("ssl_options.fail_if_no_peer_cert = true", "required"),
        ("ssl_options.fail_if_no_peer_cert = false", "optional"),
    ] {
        let options = with(&format!("{VERIFY}{more}"));
        let expected = format!("tls.client_ca=/ca tls.client_auth={mode}");
        assert!(options.ends_with(&expected), "{options}");
    }
}

#[test]
fn a_certificate_logs_in_only_with_the_mechanism_external() {
    let name = "ssl_cert_login_from = common_name\n";
    let external = format!("{name}auth_mechanisms.1 = PLAIN\nauth_mechanisms.2 = EXTERNAL");
    for (more, expected) in [
        ("", "distinguished_name"),
        (name, "distinguished_name"),
        (&external, "common_name"),
    ] {
        let options = options(&format!("{TLS}{AMQPS}{VERIFY}{more}"));
        let expected = format!("auth.certificate_name={expected}");
        assert!(options.contains(&expected), "{options}");
        let is_off = options.contains("auth.certificate_logins=false");
        assert_eq!(is_off, more != external, "{options}");
    }
    let own = [("TANDA_AUTH_CERTIFICATE_NAME", "common_name")];
    let loaded = load(&format!("{TLS}{AMQPS}{VERIFY}"), &own).unwrap();
    assert!(loaded.config.auth_certificate_logins);
}

#[test]
fn https_shares_the_verification_of_clients() {
    let with = |more: &str| load(&format!("{TLS}{AMQPS}{VERIFY}{more}"), &[]);
    let https = "management.ssl.verify = verify_peer\n";
    for (more, locks_out) in [
        ("", false),
        ("management.ssl.port = 443", true),
        (
            "management.ssl.port = 443\nssl_options.fail_if_no_peer_cert = false",
            false,
        ),
        (https, false),
        (
            &format!("{https}management.ssl.fail_if_no_peer_cert = false"),
            true,
        ),
    ] {
        assert_eq!(warns(&with(more).unwrap(), "browsers"), locks_out, "{more}");
    }
    let other_ca = with(&format!("{https}management.ssl.cacertfile = /other"));
    assert!(other_ca.unwrap_err().contains("management.ssl.cacertfile"));
}

#[test]
fn definitions_replace_the_default_user_unless_tandas_option_names_them() {
    let admin = [
        ("RABBITMQ_DEFAULT_USER", "a"),
        ("RABBITMQ_DEFAULT_PASS", "p"),
    ];
    let is_skipped = |it: &Loaded| {
        it.config
            .default_user
            .as_ref()
            .is_some_and(|it| it.is_skipped)
    };
    for key in [
        "load_definitions",
        "management.load_definitions",
        "definitions.local.path",
    ] {
        let text = format!("{key} = /d\n");
        let guest = load(&text, &[]).unwrap();
        assert!(is_skipped(&guest) && guest.warnings.is_empty());
        let in_file = load(&format!("{text}default_user = a\ndefault_pass = p"), &[]);
        for named in [in_file.unwrap(), load(&text, &admin).unwrap()] {
            assert!(is_skipped(&named) && warns(&named, "RABBITMQ_DEFAULT_USER"));
        }
        let own = [admin.as_slice(), &[("TANDA_LOAD_DEFINITIONS", "/d")]].concat();
        assert!(!is_skipped(&load(&text, &own).unwrap()));
    }
}

#[test]
fn the_variables_win() {
    let text = "heartbeat = 5\ndefault_user = a\ndefault_pass = $(SECRET)\ndefault_vhost = v";
    let env = [
        ("TANDA_LIMITS_HEARTBEAT", "7s"),
        ("RABBITMQ_DEFAULT_USER", "guest"),
        ("SECRET", "guest"),
    ];
    let config = load(text, &env).unwrap().config;
    assert_eq!(config.limits_heartbeat.as_secs(), 7);
    let user = config.default_user.unwrap();
    assert!(user.is_default_login() && user.is_remote);
    assert_eq!(user.vhost, "v");
}

#[test]
fn a_password_in_the_file_completes_a_name_in_the_variables() {
    let loaded = load("default_pass = p", &[("RABBITMQ_DEFAULT_USER", "a")]);
    assert_eq!(loaded.unwrap().config.default_user.unwrap().name, "a");
}

#[test]
fn guest_stays_local_where_rabbitmq_would_not_admit_it() {
    for more in ["loopback_users.guest = true", "load_definitions = /d"] {
        let config = load(&format!("default_pass = guest\n{more}"), &[]);
        assert!(!config.unwrap().config.default_user.unwrap().is_remote);
    }
    let lifted = options("loopback_users.guest = false\nload_definitions = /d");
    assert_eq!(lifted, "auth.loopback_users= load_definitions=/d");
}

#[test]
fn a_restriction_without_an_equivalent_stops_the_start() {
    for line in [
        "auth_backends.1 = s3cret",
        "auth_backends.1 = oauth2",
        "auth_mechanisms.1 = EXTERNAL",
        "credential_validator.regexp = s3cret",
        "default_pass = encrypted:s3cret",
        "default_permissions.write = s3cret",
        "default_user = s3cret",
        "default_user_tags.monitoring = true",
        "default_users.a.password = s3cret",
        "definitions.https.url = s3cret",
        "definitions.import_backend = https",
        "http_dispatch.auth_backends.1 = s3cret",
        "http_dispatch.auth_backends.1 = internal_loopback",
        "http_dispatch.auth_backends.1 = oauth2",
        "http_dispatch.auth_backends.1.authz = http",
        "listeners.tcp.1 = s3cret:1",
        "management.disable_basic_auth = true",
        "management.ssl.verify = verify_peer",
        "proxy_protocol = true",
        "ssl_cert_login_from = s3cret",
        "ssl_options.crl_check = peer",
        "ssl_options.password = s3cret",
        "ssl_options.verify = verify_peer",
        "ssl_options.versions.1 = tlsv1.3",
    ] {
        let error = load(line, &[]).unwrap_err();
        let key = line.split(' ').next().unwrap();
        assert!(error.contains(&format!("rabbitmq.conf: {key} ")), "{error}");
        assert!(!error.contains("s3cret"), "{error}");
    }
    for (text, cause) in [
        ("\ndefault_pass s3cret", "line 2"),
        ("default_pass = $(s3cret)", "not set"),
        ("default_pass = $(<s3cret)", "$(<FILE)"),
        ("default_pass = '''s3cret'''", "triple quotes"),
        ("include s3cret.inc", "`include`"),
        (
            "% a\n[{rabbit, [{default_pass, [s3cret]}]}].",
            "default_pass",
        ),
    ] {
        let error = load(text, &[]).unwrap_err();
        assert!(
            error.contains(cause) && !error.contains("s3cret"),
            "{error}"
        );
    }
}

#[test]
fn http_must_have_the_same_backends_as_amqp() {
    let internal = "http_dispatch.auth_backends.1 = internal\n";
    let both = format!("{internal}http_dispatch.auth_backends.2 = oauth2\n");
    for text in [internal, &format!("{TOKENS}{both}")] {
        assert_eq!(load(text, &[]).unwrap().warnings, [""; 0], "{text}");
    }
    for text in [&format!("{TOKENS}{internal}"), &both] {
        let error = load(text, &[]).unwrap_err();
        assert!(error.contains("http_dispatch.auth_backends.1 "), "{error}");
    }
}

#[test]
fn a_check_of_tokens_is_honoured_or_refused() {
    let with = |key, value| load(&format!("{TOKENS}auth_oauth2.{key} = {value}"), &[]);
    for key in [
        "require_exp",
        "discovery.verify_issuer",
        "discovery.verify_https_endpoints",
    ] {
        assert_eq!(with(key, "true").unwrap().warnings, [""; 0], "{key}");
        for value in ["false", "s3cret"] {
            let error = with(key, value).unwrap_err();
            assert!(error.contains(key) && !error.contains("s3cret"), "{error}");
        }
    }
    let key = "https.peer_verification";
    assert!(warns(&with(key, "verify_none").unwrap(), key));
    assert!(with(key, "verify_peer").unwrap_err().contains(key));
}

#[test]
fn a_warning_names_every_other_entry_without_its_value() {
    for key in [
        "auth_oauth2.issuer",
        "cluster_formation.classic_config.nodes.1",
        "consumer_timeout",
        "default_queue_type",
        "log.file",
        "total_memory_available_override_value",
        "max_message_size",
        "mqtt.default_pass",
        "vm_memory_high_watermark.relative",
    ] {
        let warnings = load(&format!("{key} = s3cret"), &[]).unwrap().warnings;
        let [warning] = warnings.as_slice() else {
            panic!("{key}: {warnings:?}")
        };
        assert!(warning.starts_with(&format!("rabbitmq.conf: {key} has no effect")));
        assert!(!warning.contains("s3cret"), "{warning}");
    }
    assert_eq!(load("[{ra, [{a, 1}]}].", &[]).unwrap().warnings.len(), 1);
}
