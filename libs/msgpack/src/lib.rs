//! MessagePack with named fields: the encoding of everything that Bursar stores, and that its machines send to each other.
//!
//! ```text
//! value ── encode_into (rmp-serde) ──> bytes ── reader: headers and scalars ── decoder: serde's data model ──> value
//! ```
//!
//! The decoder accepts for each type only what the encoder writes for it, such as a map for a struct. The decoder of rmp-serde
//! instantiates a case for every kind of MessagePack value in every type, which was two thirds of the machine code of
//! `bursar-domain`.

mod decoder;
mod reader;

use std::fmt::Display;

use serde::{Deserialize, Serialize};

/// Why a value cannot be encoded or decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(Box<str>);

impl Error {
    #[cold]
    fn new(message: &dyn Display) -> Self {
        Self(message.to_string().into())
    }
}

impl serde::de::Error for Error {
    fn custom<T: Display>(message: T) -> Self {
        Self::new(&message)
    }
}

/// Appends the encoding of `value` to `bytes`. Fails only if the value's `Serialize` does.
pub fn encode_into<T: Serialize + ?Sized>(bytes: &mut Vec<u8>, value: &T) -> Result<(), Error> {
    rmp_serde::encode::write_named(bytes, value).map_err(|error| Error::new(&error))
}

/// Decodes a value that spans all of `bytes`. Strings and binary data can be borrowed from them.
pub fn decode<'b, T: Deserialize<'b>>(bytes: &'b [u8]) -> Result<T, Error> {
    let mut decoder = decoder::Decoder::new(bytes);
    let value = T::deserialize(&mut decoder)?;
    decoder.finish()?;
    Ok(value)
}
