//! Conversion of values, headers and properties between protocols.

#[cfg(test)]
mod any;
#[cfg(test)]
mod fila;
#[cfg(test)]
mod properties;
#[cfg(test)]
mod values;

/// A limit that no result in these tests reaches.
#[cfg(test)]
const PLENTY: usize = 1 << 20;
