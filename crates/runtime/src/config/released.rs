//! Methods that only programs built for release 0.1.2 use.

use std::net::SocketAddr;

use super::Config;

macro_rules! tls_addresses {
    ($($method:ident => $listener:literal,)*) => {
        impl Config {$(
            #[doc(hidden)]
            pub fn $method(&self) -> Option<SocketAddr> {
                let mut listeners = self.listener_addresses().into_iter().flatten();
                listeners.find(|(name, _)| *name == $listener)?.1
            }
        )*}
    };
}

tls_addresses! {
    fila_tls_address => "fila tls",
    amqp_tls_address => "amqp tls",
    firemq_tls_address => "firemq tls",
    amaquet_tls_address => "amaquet tls",
    http_tls_address => "http tls",
}
