//! The login, and the opening of the virtual host and the channel.

use tanda_wire::amqp::{LongStr, ShortStr, Table, channel, connection, encode::write_method};

use crate::{CHANNEL, Error, FRAME_MAX, decode_reply};

/// A client's credentials and settings.
pub struct Login<'a> {
    /// The user's name.
    pub user: &'a str,
    /// The user's password.
    pub password: &'a str,
    /// The virtual host to open.
    pub vhost: &'a str,
    /// The client properties, as an encoded table.
    pub properties: &'a [u8],
    /// The highest channel that the client will use.
    pub channel_max: u16,
    /// The largest frame in bytes; `None` accepts the server's limit.
    pub frame_max: Option<u32>,
    /// 0 disables heartbeats.
    pub heartbeat_s: u16,
}

impl Login<'_> {
    /// The default user in the default virtual host, without heartbeats.
    pub const GUEST: Self = Self {
        user: "guest",
        password: "guest",
        vhost: "/",
        properties: &[],
        channel_max: CHANNEL,
        frame_max: Some(FRAME_MAX),
        heartbeat_s: 0,
    };
}

/// The handshake after `connection.start`. The caller reads that method itself, so that it can
/// check the server before it sends a password.
pub struct Handshake<'a> {
    login: Login<'a>,
    stage: Stage,
}

enum Stage {
    LoggingIn,
    OpeningVhost,
    OpeningChannel,
}

impl<'a> Handshake<'a> {
    /// Appends `connection.start-ok` to `output`.
    pub fn start(login: Login<'a>, output: &mut Vec<u8>) -> Self {
        let response = format!("\0{}\0{}", login.user, login.password);
        let start_ok = connection::StartOk {
            client_properties: Table::new(login.properties).unwrap_or_default(),
            mechanism: ShortStr::clip("PLAIN"),
            response: LongStr::clip(&response),
            locale: ShortStr::clip("en_US"),
        };
        write_method(output, 0, &start_ok);
        let stage = Stage::LoggingIn;
        Self { login, stage }
    }

    /// Appends the response to the server's next method, and returns whether [`CHANNEL`] is open.
    ///
    /// # Errors
    /// The server refused the client, or sent another method than the expected one.
    pub fn on_method(&mut self, payload: &[u8], output: &mut Vec<u8>) -> Result<bool, Error> {
        match self.stage {
            Stage::LoggingIn => {
                let tune: connection::Tune = decode_reply(payload)?;
                let tune_ok = connection::TuneOk {
                    channel_max: self.login.channel_max,
                    frame_max: self.login.frame_max.unwrap_or(tune.frame_max),
                    heartbeat: self.login.heartbeat_s,
                };
                write_method(output, 0, &tune_ok);
                let virtual_host = ShortStr::clip(self.login.vhost);
                write_method(output, 0, &connection::Open { virtual_host });
                self.stage = Stage::OpeningVhost;
            }
            Stage::OpeningVhost => {
                decode_reply::<connection::OpenOk>(payload)?;
                write_method(output, CHANNEL, &channel::Open {});
                self.stage = Stage::OpeningChannel;
            }
            Stage::OpeningChannel => return decode_reply::<channel::OpenOk>(payload).map(|_| true),
        }
        Ok(false)
    }
}
