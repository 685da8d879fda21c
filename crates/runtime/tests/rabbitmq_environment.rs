//! RabbitMQ's variables, its Erlang terms, `rabbitmq-env.conf` and `enabled_plugins`.

use tanda_runtime::config::{self, Loaded, RabbitMqEnvironment, RabbitMqFiles};

use crate::{
    configuration::sources,
    rabbitmq_conf::{TOKENS, public, warns},
};

const ARGS: &str = "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS";
const ADDRESS: &str = "RABBITMQ_NODE_IP_ADDRESS";
const PORT: &str = "RABBITMQ_NODE_PORT";
const ALL: &str = "fila, amqp, firemq, amaquet, http";

/// What the image finds. An empty text is a missing file.
#[derive(Clone, Copy, Debug, Default)]
struct Image<'a> {
    env: &'a [(&'a str, &'a str)],
    conf: &'a str,
    advanced: &'a str,
    env_file: &'a str,
    plugins: &'a str,
    is_outside: bool,
}

impl Image<'_> {
    /// Returns the errors as one text. No message may have a secret.
    fn load(self) -> Result<Loaded, String> {
        let mut sources = sources("", &[&[("TANDA_BIND", "::")], self.env].concat(), &[]);
        let file = |name: &str, text: &str| (!text.is_empty()).then(|| (name.into(), text.into()));
        let files = [
            file("advanced.config", self.advanced),
            file("rabbitmq.conf", self.conf),
        ];
        sources.rabbitmq_files = RabbitMqFiles {
            files: files.into_iter().flatten().collect(),
            memory_bytes: None,
            is_in_image: !self.is_outside,
        };
        let mut environment = RabbitMqEnvironment::new(&sources.env, !self.is_outside);
        environment.add_env_file("rabbitmq-env.conf", self.env_file);
        environment.plugins_file = file("enabled_plugins", self.plugins);
        sources.rabbitmq_environment = environment;
        let loaded = config::load(&sources).map_err(|it| it.to_string());
        let messages = format!("{:?}", loaded.as_ref().map(|it| &it.warnings));
        assert!(!messages.contains("s3cret"), "{messages}");
        loaded
    }
}

fn with_env(env: &[(&str, &str)]) -> Result<Loaded, String> {
    Image {
        env,
        ..Image::default()
    }
    .load()
}

fn with_advanced(advanced: &str) -> Result<Loaded, String> {
    Image {
        advanced,
        ..Image::default()
    }
    .load()
}

fn with_env_file(env_file: &str) -> Result<Loaded, String> {
    Image {
        env_file,
        ..Image::default()
    }
    .load()
}

fn with_plugins(plugins: &str) -> Loaded {
    Image {
        plugins,
        ..Image::default()
    }
    .load()
    .unwrap()
}

/// Loads one setting from each place that can have it.
fn everywhere(application: &str, key: &str, value: &str) -> [Result<Loaded, String>; 5] {
    let arguments = format!("+S 2:2 -{application} {key} {value}");
    [
        with_advanced(&format!(
            "% a [\r\n[{{{application},\r\n [{{{key}, {value}}}]}}]."
        )),
        with_env(&[(ARGS, &arguments)]),
        with_env(&[("RABBITMQ_SERVER_START_ARGS", &arguments)]),
        with_env(&[("ERL_FLAGS", &arguments)]),
        with_env_file(&format!("SERVER_ERL_ARGS='{arguments}'")),
    ]
}

#[test]
fn the_variables_set_the_address_of_amqp() {
    for (env, amqp, open) in [
        (&[(ADDRESS, "127.0.0.1")][..], "127.0.0.1:5672", "http"),
        (
            &[("NODE_IP_ADDRESS", "localhost")],
            "127.0.0.1:5672",
            "http",
        ),
        (&[(ADDRESS, "::1"), (PORT, "5690\r")], "[::1]:5690", "http"),
        (&[(ADDRESS, "auto"), (PORT, "5690")], "[::]:5690", ALL),
        (&[(ADDRESS, ""), (PORT, "")], "[::]:5672", ALL),
        (&[(PORT, "5673")], "[::]:5673", "fila, amqp, amaquet, http"),
        (&[(PORT, "tcp://10.0.0.1:5672")], "[::]:5672", ALL),
        (&[(PORT, "5690"), ("TANDA_AMQP", "[::]:1")], "[::]:1", ALL),
    ] {
        let loaded = with_env(env).unwrap();
        let found = (loaded.config.amqp.to_string(), public(&loaded));
        assert_eq!(found, (amqp.to_owned(), open.to_owned()), "{env:?}");
    }
    assert!(
        with_env(&[(ADDRESS, "s3cret")])
            .unwrap_err()
            .contains(ADDRESS)
    );
    let overridden = Image {
        env: &[(PORT, "5690")],
        conf: "listeners.tcp = none",
        ..Image::default()
    };
    let loaded = overridden.load().unwrap();
    assert!(loaded.config.no_amqp && warns(&loaded, PORT));
}

#[test]
fn a_warning_names_each_other_variable_of_the_server() {
    for name in [
        "RABBITMQ_ERLANG_COOKIE",
        "RABBITMQ_LOGS",
        "RABBITMQ_QUORUM_DIR",
        "ERL_MAX_PORTS",
    ] {
        let loaded = with_env(&[(name, "s3cret")]).unwrap();
        assert!(warns(&loaded, &format!("{name} has no effect: remove")));
    }
    let of_others = [
        ("RABBITMQ_URL", "a"),
        ("RABBITMQ_PORT", "a"),
        ("NODE_PORT", "1"),
    ];
    let loaded = with_env(&of_others).unwrap();
    assert!(loaded.warnings.is_empty() && loaded.config.amqp.port() == 5672);

    let tls = ("RABBITMQ_SSL_CERTFILE", "s3cret");
    assert!(with_env(&[tls]).unwrap_err().contains(tls.0));
    let outside = Image {
        env: &[tls, ("RABBITMQ_MNESIA_BASE", "/d"), ("ERL_FLAGS", "+S 1")],
        is_outside: true,
        ..Image::default()
    };
    let loaded = outside.load().unwrap();
    assert!(warns(&loaded, tls.0) && warns(&loaded, "data_dir") && !warns(&loaded, "ERL_FLAGS"));
}

#[test]
fn the_consumer_timeout_and_the_definitions_apply_from_every_place() {
    let day = 86_400;
    for (value, seconds) in [("9_000", 9), ("undefined", 0), ("36000000000", 365 * day)] {
        for loaded in everywhere("rabbit", "consumer_timeout", value) {
            assert_eq!(loaded.unwrap().config.limits_ack_timeout.as_secs(), seconds);
        }
    }
    for (application, value) in [
        ("rabbit", "\"/a b\""),
        ("rabbitmq_management", "<<\"/a b\">>"),
    ] {
        for loaded in everywhere(application, "load_definitions", value) {
            let config = loaded.unwrap().config;
            assert_eq!(config.load_definitions, Some("/a b".into()));
            assert!(config.default_user.unwrap().is_skipped);
        }
    }
    let quoted = with_env(&[(ARGS, "\"-rabbit consumer_timeout 9000\"")]).unwrap();
    assert_eq!(quoted.config.limits_ack_timeout.as_secs(), 9);
    for path in ["/d", "\\\"/d\\\"", "'\"/d\"'"] {
        let loaded = with_env(&[(ARGS, &format!("-rabbit load_definitions {path}"))]);
        assert_eq!(loaded.unwrap().config.load_definitions, Some("/d".into()));
    }
}

#[test]
fn the_first_user_applies_from_erlang_as_from_rabbitmq_conf() {
    let user = |image: Image<'_>| {
        let loaded = image.load().unwrap();
        (loaded.config.default_user, loaded.warnings)
    };
    let guest = "{default_user, <<\"guest\">>}, {default_pass, <<\"guest\">>}";
    for (conf, terms) in [
        (
            "default_user = shop\ndefault_pass = s3cret, 100%\ndefault_vhost = é",
            "{default_user, shop}, {default_pass, <<\"s3cret, 100%\">>}, \
             {default_vhost, <<\"é\"/utf8>>}, {default_user_tags, [administrator]}, \
             {default_permissions, [<<\".*\">>, <<\".*\">>, <<\".*\">>]}",
        ),
        ("default_pass = none", "{default_pass, \"none\"}"),
        ("default_user = guest", guest),
        (
            "default_user = guest\nloopback_users.guest = true",
            &format!("{guest}, {{loopback_users, [<<\"guest\">>]}}"),
        ),
    ] {
        let expected = user(Image {
            conf,
            ..Image::default()
        });
        assert!(expected.0.is_some() && expected.1.is_empty(), "{conf}");
        let advanced = Image {
            conf: "default_pass = older",
            advanced: &format!("[{{rabbit, [{terms}]}}]."),
            ..Image::default()
        };
        assert_eq!(user(advanced), expected, "{terms}");
    }
    let expected = with_env(&[("RABBITMQ_DEFAULT_PASS", "s3cret a")]).unwrap();
    let protected = with_env(&[(ARGS, "-rabbit default_pass '<<\\\"s3cret a\\\">>'")]);
    let places = everywhere("rabbit", "default_pass", "<<\"s3cret a\"/utf8>>");
    let overridden = with_env(&[
        ("RABBITMQ_DEFAULT_PASS", "s3cret a"),
        (ARGS, "-rabbit default_pass other"),
    ]);
    for loaded in places.into_iter().chain([protected, overridden]) {
        let found = loaded.unwrap().config.default_user;
        assert_eq!(found, expected.config.default_user);
    }
}

#[test]
fn a_password_in_erlang_is_never_guessed() {
    for value in [
        "{encrypted, <<\"s3cret\">>}",
        "<<\"s3cret\\x41\">>",
        "<<\"s3cret\\\"a\\\"b\">>",
        "<<\"\">>",
        "<<65>>",
    ] {
        for loaded in everywhere("rabbit", "default_pass", value) {
            let error = loaded.unwrap_err();
            assert!(error.contains("rabbit.default_pass "), "{value}: {error}");
        }
    }
    assert!(with_env(&[(ARGS, "-rabbit default_pass <<\"s3cret's\">>")]).is_err());
    assert!(with_env_file("SERVER_START_ARGS='-rabbit default_pass <<\"a'$B'\">>'").is_err());
    for loaded in everywhere("rabbit", "default_user", "<<\"shop\">>") {
        assert!(
            loaded
                .unwrap_err()
                .contains("needs a valid name and a password")
        );
    }
}

#[test]
fn the_places_have_the_precedence_of_rabbitmq() {
    let arguments = "-rabbit consumer_timeout 3000";
    let env = [("TANDA_LIMITS_ACK_TIMEOUT", "4s"), (ARGS, arguments)];
    for (skipped, seconds) in [(0, 4), (1, 3), (2, 2)] {
        let image = Image {
            env: &env[skipped..],
            conf: "consumer_timeout = 1000",
            advanced: "[{rabbit, [{consumer_timeout, 2000}]}].",
            ..Image::default()
        };
        let timeout = image.load().unwrap().config.limits_ack_timeout;
        assert_eq!(timeout.as_secs(), seconds);
    }
}

#[test]
fn of_two_equal_arguments_the_last_wins() {
    let [first, last] = [1, 2].map(|it| format!("-rabbit consumer_timeout {it}000"));
    let seconds = |env: &[(&str, &str)]| with_env(env).unwrap().config.limits_ack_timeout.as_secs();
    assert_eq!(seconds(&[(ARGS, &format!("{first} {last}"))]), 2);
    let command_line = [
        "ERL_AFLAGS",
        "RABBITMQ_SERVER_ERL_ARGS",
        ARGS,
        "RABBITMQ_SERVER_START_ARGS",
        "ERL_FLAGS",
        "ERL_ZFLAGS",
    ];
    for [earlier, later] in command_line.array_windows() {
        assert_eq!(seconds(&[(later, &last), (earlier, &first)]), 2, "{later}");
    }
}

#[test]
fn a_term_that_restricts_access_stops_the_start_and_any_other_is_named() {
    let management = "rabbitmq_management";
    for (application, key, value, restricts) in [
        ("rabbit", "auth_mechanisms", "[\"EXTERNAL\"]", true),
        ("rabbit", "default_permissions", "[<<\"s3cret\">>]", true),
        ("rabbit", "default_user_tags", "[]", true),
        ("rabbit", "loopback_users", "[<<\"s3cret\">>]", true),
        ("rabbit", "loopback_users", "[]", false),
        ("rabbit", "ssl_options", "[{verify, verify_peer}]", true),
        ("rabbit", "tcp_listeners", "[]", true),
        ("rabbit", "tcp_listeners", "[{\"127.0.0.1\", 5672}]", true),
        ("rabbit", "tcp_listeners", "[{{127,0,0,1},5672}]", true),
        ("rabbit", "tcp_listeners", "[5673]", false),
        (
            "rabbit",
            "log_levels",
            "[{connection,error},{default,s3cret}]",
            false,
        ),
        (management, "tcp_config", "[{ip, \"127.0.0.1\"}]", true),
        (management, "listener", "[{port,15671},{ssl,true}]", true),
        (management, "listener", "[{port,15673}]", false),
        (management, "disable_basic_auth", "true", true),
        ("rabbitmq_mqtt", "tcp_listeners", "[]", false),
        ("kernel", "net_ticktime", "-1", false),
    ] {
        let name = format!("{application}.{key} ");
        for loaded in everywhere(application, key, value) {
            match loaded {
                Ok(loaded) => assert!(!restricts && warns(&loaded, &name), "{key} {value}"),
                Err(error) => assert!(restricts && error.contains(&name), "{error}"),
            }
        }
    }
    let lifted = [
        ("RABBITMQ_DEFAULT_USER", "guest"),
        (ARGS, "-rabbit loopback_users [<<\"guest\">>]"),
    ];
    assert!(with_env(&lifted).is_err());
    let flags = with_env(&[(ARGS, "+P 1 -setcookie s3cret s3cret -noinput")]).unwrap();
    assert!(
        ["+P ", "-setcookie ", "-noinput "]
            .iter()
            .all(|it| warns(&flags, it))
    );
}

#[test]
fn a_list_of_backends_stops_the_start_if_it_shuts_out_users_or_tokens() {
    for application in ["rabbit", "rabbitmq_web_dispatch"] {
        let name = format!("{application}.auth_backends ");
        let list = |backend| format!("[rabbit_auth_backend_{backend}]");
        for backend in ["ldap", "internal_loopback"] {
            for loaded in everywhere(application, "auth_backends", &list(backend)) {
                assert!(loaded.unwrap_err().contains(&name), "{name}{backend}");
            }
        }
        let internal = list("internal");
        for loaded in everywhere(application, "auth_backends", &internal) {
            assert!(warns(&loaded.unwrap(), &name));
        }
        let without_tokens = Image {
            conf: TOKENS,
            advanced: &format!("[{{{application}, [{{auth_backends, {internal}}}]}}]."),
            ..Image::default()
        };
        assert!(without_tokens.load().unwrap_err().contains(&name));
    }
}

#[test]
fn unreadable_terms_stop_the_start_only_if_they_may_restrict_access() {
    for text in [
        "\n[{rabbit, [{KEY, s3cret]}].",
        "[{rabbit, {KEY, 1}}].",
        "[{KEY, \"s3cret}].",
    ] {
        let harmless = with_advanced(&text.replace("KEY", "heartbeat")).unwrap();
        assert!(
            warns(&harmless, "advanced.config: Erlang's terms"),
            "{text}"
        );
        let error = with_advanced(&text.replace("KEY", "auth_backends")).unwrap_err();
        assert!(error.contains("auth_backends"), "{error}");
    }
    assert!(warns(
        &with_advanced(&"[".repeat(100_000)).unwrap(),
        "line 1"
    ));
    assert!(with_env(&[(ARGS, "-rabbit tcp_listeners [{")]).is_err());
}

#[test]
fn the_env_file_sets_variables() {
    for text in [
        "NODE_IP_ADDRESS=127.0.0.1",
        "#!/bin/sh\r\n\r\n  export RABBITMQ_NODE_IP_ADDRESS=\"127.0.0.1\" # it's local\r\n",
        "NODE_IP_ADDRESS=0.0.0.0; NODE_IP_ADDRESS='127.0.'\\\n0.1",
        "RABBITMQ_NODE_IP_ADDRESS=127.0.0.1\nNODE_IP_ADDRESS=0.0.0.0",
        "HOST=127.0.0.1\nNODENAME=a@$(hostname -s)\nulimit -n 9\nNODE_IP_ADDRESS=${HOST}",
    ] {
        assert_eq!(public(&with_env_file(text).unwrap()), "http", "{text}");
    }
    let image = Image {
        env: &[(PORT, "1"), ("RABBITMQ_DEFAULT_USER", "")],
        env_file: "NODE_PORT=2\nDEFAULT_USER=a\nDEFAULT_PASS='$s3cret'\nNODENAME=b\n. /other",
        ..Image::default()
    };
    let loaded = image.load().unwrap();
    assert!(
        warns(&loaded, "rabbitmq-env.conf: NODENAME has no effect") && warns(&loaded, "line 5")
    );
    assert_eq!(loaded.config.amqp.port(), 1);
    assert_eq!(loaded.config.default_user.unwrap().name, "a");
}

#[test]
fn the_env_file_replaces_a_variable_of_the_process_as_a_shell_does() {
    for (env_file, port, is_replaced) in [
        ("RABBITMQ_NODE_PORT=2", 2, true),
        ("export RABBITMQ_NODE_PORT=1", 1, false),
        ("NODE_PORT=2", 1, false),
        ("NODE_PORT=", 1, false),
        ("RABBITMQ_NODE_PORT=", 5672, true),
        ("NODE_PORT=3\nRABBITMQ_NODE_PORT=", 3, true),
        ("RABBITMQ_NODE_PORT=${RABBITMQ_NODE_PORT:-2}", 1, false),
    ] {
        let image = Image {
            env: &[(PORT, "1")],
            env_file,
            ..Image::default()
        };
        let loaded = image.load().unwrap();
        let is_named = warns(&loaded, &format!("variable {PORT} has no effect"));
        let found = (loaded.config.amqp.port(), is_named);
        assert_eq!(found, (port, is_replaced), "{env_file}");
    }
    for (variable, name) in [
        (ADDRESS, ADDRESS),
        ("NODE_IP_ADDRESS", ADDRESS),
        ("NODE_IP_ADDRESS", "NODE_IP_ADDRESS"),
    ] {
        let image = Image {
            env: &[(variable, "::")],
            env_file: &format!("{name}=127.0.0.1"),
            ..Image::default()
        };
        assert_eq!(public(&image.load().unwrap()), "http", "{variable} {name}");
    }
}

#[test]
fn the_env_file_replaces_the_first_user_of_the_process() {
    let load = |env_file| {
        let env = &[
            ("RABBITMQ_DEFAULT_USER", "guest"),
            ("RABBITMQ_DEFAULT_PASS", "s3cret"),
        ];
        Image {
            env,
            env_file,
            ..Image::default()
        }
        .load()
    };
    let user = |env_file| load(env_file).unwrap().config.default_user;
    assert!(
        user("RABBITMQ_DEFAULT_PASS=guest")
            .unwrap()
            .is_default_login()
    );
    assert!(!user("DEFAULT_PASS=guest").unwrap().is_default_login());
    assert_eq!(user("RABBITMQ_DEFAULT_USER=\nRABBITMQ_DEFAULT_PASS="), None);
    let error = load("RABBITMQ_DEFAULT_PASS=$(cat /p)").unwrap_err();
    assert!(error.contains("RABBITMQ_DEFAULT_PASS"), "{error}");
}

#[test]
fn arguments_that_the_env_file_extends_still_apply() {
    let image = Image {
        env: &[(ARGS, "-rabbit tcp_listeners []")],
        env_file: &format!("{ARGS}=\"${ARGS} +S 1\""),
        ..Image::default()
    };
    assert!(image.load().unwrap_err().contains("rabbit.tcp_listeners"));
}

#[test]
fn a_value_that_needs_a_shell_is_never_guessed() {
    for text in [
        "NAME=$(hostname -i)",
        "NAME=`hostname`",
        "NAME=1$OTHER",
        "NAME = 1",
        "NAME=\"1",
        "[ -n \"$A\" ] && NAME=1",
        "if true\nthen\n  NAME=1\nfi",
        ": ${NAME:=1}",
    ] {
        let error = with_env_file(&text.replace("NAME", "NODE_IP_ADDRESS")).unwrap_err();
        assert!(
            error.contains("NODE_IP_ADDRESS") && error.contains("shell"),
            "{error}"
        );
        let loaded = with_env_file(&text.replace("NAME", "NODE_PORT")).unwrap();
        assert!(
            warns(&loaded, "NODE_PORT has no effect: only a shell"),
            "{text}"
        );
        assert_eq!(loaded.config.amqp.port(), 5672);
    }
    let appended = "SERVER_START_ARGS=\"$SERVER_START_ARGS -rabbit tcp_listeners []\"";
    assert!(with_env_file(appended).is_err());
}

#[test]
fn missing_plugins_are_named() {
    let loaded = with_plugins("% a\r\n[rabbitmq_management,'rabbitmq_mqtt',\r\n rabbitmq_shovel].");
    assert!(warns(
        &loaded,
        "enabled_plugins: the plugin rabbitmq_mqtt is missing"
    ));
    assert!(warns(&loaded, "rabbitmq_shovel") && loaded.warnings.len() == 2);
    let variable = Image {
        env: &[(
            "RABBITMQ_ENABLED_PLUGINS",
            "rabbitmq_management,rabbitmq_stomp",
        )],
        plugins: "[rabbitmq_mqtt].",
        ..Image::default()
    };
    let loaded = variable.load().unwrap();
    assert!(warns(&loaded, "rabbitmq_stomp") && loaded.warnings.len() == 1);
    assert!(warns(
        &with_plugins("[rabbitmq_mqtt"),
        "enabled_plugins has no effect"
    ));
}

#[test]
fn the_plugins_restrict_access_as_in_rabbitmq() {
    let tls = "ssl_options.certfile = /c\nssl_options.keyfile = /k\nlisteners.ssl.1 = 5671\n";
    let image = Image {
        conf: &format!("{tls}management.tcp.port = 80\nmanagement.ssl.port = 443"),
        plugins: "[].",
        ..Image::default()
    };
    assert!(!public(&image.load().unwrap()).contains("http"));
    let env = &[("TANDA_HTTP", "[::]:80")];
    assert!(public(&Image { env, ..image }.load().unwrap()).contains("http"));
    assert_eq!(public(&with_plugins("[rabbitmq_shovel_management].")), ALL);

    let plugins = "[rabbitmq_management, rabbitmq_trust_store].";
    assert!(warns(&with_plugins(plugins), "rabbitmq_trust_store"));
    assert!(Image { plugins, ..image }.load().is_err());
}

#[test]
fn no_part_of_a_file_causes_a_panic() {
    let text =
        "[{rabbit, [{a, <<\"é\\\"\">>}, {'b', #{c => $d}}]}]. % é\nA=\"${A}$A`b`\\\n\"; ${B:='";
    let cuts = text.char_indices().map(|it| text.split_at(it.0));
    for part in cuts.flat_map(<[&str; 2]>::from) {
        let image = Image {
            env: &[(ARGS, part)],
            advanced: &format!("[{part}"),
            env_file: part,
            plugins: part,
            ..Image::default()
        };
        image.load().unwrap();
    }
}
