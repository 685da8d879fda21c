//! Parses, formats and escapes human-readable text, identically for the server and the CLI.

pub mod durations;
mod encoding;
mod endpoint;
mod escape;
mod numbers;
mod pem;
mod timestamps;
mod values;

pub use encoding::{DecodeError, decode, read_file, read_lines, strip_bom};
pub use endpoint::{Endpoint, EndpointError, redact_url};
pub use escape::{escape_controls, escape_json_controls, escape_lines};
pub use numbers::{counted, grouped};
pub use pem::normalize_pem;
pub use timestamps::{ahead, rfc3339, utc};
pub use values::{ValueError, parse_bool, parse_duration, parse_size, split_list};
