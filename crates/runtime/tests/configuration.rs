//! Configuration: precedence, error reports, and that the reference page is up to date.

use tanda_runtime::config::{
    self, ConfigErrors, ConfiguredPassword, OPTIONS, RabbitMqEnvironment, Source, Sources,
};

pub(crate) fn sources(file: &str, env: &[(&str, &str)], flags: &[(&str, &str)]) -> Sources {
    let owned = |pairs: &[(&str, &str)]| {
        let pair = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        pairs.iter().map(pair).collect()
    };
    let env: Vec<_> = owned(env);
    Sources {
        file: Some(("tanda.toml".to_owned(), file.to_owned())),
        flags: owned(flags),
        rabbitmq_environment: RabbitMqEnvironment::new(&env, false),
        env,
        ..Sources::default()
    }
}

pub(crate) fn mistakes(file: &str, env: &[(&str, &str)], flags: &[(&str, &str)]) -> Vec<String> {
    let ConfigErrors(found) = config::load(&sources(file, env, flags)).unwrap_err();
    found.iter().map(ToString::to_string).collect()
}

#[test]
fn every_default_is_valid_and_within_its_bounds() {
    let loaded = config::load(&Sources::default()).unwrap();
    assert_eq!(loaded.origins.len(), OPTIONS.len());
    assert!(
        loaded
            .origins
            .iter()
            .all(|(_, _, source)| *source == Source::Default)
    );
    assert_eq!(loaded.config.fila.to_string(), "127.0.0.1:5555");
    assert_eq!(loaded.config.amqp.to_string(), "127.0.0.1:5672");
    assert_eq!(loaded.config.firemq.to_string(), "127.0.0.1:5673");
    assert_eq!(loaded.config.amaquet.to_string(), "127.0.0.1:7272");
    assert_eq!(loaded.config.http.to_string(), "127.0.0.1:15672");
}

#[test]
fn keys_flags_and_variables_are_distinct() {
    let distinct = |names: Vec<String>| {
        let set: std::collections::BTreeSet<&String> = names.iter().collect();
        set.len() == names.len()
    };
    assert!(distinct(OPTIONS.iter().map(|spec| spec.flag()).collect()));
    assert!(distinct(OPTIONS.iter().map(|spec| spec.env()).collect()));
}

#[test]
fn flags_win_over_environment_over_file_over_default() {
    let file = "fila = \"127.0.0.1:1\"\nhttp = \"127.0.0.1:2\"\nno_http = false\n\
                [limits]\nconnections_max = 3\n";
    let env = [
        ("TANDA_HTTP", "127.0.0.1:4"),
        ("TANDA_LIMITS_CONNECTIONS_MAX", "5"),
    ];
    let flags = [("limits.connections_max", "6")];
    let loaded = config::load(&sources(file, &env, &flags)).unwrap();
    assert_eq!(loaded.config.fila.port(), 1);
    assert_eq!(loaded.config.http.port(), 4);
    assert_eq!(loaded.config.limits_connections_max, 6);
    let source = |key| {
        let found = loaded.origins.iter().find(|(k, ..)| *k == key);
        found.map(|(.., source)| source.to_string()).unwrap()
    };
    assert_eq!(source("fila"), "tanda.toml");
    assert_eq!(source("http"), "TANDA_HTTP");
    assert_eq!(source("limits.connections_max"), "--limits-connections-max");
    assert_eq!(source("log.level"), "default");
}

#[test]
fn all_errors_are_reported_at_once_with_their_source() {
    let file = "data_dri = \"x\"\n[limits]\nmax_frame = \"big\"\nconnections_max = 0\n";
    let found = mistakes(file, &[("TANDA_LOG_LEVEL", "loud")], &[("fila", "nowhere")]);
    let expect = [
        "tanda.toml: unknown option `data_dri`; did you mean `data_dir`?",
        "--fila: fila = \"nowhere\": expected an IP address and a port, \
         like \"127.0.0.1:5555\" or \"[::1]:5555\"",
        "TANDA_LOG_LEVEL: log.level = \"loud\": expected error, warn, info, debug or trace",
        "tanda.toml: limits.connections_max = \"0\": the allowed range is 1 to 1000000",
        "tanda.toml: limits.max_frame = \"big\": expected a size, like 512MB, 512Mi, \
         1.5GiB or a whole number of bytes",
    ];
    assert_eq!(found, expect);
}

#[test]
fn a_duration_needs_a_unit_and_a_size_does_not() {
    let file = "[limits]\nmax_frame = 1048576\nframe_timeout = 60\n";
    let found = mistakes(file, &[], &[]);
    assert_eq!(found.len(), 1, "{found:?}");
    assert!(
        found[0].contains("frame_timeout = \"60\": the unit is missing"),
        "{found:?}"
    );
}

#[test]
fn values_are_read_as_people_write_them() {
    let file = "http_hosts = \"a, b\"\n[memory]\nlimit = \"512MB\"\n[disk]\nalarm = \"1.5GiB\"\n\
                [[users]]\nname = \"anna\"\ntags = \"monitoring, management\"\n";
    let env = [
        ("TANDA_LOG_LEVEL", "WARNING\r"),
        ("TANDA_NO_AMQP", "True"),
        ("TANDA_AUTH_CERTIFICATE_NAME", "Distinguished-Name"),
    ];
    let flags = [("queue.visibility_timeout", "1h30m")];
    let config = config::load(&sources(file, &env, &flags)).unwrap().config;
    assert_eq!(config.http_hosts, ["a", "b"]);
    assert_eq!(config.users[0].tags, ["monitoring", "management"]);
    assert_eq!(
        (config.memory_limit.0, config.disk_alarm.0),
        (512_000_000, 3 << 29)
    );
    assert_eq!(config.queue_visibility_timeout.as_secs(), 5_400);
    assert_eq!(config.log_level, config::LogLevel::Warn);
    assert_eq!(
        config.auth_certificate_name,
        config::CertificateName::DistinguishedName
    );
    assert!(config.no_amqp);
}

#[test]
fn the_defaults_that_max_body_bounds_follow_it() {
    for (max_body, max_message, max_frame) in [("64MiB", 64, 16), ("1MiB", 1, 1), ("1GiB", 128, 16)]
    {
        let loaded = config::load(&sources("", &[], &[("limits.max_body", max_body)])).unwrap();
        assert_eq!(loaded.config.limits_max_message.0, max_message << 20);
        assert_eq!(loaded.config.limits_max_frame.0, max_frame << 20);
        let shown = (
            "limits.max_message",
            format!("{max_message}MiB"),
            Source::Default,
        );
        assert!(loaded.origins.contains(&shown));
    }
}

#[test]
fn an_address_may_be_the_url_that_the_cli_reads() {
    let env = [
        ("TANDA_HTTP", "http://localhost:1/"),
        ("TANDA_FIREMQ", "fire://anna:s3cret@127.0.0.1/shop"),
        ("TANDA_AMAQUET", ""),
        ("TANDA_PASSWORD", "s3cret"),
    ];
    let loaded = config::load(&sources("", &env, &[])).unwrap();
    assert_eq!(loaded.config.http.to_string(), "127.0.0.1:1");
    assert_eq!(loaded.config.firemq.to_string(), "127.0.0.1:5673");
    assert_eq!(loaded.config.amaquet.port(), 7272);
    assert_eq!(loaded.warnings, [""; 0]);
    assert!(!format!("{loaded:?}").contains("s3cret"));

    let files = "http = \"http://127.0.0.1:4\"\n[tls]\ncertificate = \"c.pem\"\nkey = \"k.pem\"\n";
    let env = [
        ("TANDA_HTTP", "https://127.0.0.1:2"),
        ("TANDA_FIREMQ", "wss://127.0.0.1:2/fire"),
    ];
    let loaded = config::load(&sources(files, &env, &[])).unwrap();
    assert_eq!(loaded.config.http_tls, "127.0.0.1:2".parse().ok());
    assert_eq!(loaded.config.http.port(), 4);
    assert!(
        loaded.warnings[0].contains("WebSocket"),
        "{:?}",
        loaded.warnings
    );
    let found = mistakes(files, &env, &[("http_tls", "127.0.0.1:3")]);
    assert!(
        found[0].contains("--http-tls sets http_tls to another port"),
        "{found:?}"
    );
}

#[test]
fn a_url_that_names_no_listener_is_refused_without_its_password() {
    for (url, said) in [
        ("amqp://anna:s3cret@127.0.0.1:1", "does not serve amqp://"),
        ("http://anna:s3cret@127.0.0.1", "the port is missing"),
        (
            "http://anna:s3cret/x@127.0.0.1:1",
            "the port is not a number",
        ),
        ("http://anna:s3cret@1.2.3:1", "expected an IP address"),
        ("http://anna:s3cret", "the port is not a number"),
        ("anna:s3cret", "expected an IP address"),
    ] {
        let found = mistakes("", &[("TANDA_HTTP", url)], &[]).concat();
        assert!(found.contains(said) && !found.contains("s3cret"), "{found}");
    }
    let found = mistakes("", &[], &[("firemq", "fire://127.0.0.1:1/shop")]);
    assert!(found[0].contains("no user, password or path"), "{found:?}");
}

#[test]
fn a_host_name_in_a_variable_is_for_the_cli_and_opens_no_public_listener() {
    for (file, value, address) in [
        ("", "http://anna:s3cret@broker:1", "127.0.0.1:1"),
        ("", "broker:1", "127.0.0.1:1"),
        ("", "https://broker:1", "127.0.0.1:15672"),
        ("http = \"127.0.0.2:4\"", "http://broker:1", "127.0.0.2:4"),
    ] {
        let loaded = config::load(&sources(file, &[("TANDA_HTTP", value)], &[])).unwrap();
        assert_eq!(loaded.config.http.to_string(), address);
        assert!(loaded.warnings.concat().contains("host name \"broker\""));
        assert!(!format!("{loaded:?}").contains("s3cret"));
    }
    assert_eq!(mistakes("", &[], &[("http", "broker:1")]).len(), 1);
}

#[test]
fn well_known_tags_of_configured_users_ignore_case() {
    let file = "[[users]]\nname = \"a\"\ntags = [\"Administrator\", \"Team\"]";
    let loaded = config::load(&sources(file, &[], &[])).unwrap();
    assert_eq!(loaded.config.users[0].tags, ["administrator", "Team"]);
}

#[test]
fn files_of_rabbitmq_are_named() {
    for (file, said) in [
        ("listeners.tcp.default = 5672\n", "rabbitmq.conf"),
        (
            "# ours\nlog.console.level = info\ndefault_pass = s3cret\n",
            "rabbitmq.conf",
        ),
        (
            "%% ours\n[\n  {rabbit, [{default_pass, <<\"s3cret\">>}]}\n].\n",
            "advanced.config",
        ),
        ("{\"users\": []}", "--load-definitions"),
    ] {
        let found = mistakes(file, &[], &[]).concat();
        assert!(found.contains(said) && !found.contains("s3cret"), "{found}");
    }
    assert_eq!(mistakes("[limits]\nheartbeat = 1s\n", &[], &[]).len(), 1);
}

#[test]
fn a_value_of_the_wrong_type_is_refused() {
    let found = mistakes(
        "no_http = \"maybe\"\nhttp_hosts = [1]\ndata_dir = true\n",
        &[],
        &[],
    );
    assert_eq!(found.len(), 3, "{found:?}");
}

#[test]
fn a_toml_syntax_error_names_the_file_and_line() {
    let found = mistakes("fila = \n", &[], &[]);
    assert_eq!(found.len(), 1);
    assert!(found[0].starts_with("tanda.toml: "), "{found:?}");
    assert!(found[0].contains("line 1"), "{found:?}");
    for pasted in ["\ndata_dir = “x”\n", "\ndata_dir\u{a0}= \"x\"\n"] {
        let found = mistakes(pasted, &[], &[]).concat();
        assert!(
            found.contains("line 2") && found.contains("typographic"),
            "{found}"
        );
    }
}

#[test]
fn an_unknown_variable_is_a_warning_because_orchestrators_add_their_own() {
    let env = [
        ("TANDA_DATA_DRI", "x"),
        ("TANDA_SERVICE_HOST", "10.0.0.1"),
        ("PATH", "/bin"),
    ];
    let loaded = config::load(&sources("", &env, &[])).unwrap();
    assert_eq!(loaded.warnings.len(), 2, "{:?}", loaded.warnings);
    assert!(loaded.warnings[0].contains("did you mean TANDA_DATA_DIR?"));
}

#[test]
fn an_unauthenticated_public_address_must_be_allowed_explicitly() {
    let flags = [("fila", "0.0.0.0:5555")];
    let found = mistakes("", &[], &flags);
    assert_eq!(found.len(), 1);
    assert!(found[0].contains("--allow-unauthenticated"), "{found:?}");
    let allowed = [flags[0], ("allow_unauthenticated", "true")];
    assert!(config::load(&sources("", &[], &allowed)).is_ok());
    let closed = [flags[0], ("no_fila", "true")];
    assert!(config::load(&sources("", &[], &closed)).is_ok());
}

#[test]
fn the_error_for_no_listeners_also_names_the_tls_options() {
    let listeners = ["fila", "amqp", "firemq", "amaquet", "http"];
    let plain = listeners.map(|it| format!("no_{it} = true\n")).concat();
    let found = mistakes(&plain, &[], &[]);
    assert!(found[0].contains("set tls.certificate"), "{found:?}");
    let tls = listeners.map(|it| format!("no_{it}_tls = true\n")).concat();
    let all = format!("{plain}{tls}[tls]\ncertificate = \"c.pem\"\nkey = \"k.pem\"\n");
    let found = mistakes(&all, &[], &[]);
    assert!(found[0].contains("no listener would be"), "{found:?}");
    assert!(found[0].contains("no_http_tls"), "{found:?}");
}

#[test]
fn contradictions_are_refused() {
    let listeners = ["fila", "amqp", "firemq", "amaquet", "http"];
    let closed: String = listeners
        .map(|listener| format!("no_{listener} = true\n"))
        .concat();
    assert_eq!(mistakes(&closed, &[], &[]).len(), 1);
    assert_eq!(
        mistakes("fila = \"127.0.0.1:9\"\nhttp = \"127.0.0.1:9\"\n", &[], &[]).len(),
        1
    );
    let sizes = "[limits]\nmax_body = \"1MiB\"\nmax_frame = \"2MiB\"\nmax_message = \"2MiB\"\n";
    assert_eq!(mistakes(sizes, &[], &[]).len(), 2);
    let payloads = "[amaquet.limits]\nmax_payload = \"2MiB\"\npayload_reservation = \"1MiB\"\n";
    assert_eq!(mistakes(payloads, &[], &[]).len(), 1);
}

#[test]
fn cluster_options_need_the_listener() {
    for (key, value) in [
        ("cluster.advertise", "node-1"),
        ("cluster.secret_file", "secret"),
        ("cluster.init", "true"),
        ("cluster.join", "node-2:5560"),
        ("cluster.replication", "5"),
        ("cluster.zone", "a"),
        ("cluster.replace_after", "1m"),
        ("cluster.log_retention", "2GiB"),
        ("cluster.snapshot_rate", "1MiB"),
    ] {
        let found = mistakes("", &[], &[(key, value)]).concat();
        let expected = format!("{key} is set but cluster.listen is not");
        assert!(found.starts_with(&expected), "{found}");
    }
    let template = [("TANDA_CLUSTER_INIT", "false"), ("TANDA_CLUSTER_JOIN", "")];
    config::load(&sources("", &template, &[])).unwrap();
}

#[test]
fn cluster_addresses_must_be_dialable() {
    let file = "[cluster]\nlisten = \"10.0.0.1:5560\"\nsecret_file = \"secret\"\n\
                join = [\"node-2:5560\", \"[fd00::3]:5560\"]\n";
    config::load(&sources(file, &[], &[])).unwrap();
    for (key, value, expected) in [
        ("cluster.secret_file", "", "cluster.secret_file is not"),
        ("cluster.listen", "0.0.0.0:5560", "set cluster.advertise"),
        (
            "cluster.listen",
            "127.0.0.1:5555",
            "fila and cluster.listen",
        ),
        ("cluster.advertise", "[::]:5560", "a wildcard address"),
        ("cluster.advertise", "node-1:0", "port 0"),
        ("cluster.advertise", "[node-1]", "neither a name nor"),
        ("cluster.zone", "rack\n1", "at most 63 letters"),
        ("cluster.zone", &"z".repeat(64), "at most 63 letters"),
        ("cluster.join", "node-2", "the port is missing"),
        ("advertised_http_addr", "node-1", "the port is missing"),
        ("advertised_http_addr", "http://n:1", "without a scheme"),
        (
            "cluster.join",
            "amqp://me:hush@node-2:1",
            "without a scheme",
        ),
    ] {
        let found = mistakes(file, &[], &[(key, value)]).concat();
        assert!(found.contains(expected), "{found}");
        assert!(!found.contains("hush"), "{found}");
    }
}

#[test]
fn the_payloads_of_amaquet_have_a_hard_limit() {
    let with = |bytes: &str| format!("[amaquet.limits]\nmax_payload = \"{bytes}\"\n");
    let most = config::load(&sources(&with("64MiB"), &[], &[])).unwrap();
    assert_eq!(most.config.amaquet_max_payload.0, 64 << 20);
    assert_eq!(mistakes(&with("65MiB"), &[], &[]).len(), 1);
}

/// TOML does not allow `amaquet = "..."` together with an `[amaquet]` section.
#[test]
fn a_listener_address_can_be_set_in_its_section() {
    let file = "[amaquet]\naddress = \"127.0.0.1:1\"\nvhost = \"shop\"\n\
                [amaquet.limits]\nmax_payload = \"1MiB\"\nmax_wait = \"1m\"\n";
    let config = config::load(&sources(file, &[], &[])).unwrap().config;
    assert_eq!(config.amaquet.port(), 1);
    assert_eq!(config.amaquet_vhost, "shop");
    assert_eq!(config.amaquet_max_payload.0, 1 << 20);
    assert_eq!(config.amaquet_max_wait.as_secs(), 60);
    let plain = config::load(&sources("amaquet = \"127.0.0.1:2\"\n", &[], &[]));
    assert_eq!(plain.unwrap().config.amaquet.port(), 2);
    let other = mistakes(
        "[no_fila]\naddress = true\n[limits]\naddress = 1\n",
        &[],
        &[],
    );
    assert_eq!(other.len(), 2, "{other:?}");
}

#[test]
fn options_of_tls_belong_together() {
    let files = "[tls]\ncertificate = \"c.pem\"\nkey = \"k.pem\"\n";
    let loaded = config::load(&sources(files, &[], &[])).unwrap();
    assert_eq!(loaded.config.fila_tls, None);
    for (file, expected) in [
        ("[tls]\ncertificate = \"c.pem\"\n", "tls.key is not"),
        ("[tls]\nkey = \"k.pem\"\n", "tls.certificate is not"),
        ("[tls]\nclient_ca = \"a.pem\"\n", "tls.certificate is not"),
        ("fila_tls = \"127.0.0.1:1\"\n", "tls.certificate is not"),
        ("amqp_tls = \"127.0.0.1:1\"\n", "tls.certificate is not"),
        ("firemq_tls = \"127.0.0.1:1\"\n", "tls.certificate is not"),
        ("amaquet_tls = \"127.0.0.1:1\"\n", "tls.certificate is not"),
        ("http_tls = \"127.0.0.1:1\"\n", "tls.certificate is not"),
    ] {
        let found = mistakes(file, &[], &[]);
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].contains(expected), "{found:?}");
    }
    let closed = [
        "no_fila_tls",
        "no_amqp_tls",
        "no_firemq_tls",
        "no_amaquet_tls",
        "no_http_tls",
    ];
    let closed = closed.map(|flag| (flag, "true"));
    let unused = mistakes(files, &[], &closed);
    assert!(unused[0].contains("no listener uses it"), "{unused:?}");
    let same = mistakes(files, &[], &[("fila_tls", "127.0.0.1:5555")]);
    assert!(same[0].contains("fila and fila_tls are both"), "{same:?}");
}

#[test]
fn a_public_listener_may_require_certificates_instead() {
    let files = "[tls]\ncertificate = \"c.pem\"\nkey = \"k.pem\"\n";
    let open = [("fila_tls", "0.0.0.0:5556")];
    assert_eq!(mistakes(files, &[], &open).len(), 1);
    let proved = [open[0], ("tls.client_ca", "a.pem")];
    assert!(config::load(&sources(files, &[], &proved)).is_ok());
    let optional = [proved[0], proved[1], ("tls.client_auth", "optional")];
    assert_eq!(mistakes(files, &[], &optional).len(), 1);
}

#[test]
fn the_page_lists_every_option_as_it_is_declared() {
    const BEGIN: &str = "<!-- options: begin -->\n";
    const END: &str = "<!-- options: end -->";
    let path = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../docs/operations/configuration.md"
    );
    let page = std::fs::read_to_string(path).unwrap();
    let (before, rest) = page.split_once(BEGIN).unwrap();
    let (table, after) = rest.split_once(END).unwrap();
    if table != config::markdown() {
        if std::env::var_os("TANDA_WRITE_DOCS").is_some() {
            let fresh = format!("{before}{BEGIN}{}{END}{after}", config::markdown());
            std::fs::write(path, fresh).unwrap();
            return;
        }
        panic!(
            "docs/operations/configuration.md does not match the declared options; run \
             `TANDA_WRITE_DOCS=1 cargo test -p tanda-runtime configuration::`"
        );
    }
}

const SECRET: &str = "a-bootstrap-key-that-nobody-may-see-1";

#[test]
fn a_secret_is_never_shown() {
    let env = [("TANDA_AUTH_BOOTSTRAP_APIKEY", SECRET)];
    let loaded = config::load(&sources("", &env, &[])).unwrap();
    let shown = format!(
        "{:?} {:?} {:?}",
        loaded.config, loaded.origins, loaded.warnings
    );
    assert!(!shown.contains(SECRET), "{shown}");
    let key = loaded.config.auth_bootstrap_apikey.unwrap();
    assert_eq!(key.reveal(), SECRET);

    let short = &SECRET[..31];
    let spaced = SECRET.replace('-', " ");
    for bad in [short, &spaced, &SECRET.repeat(100)] {
        let found = mistakes("", &[("TANDA_AUTH_BOOTSTRAP_APIKEY", bad)], &[]);
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].contains("auth.bootstrap_apikey"), "{found:?}");
        assert!(!found[0].contains(bad), "{found:?}");
    }
    // A syntax error on the line that holds the secret.
    for bad in [
        format!("[auth]\nbootstrap_apikey = \"{SECRET}\nenabled = true\n"),
        format!("[auth]\nbootstrap_apikey = {SECRET}\n"),
        format!("[auth]\nbootstrap_apikey = \"{SECRET}\"\nbootstrap_apikey = \"{SECRET}\"\n"),
        format!("[auth]\nbootstrap_apikey = [\"{SECRET}\"]\n"),
        format!("[auth]\nbootstrap_key = \"{SECRET}\"\n"),
        format!("[auth]\nenabled = \"no\"\nbootstrap_apikey = \"{SECRET}\"\n"),
    ] {
        let found = mistakes(&bad, &[], &[]).join("\n");
        assert!(
            !found.is_empty() && !found.contains("nobody-may-see"),
            "{found}"
        );
    }
}

#[test]
fn a_bootstrap_key_allows_a_public_listener() {
    let open = [("fila", "0.0.0.0:5555"), ("http", "0.0.0.0:15672")];
    let found = mistakes("", &[], &open);
    assert_eq!(found.len(), 2, "both listeners: {found:?}");
    assert!(found[0].contains("auth.enabled"), "{found:?}");
    let with = |option| {
        let flags = [open[0], open[1], option];
        config::load(&sources("", &[], &flags)).is_ok()
    };
    assert!(with(("auth.enabled", "true")));
    assert!(with(("auth.bootstrap_apikey", SECRET)));
    assert!(with(("auth.bootstrap_apikey_file", "/etc/tanda/bootstrap")));
    assert!(with(("allow_unauthenticated", "true")));
    assert!(!with(("auth.enabled", "auto")));
    assert!(!with(("auth.enabled", "false")));
}

#[test]
fn options_of_keys_that_contradict_each_other() {
    let file = format!("[auth]\nenabled = false\nbootstrap_apikey = \"{SECRET}\"\n");
    assert_eq!(mistakes(&file, &[], &[]).len(), 1);
    let both = [
        ("auth.bootstrap_apikey", SECRET),
        ("auth.bootstrap_apikey_file", "f"),
    ];
    assert_eq!(mistakes("", &[], &both).len(), 1);
    let found = mistakes("[auth]\nenabled = 3\n", &[], &[]);
    assert_eq!(found.len(), 1);
}

#[test]
fn users_are_read_from_the_file() {
    let hash = "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR";
    let file = format!(
        "[[users]]\nname = \"anna\"\npassword_hash = \"{hash}\"\ntags = [\"management\"]\n\
         [[users.permissions]]\nconfigure = \"\"\nwrite = \"a\"\nread = \".*\"\n\
         [[users]]\nname = \"bert\"\n"
    );
    let loaded = config::load(&sources(&file, &[], &[])).unwrap();
    let [anna, bert] = loaded.config.users.as_slice() else {
        panic!("{:?}", loaded.config.users);
    };
    assert_eq!((&*anna.name, &*bert.name), ("anna", "bert"));
    assert_eq!(anna.permissions.len(), 1);
    assert_eq!(bert.password, ConfiguredPassword::None);
    // The hash does not appear in debug output.
    assert!(!format!("{:?}", loaded.config).contains(hash));
}

#[test]
fn user_errors_are_reported_without_secrets() {
    let secret = "hush-hush";
    let user = |rest: &str| format!("[[users]]\nname = \"anna\"\n{rest}\n");
    for (file, says) in [
        (
            user("password = \"hush-hush\""),
            "a plain password is not allowed here",
        ),
        (
            user("password_hash = \"hush-hush\""),
            "password_hash is not the base64",
        ),
        (
            user("password_hash = [\"hush-hush\"]"),
            "password_hash: expected a string",
        ),
        (
            user("password_hash = \"x\"\npassword_file = \"y\""),
            "both set",
        ),
        (
            user("hashing_algorithm = \"argon2id\""),
            "password_hash is not",
        ),
        (user("tag = \"x\""), "unknown key `tag`"),
        (user("tags = 1"), "expected an array"),
        (
            user("[[users.permissions]]\nread = \"\"\nwrite = \"\""),
            "configure is missing",
        ),
        (
            user("[[users.permissions]]\nread = \"(\"\nwrite = \"\"\nconfigure = \"\""),
            "permissions in \"/\": read: cannot use the regular expression",
        ),
        (user("[[users]]\nname = \"anna\""), "is defined twice"),
        (
            "[[users]]\ntags = []".to_owned(),
            "[[users]] number 1: it has no name",
        ),
        ("users = \"anna\"".to_owned(), "expected tables"),
    ] {
        let found = mistakes(&file, &[], &[]);
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(
            found[0].contains(says) && !found[0].contains(secret),
            "{found:?}"
        );
    }
}
