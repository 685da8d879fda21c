//! Encoding of requests and publishes.

use tanda_wire::firemq::consume::{Get, Subscribe, Unsubscribe};
use tanda_wire::firemq::frame::{FrameTooLarge, Framing, write_frame, write_head};
use tanda_wire::firemq::publish::Publish;
use tanda_wire::firemq::topology::{
    Bind, DeclareExchange, DeclareQueue, DeleteExchange, DeleteQueue, PurgeQueue, Unbind,
};

macro_rules! requests {
    ($( $Variant:ident($($Header:tt)*) ),* $(,)?) => {
        /// A request. Its `rid` is ignored: the connection assigns one.
        #[derive(Debug, Clone, Copy, PartialEq)]
        pub enum Request<'a> {
            $(
                #[doc = concat!("`", stringify!($Variant), "`.")]
                $Variant($($Header)*),
            )*
        }

        impl RequestWriter<'_> {
            /// Appends the request.
            ///
            /// # Errors
            /// Fails if the frame exceeds the server's limit; nothing is appended.
            pub fn write(self, request: &Request<'_>) -> Result<(), FrameTooLarge> {
                match request {
                    $(
                        Request::$Variant(header) => {
                            let mut header = *header;
                            header.rid = self.rid;
                            write_frame(self.out, Framing::Stream, &header, self.len_max)
                        }
                    )*
                }
            }
        }
    };
}

requests! {
    DeclareExchange(DeclareExchange<'a>),
    DeleteExchange(DeleteExchange<'a>),
    DeclareQueue(DeclareQueue<'a>),
    DeleteQueue(DeleteQueue<'a>),
    PurgeQueue(PurgeQueue<'a>),
    Bind(Bind<'a>),
    Unbind(Unbind<'a>),
    Subscribe(Subscribe<'a>),
    Unsubscribe(Unsubscribe),
    Get(Get<'a>),
}

/// Writes one request to the output.
#[derive(Debug)]
#[must_use = "a request that is not written is never answered"]
pub struct RequestWriter<'o> {
    pub(super) rid: u64,
    pub(super) out: &'o mut Vec<u8>,
    pub(super) len_max: u32,
}

/// Writes one message to the output.
#[derive(Debug)]
#[must_use = "a message that is not written is never confirmed"]
pub struct PublishWriter<'o> {
    /// 0 if no confirm is requested.
    pub(super) seq: u64,
    pub(super) out: &'o mut Vec<u8>,
    pub(super) len_max: u32,
}

impl PublishWriter<'_> {
    /// Appends the message. The header's `seq` is ignored: the connection assigns one.
    ///
    /// # Errors
    /// Fails if the frame exceeds the server's limit; nothing is appended.
    pub fn write(self, publish: &Publish<'_>, body: &[u8]) -> Result<(), FrameTooLarge> {
        let header = Publish {
            seq: self.seq,
            ..*publish
        };
        write_head(self.out, Framing::Stream, &header, body.len(), self.len_max)?;
        self.out.extend_from_slice(body);
        Ok(())
    }
}
