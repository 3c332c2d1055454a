//! MessagePack with named fields: the encoding of everything that Bursar stores, and that its machines send to each other.
//!
//! ```text
//! value ── encoder ──> bytes ── reader: headers and scalars ── decoder: serde's data model ──> value
//! ```
//!
//! The decoder accepts for each type only what the encoder writes for it, such as a map for a struct.
//!
//! The bytes are those of rmp-serde, but the code is much smaller: rmp-serde compiles the encoder of each type for several
//! serializers, and its decoder for every kind of MessagePack value. The code for a type is also compiled only once. It is behind
//! `#[inline(never)]` functions, which a crate takes from its dependencies if they have instantiated them already.

mod decoder;
mod encoder;
mod reader;

use std::{fmt::Display, mem};

use serde::{Deserialize, Serialize};

/// Why a value cannot be encoded or decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(Box<str>);

impl Error {
    #[cold]
    #[inline(never)]
    fn new(message: &dyn Display) -> Self {
        Self(message.to_string().into())
    }
}

impl serde::de::Error for Error {
    fn custom<T: Display>(message: T) -> Self {
        Self::new(&message)
    }
}

impl serde::ser::Error for Error {
    fn custom<T: Display>(message: T) -> Self {
        Self::new(&message)
    }
}

/// Appends the encoding of `value` to `bytes`. Fails only if the value's `Serialize` does.
pub fn encode_into<T: Serialize + ?Sized>(bytes: &mut Vec<u8>, value: &T) -> Result<(), Error> {
    let mut encoder = encoder::Encoder::appending_to(mem::take(bytes));
    let written = encoder.value(value);
    *bytes = encoder.into_bytes();
    written
}

/// Decodes a value that spans all of `bytes`. Strings and binary data can be borrowed from them.
pub fn decode<'b, T: Deserialize<'b>>(bytes: &'b [u8]) -> Result<T, Error> {
    let mut decoder = decoder::Decoder::new(bytes);
    let value = T::deserialize(&mut decoder)?;
    decoder.finish()?;
    Ok(value)
}
