//! Declares every option once.
//!
//! Each declaration generates the field of [`Config`], the flag, the environment variable, the key
//! in `tanda.toml`, the default, the bounds and the documentation.

use std::{
    net::{IpAddr, SocketAddr},
    path::PathBuf,
    time::Duration,
};

use tanda_model::QueueKind;

use super::{
    Compatibility, ConfiguredUser, DefaultUser, Networks,
    load::{ConfigError, Layers},
    setting::{
        Authenticate, BackoffShape, ByteSize, CertificateName, ClientAuth, ConfiguredSecret, Kind,
        LogFormat, LogLevel, Setting,
    },
};

/// An option's metadata.
#[derive(Clone, Copy, Debug)]
pub struct OptionSpec {
    /// Key in `tanda.toml`; dots separate tables.
    pub key: &'static str,
    /// The value's type.
    pub kind: Kind,
    /// The default, as text.
    pub default: &'static str,
    /// The minimum and maximum, as text.
    pub range: Option<(&'static str, &'static str)>,
    /// The description.
    pub doc: &'static str,
}

impl OptionSpec {
    /// The flag without leading dashes: `limits.max_body` is `limits-max-body`.
    #[must_use]
    pub fn flag(&self) -> String {
        self.key.replace(['.', '_'], "-")
    }

    /// Its environment variable: `limits.max_body` is `TANDA_LIMITS_MAX_BODY`.
    #[must_use]
    pub fn env(&self) -> String {
        format!("TANDA_{}", self.key.replace('.', "_").to_uppercase())
    }
}

macro_rules! options {
    ($(
        $(#[doc = $doc:literal])+
        $field:ident: $ty:ty = $key:literal, $default:literal $(, $min:literal ..= $max:literal)?;
    )+) => {
        /// The resolved and validated configuration.
        #[derive(Clone, Debug)]
        pub struct Config {
            $( $(#[doc = $doc])+ pub $field: $ty, )+
            /// `[[users]]`, which can only be set in the file.
            pub users: Vec<ConfiguredUser>,
            /// The first user, if RabbitMQ's variables or files change it.
            pub default_user: Option<DefaultUser>,
            /// Keys of the options that a flag, the environment or the file set.
            pub set_keys: Vec<String>,
        }

        /// Every option, in the order in which they are documented.
        pub const OPTIONS: &[OptionSpec] = &[
            $( OptionSpec {
                key: $key,
                kind: <$ty as Setting>::KIND,
                default: $default,
                range: range!($($min, $max)?),
                doc: concat!($($doc),+),
            }, )+
        ];

        impl Config {
            /// Reads every option from its highest-precedence layer. Returns `None` if any is
            /// invalid, with the errors in `errors`.
            pub(super) fn resolve(layers: &Layers, errors: &mut Vec<ConfigError>) -> Option<Self> {
                let are_valid = [$(
                    layers.read::<$ty>($key, $default, range!($($min, $max)?), errors).is_some()
                ),+];
                if are_valid.contains(&false) {
                    return None;
                }
                // With a local for each option, the cleanup code would grow quadratically.
                Some(Self {
                    $( $field: layers.read($key, $default, None, errors)?, )+
                    users: layers.users.clone(),
                    default_user: layers.default_user.clone(),
                    set_keys: layers.keys(),
                })
            }
        }
    };
}

macro_rules! range {
    () => {
        None
    };
    ($min:literal, $max:literal) => {
        Some(($min, $max))
    };
}

options! {
    /// Directory for all persistent data; created if it does not exist.
    data_dir: PathBuf = "data_dir", "tanda-data";
    /// Keep the data in a temporary directory that is removed at exit, instead of `data_dir`.
    ephemeral: bool = "ephemeral", "false";
    /// Whose behaviour applies where Tanda's and RabbitMQ's conflict. Existing queues and policies
    /// keep theirs. Give all nodes of a cluster the same value.
    compatibility: Compatibility = "compatibility", "tanda";
    /// IP address of every listener whose own address is not set, such as 0.0.0.0, or `::` for IPv6
    /// and IPv4. An address that other machines can reach turns authentication on. Empty:
    /// 127.0.0.1.
    bind: Option<IpAddr> = "bind", "";
    /// Address of the Fila listener. Port 0 picks a free port.
    fila: SocketAddr = "fila", "127.0.0.1:5555";
    /// Address of the Fila TLS listener, which is enabled when `tls.certificate` is set. Empty:
    /// 127.0.0.1:5556. Port 0 picks a free port.
    fila_tls: Option<SocketAddr> = "fila_tls", "";
    /// Address of the AMQP 0-9-1 listener. Port 0 picks a free port.
    amqp: SocketAddr = "amqp", "127.0.0.1:5672";
    /// Address of the AMQP TLS listener, which is enabled when `tls.certificate` is set. Empty:
    /// 127.0.0.1:5671. Port 0 picks a free port.
    amqp_tls: Option<SocketAddr> = "amqp_tls", "";
    /// Address of the FireMQ listener. Port 0 picks a free port.
    firemq: SocketAddr = "firemq", "127.0.0.1:5673";
    /// Address of the FireMQ TLS listener, which is enabled when `tls.certificate` is set. Empty:
    /// 127.0.0.1:5674. Port 0 picks a free port.
    firemq_tls: Option<SocketAddr> = "firemq_tls", "";
    /// Address of the Amaquet listener; in a file with an `[amaquet]` section, set it there as
    /// `address`. Port 0 picks a free port.
    amaquet: SocketAddr = "amaquet", "127.0.0.1:7272";
    /// Address of the Amaquet TLS listener, which is enabled when `tls.certificate` is set. Empty:
    /// 127.0.0.1:7273. Port 0 picks a free port.
    amaquet_tls: Option<SocketAddr> = "amaquet_tls", "";
    /// Address of the listener for Amaquet's own SDKs. Not set: port 13378 on loopback, unless an
    /// Amaquet listener is configured or disabled. Set but empty: off.
    amaquet_native: Option<SocketAddr> = "amaquet_native", "";
    /// Address of the TLS listener for Amaquet's own SDKs; needs `tls.certificate`. Empty: off.
    amaquet_native_tls: Option<SocketAddr> = "amaquet_native_tls", "";
    /// Address of the HTTP listener, which also serves FireMQ over WebSocket at `/fire`. Port 0
    /// picks a free port.
    http: SocketAddr = "http", "127.0.0.1:15672";
    /// Address of the HTTPS listener, which is enabled when `tls.certificate` is set. Empty:
    /// 127.0.0.1:15671. Port 0 picks a free port.
    http_tls: Option<SocketAddr> = "http_tls", "";
    /// Disable the Fila listener.
    no_fila: bool = "no_fila", "false";
    /// Disable the Fila TLS listener.
    no_fila_tls: bool = "no_fila_tls", "false";
    /// Disable the AMQP listener.
    no_amqp: bool = "no_amqp", "false";
    /// Disable the AMQP TLS listener.
    no_amqp_tls: bool = "no_amqp_tls", "false";
    /// Disable the FireMQ listener.
    no_firemq: bool = "no_firemq", "false";
    /// Disable the FireMQ TLS listener.
    no_firemq_tls: bool = "no_firemq_tls", "false";
    /// Disable the Amaquet listener.
    no_amaquet: bool = "no_amaquet", "false";
    /// Disable the Amaquet TLS listener.
    no_amaquet_tls: bool = "no_amaquet_tls", "false";
    /// Disable FireMQ over WebSocket on the HTTP and HTTPS listeners.
    no_firemq_ws: bool = "no_firemq_ws", "false";
    /// Refuse to switch HTTP and HTTPS connections to Fila, FireMQ, Amaquet or WebSocket.
    no_http_upgrades: bool = "no_http_upgrades", "false";
    /// Disable the HTTP listener.
    no_http: bool = "no_http", "false";
    /// Disable the HTTPS listener.
    no_http_tls: bool = "no_http_tls", "false";
    /// Allow listeners that other machines can reach, even without authentication.
    allow_unauthenticated: bool = "allow_unauthenticated", "false";
    /// Address reported to clients that ask which node has a queue. Empty: the address of the Fila
    /// listener.
    advertised_addr: String = "advertised_addr", "";
    /// This node's `HOST:PORT` in the URL of a cluster's clients, which lets them connect to a
    /// queue's leader. Empty: the address of the HTTP listener.
    advertised_http_addr: String = "advertised_http_addr", "";
    /// Host names, besides IP addresses and `localhost`, under which the HTTP API also serves
    /// `/fire` and requests without a login.
    http_hosts: Vec<String> = "http_hosts", "";
    /// Web origins, like `https://shop.example`, whose pages may log in as guest over WebSocket, in
    /// addition to this machine and the HTTP listener itself. Pages from other origins need another
    /// user.
    firemq_ws_origins: Vec<String> = "firemq_ws_origins", "";
    /// Whether clients must present credentials. `auto`: if other machines can reach `bind`, token
    /// login is on, or the data directory has ever had a bootstrap key or lacked the user `guest`.
    auth_enabled: Authenticate = "auth.enabled", "auto";
    /// Secret of the first API key, which is a superadmin key: at least 32 characters. Prefer the
    /// environment or a file, because all users of the machine can see a flag.
    auth_bootstrap_apikey: Option<ConfiguredSecret> = "auth.bootstrap_apikey", "";
    /// File that contains only the bootstrap key's secret.
    auth_bootstrap_apikey_file: Option<PathBuf> = "auth.bootstrap_apikey_file", "";
    /// Whether the user `guest` may log in with the default password, `guest`. `auto`: if
    /// authentication is off, only `bind` or the lack of `guest` has turned it on, or
    /// `RABBITMQ_DEFAULT_*` set this login.
    auth_guest: Authenticate = "auth.guest", "auto";
    /// Users who may connect only from this machine.
    auth_loopback_users: Vec<String> = "auth.loopback_users", "guest";
    /// Whether a verified client certificate can log in, with the mechanism EXTERNAL.
    auth_certificate_logins: bool = "auth.certificate_logins", "true";
    /// Which name in a client certificate is the user name for EXTERNAL logins.
    auth_certificate_name: CertificateName = "auth.certificate_name", "common_name";
    /// URL of the OpenID provider, for the discovery of its keys; tokens have it in `iss`.
    oauth_issuer: Option<String> = "oauth.issuer", "";
    /// Further accepted values of `iss`, for tokens with the same signing keys.
    oauth_additional_issuers: Vec<String> = "oauth.additional_issuers", "";
    /// URL of the provider's signing keys, instead of discovery.
    oauth_jwks_uri: Option<String> = "oauth.jwks_uri", "";
    /// Public signing keys as `KEY_ID=FILE`, in PEM or JWK format.
    oauth_signing_keys: Vec<String> = "oauth.signing_keys", "";
    /// Key ID for tokens that have none.
    oauth_default_key: Option<String> = "oauth.default_key", "";
    /// The broker's name in each token's `aud`; required for token login.
    oauth_resource_server_id: Option<String> = "oauth.resource_server_id", "";
    /// Whether `aud` is checked.
    oauth_verify_aud: bool = "oauth.verify_aud", "true";
    /// Prefix of the broker's scopes. Not set: `oauth.resource_server_id` and a dot.
    oauth_scope_prefix: String = "oauth.scope_prefix", "";
    /// Further claims with scopes or roles, as dotted paths.
    oauth_additional_scopes_key: Vec<String> = "oauth.additional_scopes_key", "";
    /// Roles that stand for scopes, as `ROLE=SCOPE SCOPE`; the file may have a table instead.
    oauth_scope_aliases: Vec<String> = "oauth.scope_aliases", "";
    /// Claims with the user name, which are tried before `sub` and `client_id`.
    oauth_preferred_username_claims: Vec<String> = "oauth.preferred_username_claims", "";
    /// Accepted signature algorithms. RS384, RS512, PS384, PS512 and ES384 may be added.
    oauth_algorithms: Vec<String> = "oauth.algorithms", "RS256,PS256,ES256,EdDSA";
    /// PEM file with the CAs of the provider's certificate. Empty: the system's CAs.
    oauth_https_cacertfile: Option<PathBuf> = "oauth.https.cacertfile", "";
    /// File with a bearer token for discovery and the keys, which is read for each request.
    oauth_https_bearer_token_file: Option<PathBuf> = "oauth.https.bearer_token_file", "";
    /// The web UI's client ID at the provider; it turns single sign-on on.
    oauth_client_id: Option<String> = "oauth.client_id", "";
    /// File that contains only the client's secret. Empty: a public client.
    oauth_client_secret_file: Option<PathBuf> = "oauth.client_secret_file", "";
    /// Scopes that the web UI requests.
    oauth_scopes: Vec<String> = "oauth.scopes", "openid,profile";
    /// Further parameters of that request as `NAME=VALUE`, such as `audience`.
    oauth_authorization_endpoint_params: Vec<String> = "oauth.authorization_endpoint_params", "";
    /// URL at which browsers reach the web UI.
    oauth_public_url: Option<String> = "oauth.public_url", "";
    /// Definitions file to load at every start: virtual hosts, users, permissions, exchanges,
    /// queues and bindings, in RabbitMQ's export format.
    load_definitions: Option<PathBuf> = "load_definitions", "";
    /// PEM file with the certificate chain of the TLS listeners: the server certificate first, then
    /// any intermediates.
    tls_certificate: Option<PathBuf> = "tls.certificate", "";
    /// PEM file with the certificate's unencrypted private key.
    tls_key: Option<PathBuf> = "tls.key", "";
    /// PEM file with the CAs trusted for client certificates. Empty: no client certificate is
    /// requested.
    tls_client_ca: Option<PathBuf> = "tls.client_ca", "";
    /// Whether clients must present a certificate when `tls.client_ca` is set.
    tls_client_auth: ClientAuth = "tls.client_auth", "required";
    /// How often the TLS files are checked for changes. Changed files are reloaded, as on SIGHUP,
    /// and apply to new connections.
    tls_reload_interval: Duration = "tls.reload_interval", "5s", "10ms" ..= "1d";
    /// Listeners that accept the PROXY protocol, by the keys of their addresses, such as `amqp` and
    /// `http_tls`.
    proxy_protocol_listeners: Vec<String> = "proxy_protocol.listeners", "";
    /// Addresses or networks of the proxies, which must send a header. Others connect directly.
    proxy_protocol_trusted: Networks = "proxy_protocol.trusted", "";
    /// Verbosity of the log on standard error.
    log_level: LogLevel = "log.level", "info";
    /// Format of the log on standard error. `json` writes one object per line.
    log_format: LogFormat = "log.format", "text";

    /// Number of engine threads, each with its own log and its own share of the durable queues. In
    /// a cluster, the number of groups that this node leads. A data directory cannot return to
    /// fewer.
    shards: u32 = "shards", "1", "1" ..= "16";
    /// Address of the listener for the other nodes of a cluster, such as 10.0.0.1:5560. Port 0
    /// picks a free port. Empty: the broker is a single node.
    cluster_listen: Option<SocketAddr> = "cluster.listen", "";
    /// `HOST` or `HOST:PORT` that other nodes dial to reach this one; the host may be a name.
    /// Required if `cluster.listen` is a wildcard address. Empty: the address of the listener.
    cluster_advertise: String = "cluster.advertise", "";
    /// File that contains the secret that all nodes share: at least 32 characters. During a
    /// rotation, it has the old and the new secret on one line each.
    cluster_secret_file: Option<PathBuf> = "cluster.secret_file", "";
    /// Found a cluster with this node's data, unless the node or a peer in `cluster.join` already
    /// belongs to one. Set it on one node, or on several if each lists all the others.
    cluster_init: bool = "cluster.init", "false";
    /// `HOST:PORT` of other nodes' cluster listeners, through which a new node joins.
    cluster_join: Vec<String> = "cluster.join", "";
    /// Number of replicas of each queue; a confirm waits for a majority of them. The highest value
    /// among the members applies.
    cluster_replication: u32 = "cluster.replication", "3", "1" ..= "9";
    /// Name of the rack or availability zone of this node, of at most 63 letters, digits, `.`, `_`
    /// and `-`. The cluster spreads replicas over the zones.
    cluster_zone: String = "cluster.zone", "";
    /// Time after which other nodes take over the replicas of an unreachable node.
    cluster_replace_after: Duration = "cluster.replace_after", "30s", "3s" ..= "365d";
    /// Maximum bytes of log that are kept for a node that is down; a running node gets four times
    /// as much. The number of records is limited to one per 2 KiB, or 524,288 if that is more. A
    /// node that is further behind receives a snapshot.
    cluster_log_retention: ByteSize = "cluster.log_retention", "1GiB", "1MiB" ..= "1TiB";
    /// Bytes per second at which a snapshot is sent to another node.
    cluster_snapshot_rate: ByteSize = "cluster.snapshot_rate", "64MiB", "64KiB" ..= "16GiB";

    /// Type of a new durable queue that AMQP or FireMQ declares without one, unless its virtual
    /// host has a default. Give all nodes of a cluster the same value.
    queue_default_type: QueueKind = "queue.default_type", "classic";
    /// Default lease duration.
    queue_visibility_timeout: Duration = "queue.visibility_timeout", "30s", "1ms" ..= "365d";
    /// Default time that a deduplication key is remembered after its job has left the queue and
    /// its automatic dead-letter queue.
    queue_dedup_window: Duration = "queue.dedup_window", "10m", "1ms" ..= "365d";
    /// Default number of delivery attempts before a job is dead-lettered.
    queue_max_attempts: u32 = "queue.max_attempts", "3", "1" ..= "1000000";
    /// Default backoff strategy for retries.
    queue_backoff: BackoffShape = "queue.backoff", "exponential";
    /// Default delay before the first retry.
    queue_backoff_initial: Duration = "queue.backoff_initial", "1s", "1ms" ..= "365d";
    /// Default maximum delay before a retry.
    queue_backoff_max: Duration = "queue.backoff_max", "60s", "1ms" ..= "365d";
    /// Default time after a restart in which consumers of a queue with fast durability may reclaim
    /// their jobs.
    queue_reclaim_grace: Duration = "queue.reclaim_grace", "5s", "1ms" ..= "1h";
    /// Jobs delivered per turn for a tenant of weight 1.
    queue_quantum: u32 = "queue.quantum", "1", "1" ..= "1000";

    /// Let consumers in different virtual hosts share a throttle by declaring the same name. Give
    /// all nodes of a cluster the same value.
    throttles_broker_wide: bool = "throttles.broker_wide", "false";
    /// Require the configure permission on a throttle's name from every client that names the
    /// throttle, and not only from a consumer that would limit others' queues. Give all nodes of a
    /// cluster the same value.
    throttles_require_permission: bool = "throttles.require_permission", "false";

    /// Virtual host of Fila connections without a bound API key, and of an unbound key's grants
    /// over AMQP, FireMQ and HTTP. It is created at startup if missing, and cannot be deleted.
    fila_vhost: String = "fila.vhost", "/";
    /// Virtual host of Amaquet connections without a bound API key.
    amaquet_vhost: String = "amaquet.vhost", "/";
    /// Maximum payload of an Amaquet request. Responses may be longer because of escapes and
    /// base64.
    amaquet_max_payload: ByteSize = "amaquet.limits.max_payload", "16MiB", "1KiB" ..= "64MiB";
    /// Maximum payload of a request to `amaquet_native` or `amaquet_native_tls`.
    amaquet_native_max_payload: ByteSize
        = "amaquet.limits.native_max_payload", "64MiB", "1KiB" ..= "64MiB";
    /// Time allowed to receive the rest of a partial Amaquet frame.
    amaquet_partial_frame_timeout: Duration
        = "amaquet.limits.partial_frame_timeout", "10s", "100ms" ..= "1h";
    /// Maximum Amaquet commands in progress per connection; further ones are rejected.
    amaquet_active_per_connection: u32
        = "amaquet.limits.active_per_connection", "256", "1" ..= "32000";
    /// Maximum Amaquet commands in progress across all connections.
    amaquet_active_total: u32 = "amaquet.limits.active_total", "16384", "1" ..= "10000000";
    /// Maximum total size of Amaquet payloads that are announced but not yet handled, across all
    /// connections; a connection that exceeds it is closed. Payloads up to 4 KiB do not count.
    /// Unauthenticated connections may use only the first quarter.
    amaquet_payload_reservation: ByteSize
        = "amaquet.limits.payload_reservation", "256MiB", "1KiB" ..= "1TiB";
    /// Maximum wait time that an Amaquet command may request.
    amaquet_max_wait: Duration = "amaquet.limits.max_wait", "5m", "1ms" ..= "1d";

    /// Maximum Fila, AMQP, FireMQ and Amaquet connections in total, including TLS connections and
    /// unfinished handshakes. Lowered, with a warning, to fit the open file limit. At the limit, a
    /// new connection evicts the oldest one that has not completed its handshake.
    limits_connections_max: u32 = "limits.connections_max", "10000", "1" ..= "1000000";
    /// Maximum frame size, in either direction. The default is capped at `limits.max_body`.
    limits_max_frame: ByteSize = "limits.max_frame", "16MiB", "64KiB" ..= "1GiB";
    /// Maximum size of a request reassembled from continuation frames.
    limits_max_body: ByteSize = "limits.max_body", "256MiB", "64KiB" ..= "1GiB";
    /// Maximum message body size. The default is capped at `limits.max_body`.
    limits_max_message: ByteSize = "limits.max_message", "128MiB", "1KiB" ..= "192MiB";
    /// Maximum partially received multi-frame requests per connection.
    limits_unfinished_max: u32 = "limits.unfinished_max", "16", "1" ..= "1024";
    /// Maximum unanswered requests per connection; at the limit, the broker stops reading from the
    /// connection.
    limits_requests_max: u32 = "limits.requests_max", "1024", "1" ..= "32000";
    /// Maximum subscriptions per connection.
    limits_subscriptions_max: u32 = "limits.subscriptions_max", "1024", "1" ..= "32000";
    /// Maximum bytes of deliveries buffered per connection; a slow reader gets no more until it
    /// catches up.
    limits_outbound: ByteSize = "limits.outbound", "8MiB", "64KiB" ..= "1GiB";
    /// Maximum bytes of unread responses per connection; at the limit, the broker stops reading its
    /// requests.
    limits_replies: ByteSize = "limits.replies", "4MiB", "64KiB" ..= "1GiB";
    /// Maximum buffer memory across all connections, for partial requests and unread output. Above
    /// it, connections whose requests and responses use more than their share are closed.
    /// Deliveries slow down instead.
    limits_connections_memory: ByteSize = "limits.connections_memory", "1GiB", "1MiB" ..= "1TiB";
    /// Maximum number of queues, excluding their dead-letter queues.
    limits_queues_max: u32 = "limits.queues_max", "100000", "1" ..= "10000000";
    /// Maximum number of virtual hosts, including `/`.
    limits_vhosts_max: u32 = "limits.vhosts_max", "1000", "1" ..= "100000";
    /// Maximum number of exchanges across all virtual hosts, including the five predeclared in
    /// each.
    limits_exchanges_max: u32 = "limits.exchanges_max", "100000", "5" ..= "10000000";
    /// Maximum number of bindings, excluding those of the default exchange.
    limits_bindings_max: u32 = "limits.bindings_max", "1000000", "1" ..= "10000000";
    /// Maximum weight of a tenant; larger weights are clamped to it.
    limits_weight_max: u32 = "limits.weight_max", "1000000", "1" ..= "4294967295";
    /// Maximum number of API keys.
    limits_api_keys_max: u32 = "limits.api_keys_max", "10000", "1" ..= "100000";
    /// Maximum number of users.
    limits_users_max: u32 = "limits.users_max", "10000", "1" ..= "1000000";
    /// Maximum requests queued for the broker thread, across all connections; further ones are
    /// rejected with ChannelFull.
    limits_waiting_max: u32 = "limits.waiting_max", "65536", "64" ..= "10000000";
    /// Maximum bytes of requests queued for the broker thread; further ones are rejected with
    /// ChannelFull.
    limits_waiting: ByteSize = "limits.waiting", "64MiB", "1MiB" ..= "16GiB";
    /// Retry delay suggested to a rejected client.
    limits_retry_after: Duration = "limits.retry_after", "50ms", "1ms" ..= "1m";
    /// Time allowed for a new connection to complete its handshake.
    limits_handshake_timeout: Duration = "limits.handshake_timeout", "10s", "100ms" ..= "10m";
    /// Time after which a connection is closed if it stalls in the middle of a frame or reads none
    /// of its pending output.
    limits_frame_timeout: Duration = "limits.frame_timeout", "60s", "100ms" ..= "1h";
    /// Idle time before TCP keepalive probes a client, rounded up to seconds. A connection is
    /// closed if the client's machine answers nothing for twice this time. 0s disables both.
    limits_tcp_keepalive: Duration = "limits.tcp_keepalive", "30s", "0s" ..= "2h";
    /// Idle time after which the broker pings a peer.
    limits_ping_idle: Duration = "limits.ping_idle", "15s", "100ms" ..= "1h";
    /// Time allowed for the reply to a ping before the connection is closed.
    limits_pong_timeout: Duration = "limits.pong_timeout", "30s", "100ms" ..= "1h";
    /// Maximum AMQP frame size, in either direction; clients may negotiate a smaller one.
    limits_amqp_max_frame: ByteSize = "limits.amqp_max_frame", "128KiB", "4KiB" ..= "16MiB";
    /// Maximum FireMQ frame size accepted from a client.
    limits_firemq_max_frame: ByteSize = "limits.firemq_max_frame", "16MiB", "64KiB" ..= "1GiB";
    /// Maximum channels per AMQP connection.
    limits_channels_max: u32 = "limits.channels_max", "2047", "1" ..= "65535";
    /// Heartbeat interval for AMQP and FireMQ, unless the client requests another. 0s disables
    /// heartbeats.
    limits_heartbeat: Duration = "limits.heartbeat", "60s", "0s" ..= "10h";
    /// Maximum messages in flight per AMQP channel; it also bounds consumers without a
    /// prefetch limit.
    limits_unacked_max: u32 = "limits.unacked_max", "1000000", "1" ..= "16000000";
    /// How long an AMQP delivery may stay in flight before it is requeued and its consumer
    /// cancelled. 0s disables the timeout.
    limits_ack_timeout: Duration = "limits.ack_timeout", "30m", "0s" ..= "365d";

    /// Maximum queues with their own series in `/metrics`: half the longest, half the busiest.
    metrics_queues_max: u32 = "metrics.queues_max", "500", "0" ..= "10000";
    /// Maximum tenants, and job types, per queue with their own series in `/metrics`.
    metrics_keys_max: u32 = "metrics.keys_max", "10", "0" ..= "200";
    /// How long a queue must be stuck or failing until `tanda status` and the web UI list it. The
    /// setting `max-wait` gives a single queue its own limit on waiting.
    attention_threshold: Duration = "attention.threshold", "1m", "200ms" ..= "1d";

    /// CPU time limit for loading a queue's script and for each call.
    script_time_limit: Duration = "script.time_limit", "10ms", "1ms" ..= "1s";
    /// Memory limit per script for its data, the message and garbage, on top of a fixed 0.6 MiB.
    script_memory_limit: ByteSize = "script.memory_limit", "1MiB", "256KiB" ..= "64MiB";

    /// Size of the in-memory cache of the newest part of the log, which serves deliveries without
    /// disk reads. While nothing reads the log, the cache keeps a sixteenth of this, or 4MiB if
    /// that is more. The default is capped at an eighth of `memory.limit`. A value above half of
    /// `memory.limit` is lowered to an eighth, with a warning.
    memory_log_cache: ByteSize = "memory.log_cache", "64MiB", "1MiB" ..= "64GiB";
    /// Memory limit for queues, deliveries, buffers and the log cache. Near it, the queues and
    /// virtual hosts that use the most stop accepting messages; above it, all do. 0B: 60% of the
    /// memory of the machine or the process's control group.
    memory_limit: ByteSize = "memory.limit", "0B", "0B" ..= "16TiB";
    /// Bytes of log written between snapshots, and so roughly the most that startup replays. The
    /// default is lower on a small volume.
    snapshot_bytes: ByteSize = "snapshot.bytes", "256MiB", "1MiB" ..= "1TiB";
    /// Bytes per second at which live message contents are copied out of mostly dead log segments.
    /// The limit does not apply near the disk alarm.
    reclaim_rate: ByteSize = "reclaim.rate", "32MiB", "64KiB" ..= "16GiB";
    /// Free space below which new messages are rejected while settlements continue. The default is
    /// lower on a small volume.
    disk_reserve: ByteSize = "disk.reserve", "64MiB", "0B" ..= "1TiB";
    /// Free space below which AMQP and FireMQ publishers are blocked, before any message has to be
    /// rejected. 0B: 256MiB above `disk.reserve`, less on a small volume.
    disk_alarm: ByteSize = "disk.alarm", "0B", "0B" ..= "1024TiB";
    /// After a reboot, take the length of the downtime from the system clock. If false, delays and
    /// TTLs pause for that time, so a clock that is ahead at boot cannot end them early.
    clock_trust_after_reboot: bool = "clock.trust_after_reboot", "true";
}

impl Config {
    /// Whether the size option `key`, which holds `value`, was set by a source or by assignment.
    pub(crate) fn is_set(&self, key: &str, value: ByteSize) -> bool {
        self.set_keys.iter().any(|set| set == key) || !is_default(key, &value)
    }
}

/// Whether `value` is the default of the option `key`.
pub(super) fn is_default<T: Setting + PartialEq>(key: &str, value: &T) -> bool {
    let option = OPTIONS.iter().find(|option| option.key == key);
    option.is_some_and(|option| T::parse(option.default).is_ok_and(|it| it == *value))
}

#[cfg(test)]
mod tests {
    use tanda_model::Limits;

    use super::*;

    #[test]
    fn the_largest_message_fits_a_record_of_the_log() {
        // The record also holds earlier messages, the message's keys and the record header.
        const OTHERS_BYTES: u64 = 4 << 20;
        let option = OPTIONS
            .iter()
            .find(|option| option.key == "limits.max_message")
            .unwrap();
        let largest = ByteSize::parse(option.range.unwrap().1).unwrap();
        let largest = largest.0 + Limits::HEADERS_BYTES_MAX as u64;
        let at_once = Limits::default().atomic_bytes_max as u64;
        assert!(largest + OTHERS_BYTES <= at_once);
        assert!(at_once + OTHERS_BYTES <= tanda_wal::RECORD_BYTES_MAX as u64);
    }
}
