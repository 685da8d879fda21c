//! `tanda connection`: lists, shows and closes the connections of all protocols.

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tanda_api::connection::{Channel, Connection};

use crate::{
    connect::{HttpClient, Target, decode, segment},
    failure::Failure,
    input::ConfirmArgs,
    output::{Cell, Listing, Selection, cells, done, json_or_text, would},
    resources::lists::name_missing_vhost,
    text::{
        Table, counted, grouped,
        timestamps::{now_ms, utc},
    },
};

#[derive(Debug, Subcommand)]
pub(crate) enum ConnectionCommand {
    /// List the open connections.
    List(Selection),
    /// Show a connection with its client properties and channels.
    Show(ShowArgs),
    /// Close a connection, or all connections of a user.
    #[command(visible_alias = "close")]
    Delete(CloseArgs),
}

#[derive(Args, Debug)]
pub(crate) struct ShowArgs {
    /// Connection name, or only the client's address that it starts with
    name: String,
}

#[derive(Args, Debug)]
pub(crate) struct CloseArgs {
    /// Connection name, or only the client's address that it starts with
    #[arg(required_unless_present = "of_user", conflicts_with = "of_user")]
    name: Option<String>,
    /// Close all connections of this user, or of the API key with this id
    #[arg(long, value_name = "USER")]
    of_user: Option<String>,
    /// Text that the client receives
    #[arg(long, default_value = "closed with tanda connection close")]
    reason: String,
    /// Name the connections, whose exclusive queues would be deleted, and close none
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

pub(crate) async fn run(command: ConnectionCommand, target: Target) -> Result<(), Failure> {
    match command {
        ConnectionCommand::List(selection) => list(selection, target).await,
        ConnectionCommand::Show(args) => show(args, target).await,
        ConnectionCommand::Delete(args) => close(args, target).await,
    }
}

async fn list(selection: Selection, mut target: Target) -> Result<(), Failure> {
    let vhost = target.take_vhost();
    let path = match &vhost {
        Some(vhost) => format!("/api/vhosts/{}/connections", segment(vhost)),
        None => "/api/connections".to_owned(),
    };
    let connections = target.http()?.read_and_warn(&path).await;
    let connections = connections.map_err(|failure| name_missing_vhost(failure, vhost))?;
    let texts = &[
        "NAME", "NODE", "PROTOCOL", "USER", "VHOST", "STATE", "CLIENT",
    ];
    let mut listing = Listing::new(texts, &["CHANNELS", "AGE"]);
    let now_ms = now_ms();
    for object in decode::<Vec<Value>>(&connections)? {
        let connection: Connection = decode(&object)?;
        let product = connection
            .client_properties
            .get("product")
            .and_then(Value::as_str);
        let client = connection.user_provided_name.as_deref().or(product);
        let texts = [
            connection.name,
            connection.node,
            connection.protocol,
            connection.user,
            connection.vhost,
            connection.state.to_string(),
            client.unwrap_or("-").chars().take(40).collect(),
        ];
        let age = Cell::age(now_ms.saturating_sub(connection.connected_at));
        listing.add(
            object,
            cells(texts, [Cell::from(connection.channels as u64), age]),
        );
    }
    listing.print(&selection, target.json)
}

async fn show(args: ShowArgs, target: Target) -> Result<(), Failure> {
    let api = target.http()?;
    let path = path(&full_name(&api, &args.name).await?);
    let connection = api.read(&path).await?;
    let channels = api.read(&format!("{path}/channels")).await?;
    let document = json!({"connection": connection, "channels": channels});
    json_or_text(target.json, &document, |out| {
        for (label, value) in details(&decode(&connection)?) {
            out.line(format_args!("{label:<11} {value}"))?;
        }
        out.section(&channel_table(&decode::<Vec<_>>(&channels)?))
    })
}

fn details(connection: &Connection) -> Vec<(&'static str, String)> {
    let bytes = |total, rate: f64| format!("{}, {rate:.0} per second", counted(total, "byte"));
    let tls = connection.ssl_protocol.as_deref().unwrap_or("off");
    let mut lines = vec![
        ("name", connection.name.clone()),
        ("node", connection.node.clone()),
        ("protocol", connection.protocol.clone()),
        ("state", connection.state.to_string()),
        ("user", connection.user.clone()),
        ("vhost", connection.vhost.clone()),
        ("tls", tls.to_owned()),
        ("connected", utc(connection.connected_at)),
        (
            "received",
            bytes(connection.recv_oct, connection.recv_oct_details.rate),
        ),
        (
            "sent",
            bytes(connection.send_oct, connection.send_oct_details.rate),
        ),
    ];
    lines.extend(
        connection
            .proxy_address
            .clone()
            .map(|proxy| ("proxy", proxy)),
    );
    if connection.timeout > 0 {
        lines.push(("heartbeat", format!("{} s", connection.timeout)));
    }
    let properties = connection.client_properties.iter();
    let scalars = properties.filter(|(_, value)| !value.is_object());
    lines.extend(scalars.map(|(key, value)| ("client", format!("{key} = {value}"))));
    lines
}

fn channel_table(channels: &[Channel]) -> Table {
    let numbers = [
        "CONSUMERS",
        "PREFETCH",
        "IN FLIGHT",
        "UNCONFIRMED",
        "PUBLISHED",
        "DELIVERED",
    ];
    let mut table = Table::new(&["CHANNEL", "MODE"], &numbers);
    for channel in channels {
        let mode = match (channel.confirm, channel.transactional) {
            (true, _) => "confirm",
            (false, true) => "transaction",
            (false, false) => "-",
        };
        let numbers = [
            channel.consumer_count as u64,
            channel.prefetch_count.into(),
            channel.messages_unacknowledged as u64,
            channel.messages_unconfirmed,
            channel.message_stats.publish.unwrap_or(0),
            channel.message_stats.deliver_get.unwrap_or(0),
        ];
        let texts = [channel.number.to_string(), mode.to_owned()];
        table.row(texts.into_iter().chain(numbers.map(grouped)));
    }
    table
}

async fn close(args: CloseArgs, target: Target) -> Result<(), Failure> {
    let api = target.http()?;
    let (path, closed, what) = if let Some(user) = args.of_user {
        let path = format!("/api/connections/username/{}", segment(&user));
        let closed = names(&api.read_and_warn(&format!("{path}?columns=name")).await?)?;
        let count = counted(closed.len() as u64, "connection");
        let what = format!("{count} of user {user:?}");
        if !args.dry_run {
            args.confirm
                .ask(&format!("close {what}"), &format!("Close {what}?"))?;
        }
        (path, closed, what)
    } else {
        let name = full_name(&api, &args.name.unwrap_or_default()).await?;
        let what = format!("connection {name}");
        (path(&name), vec![name], what)
    };
    if args.dry_run {
        return would(
            target.json,
            json!({ "closed": closed }),
            &format!("close {what}"),
        );
    }
    let reason = segment(&args.reason);
    api.delete(&format!("{path}?reason={reason}")).await?;
    let sentence = format!("closed {what}");
    done(target.json, &json!({ "closed": closed }), &sentence)
}

fn path(name: &str) -> String {
    format!("/api/connections/{}", segment(name))
}

/// Completes a client's address to its connection's name, which needs quotes in a shell.
async fn full_name(api: &HttpClient, given: &str) -> Result<String, Failure> {
    let query = format!("/api/connections?columns=name&name={}", segment(given));
    let (listed, missing) = api.read_partial(&query).await?;
    let mut found = names(&listed)?;
    if found.iter().any(|name| name == given) {
        return Ok(given.to_owned());
    }
    found.retain(|name| {
        [" -> ", " on "]
            .iter()
            .any(|it| name.split(it).next() == Some(given))
    });
    if let Some(missing) = missing {
        // Another client of a missing node may have the same address.
        let advice = match found.first() {
            Some(name) => format!("give the full name, such as {name:?}"),
            None => "send the command to the connection's node, or try again later".to_owned(),
        };
        return Err(Failure::Refused(format!(
            "{given:?} may name a connection of another node, and {missing}; {advice}"
        )));
    }
    match <[String; 1]>::try_from(found) {
        Ok([name]) => Ok(name),
        Err(found) if found.is_empty() => Err(Failure::NotFound(format!(
            "there is no connection named {given:?}; `tanda connection list` lists them"
        ))),
        Err(found) => Err(Failure::Refused(format!(
            "several connections come from {given}; give one of the names {found:?}"
        ))),
    }
}

fn names(connections: &Value) -> Result<Vec<String>, Failure> {
    let connections: Vec<Connection> = decode(connections)?;
    Ok(connections.into_iter().map(|it| it.name).collect())
}
