//! Splits MessagePack into tokens. Nothing here depends on the decoded type, so it is compiled once.

use rmp::Marker;

use crate::Error;

/// A scalar, or the header of an array or a map.
#[derive(Clone, Copy)]
pub(crate) enum Token<'b> {
    Nil,
    Bool(bool),
    Unsigned(u64),
    /// Always below zero.
    Negative(i64),
    Float(f64),
    /// Not yet checked for valid UTF-8.
    String(&'b [u8]),
    Binary(&'b [u8]),
    /// With the number of its elements.
    Array(usize),
    /// With the number of its entries.
    Map(usize),
}

impl Token<'_> {
    #[cold]
    fn instead_of(self, expected: &str) -> Error {
        let found = match self {
            Self::Nil => "nil",
            Self::Bool(_) => "a boolean",
            Self::Unsigned(_) => "an unsigned integer",
            Self::Negative(_) => "a negative integer",
            Self::Float(_) => "a float",
            Self::String(_) => "a string",
            Self::Binary(_) => "binary data",
            Self::Array(_) => "an array",
            Self::Map(_) => "a map",
        };
        Error::new(&format_args!("expected {expected}, found {found}"))
    }

    fn integer(value: i64) -> Self {
        u64::try_from(value).map_or(Self::Negative(value), Self::Unsigned)
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Reader<'b> {
    rest: &'b [u8],
}

impl<'b> Reader<'b> {
    pub(crate) fn new(bytes: &'b [u8]) -> Self {
        Self { rest: bytes }
    }

    pub(crate) fn remaining(&self) -> usize {
        self.rest.len()
    }

    pub(crate) fn token(&mut self) -> Result<Token<'b>, Error> {
        let [marker] = self.fixed()?;
        Ok(match Marker::from_u8(marker) {
            Marker::Null => Token::Nil,
            Marker::False => Token::Bool(false),
            Marker::True => Token::Bool(true),
            Marker::FixPos(value) => Token::Unsigned(value.into()),
            Marker::U8 => Token::Unsigned(u8::from_be_bytes(self.fixed()?).into()),
            Marker::U16 => Token::Unsigned(u16::from_be_bytes(self.fixed()?).into()),
            Marker::U32 => Token::Unsigned(u32::from_be_bytes(self.fixed()?).into()),
            Marker::U64 => Token::Unsigned(u64::from_be_bytes(self.fixed()?)),
            Marker::FixNeg(value) => Token::Negative(value.into()),
            Marker::I8 => Token::integer(i8::from_be_bytes(self.fixed()?).into()),
            Marker::I16 => Token::integer(i16::from_be_bytes(self.fixed()?).into()),
            Marker::I32 => Token::integer(i32::from_be_bytes(self.fixed()?).into()),
            Marker::I64 => Token::integer(i64::from_be_bytes(self.fixed()?)),
            Marker::F32 => Token::Float(f32::from_be_bytes(self.fixed()?).into()),
            Marker::F64 => Token::Float(f64::from_be_bytes(self.fixed()?)),
            Marker::FixStr(length) => Token::String(self.take(length.into())?),
            Marker::Str8 => Token::String(self.prefixed(1)?),
            Marker::Str16 => Token::String(self.prefixed(2)?),
            Marker::Str32 => Token::String(self.prefixed(4)?),
            Marker::Bin8 => Token::Binary(self.prefixed(1)?),
            Marker::Bin16 => Token::Binary(self.prefixed(2)?),
            Marker::Bin32 => Token::Binary(self.prefixed(4)?),
            Marker::FixArray(length) => Token::Array(length.into()),
            Marker::Array16 => Token::Array(self.length(2)?),
            Marker::Array32 => Token::Array(self.length(4)?),
            Marker::FixMap(length) => Token::Map(length.into()),
            Marker::Map16 => Token::Map(self.length(2)?),
            Marker::Map32 => Token::Map(self.length(4)?),
            _ => return Err(Error::new(&format_args!("unsupported marker {marker:#04x}"))),
        })
    }

    /// Reads the next value if it is nil, and returns whether it was.
    pub(crate) fn take_nil(&mut self) -> bool {
        let rest = self.rest.strip_prefix(&[Marker::Null.to_u8()]);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    pub(crate) fn nil(&mut self) -> Result<(), Error> {
        match self.token()? {
            Token::Nil => Ok(()),
            other => Err(other.instead_of("nil")),
        }
    }

    pub(crate) fn bool(&mut self) -> Result<bool, Error> {
        match self.token()? {
            Token::Bool(value) => Ok(value),
            other => Err(other.instead_of("a boolean")),
        }
    }

    pub(crate) fn unsigned(&mut self) -> Result<u64, Error> {
        match self.token()? {
            Token::Unsigned(value) => Ok(value),
            other => Err(other.instead_of("an unsigned integer")),
        }
    }

    pub(crate) fn signed(&mut self) -> Result<i64, Error> {
        match self.token()? {
            Token::Unsigned(value) => i64::try_from(value).map_err(|_| Error::new(&format_args!("{value} is too large"))),
            Token::Negative(value) => Ok(value),
            other => Err(other.instead_of("an integer")),
        }
    }

    pub(crate) fn float(&mut self) -> Result<f64, Error> {
        match self.token()? {
            Token::Float(value) => Ok(value),
            other => Err(other.instead_of("a float")),
        }
    }

    pub(crate) fn string(&mut self) -> Result<&'b str, Error> {
        match self.token()? {
            Token::String(bytes) => utf8(bytes),
            other => Err(other.instead_of("a string")),
        }
    }

    pub(crate) fn binary(&mut self) -> Result<&'b [u8], Error> {
        match self.token()? {
            Token::Binary(bytes) => Ok(bytes),
            other => Err(other.instead_of("binary data")),
        }
    }

    /// Reads the header of an array, and returns the number of its elements.
    pub(crate) fn array(&mut self) -> Result<usize, Error> {
        match self.token()? {
            Token::Array(length) => Ok(length),
            other => Err(other.instead_of("an array")),
        }
    }

    /// Reads the header of a map, and returns the number of its entries.
    pub(crate) fn map(&mut self) -> Result<usize, Error> {
        match self.token()? {
            Token::Map(length) => Ok(length),
            other => Err(other.instead_of("a map")),
        }
    }

    /// Reads up to the name of an enum's variant, and returns whether content follows the name. A variant is either a name, or a
    /// map from a name to the content.
    pub(crate) fn variant(&mut self) -> Result<bool, Error> {
        let mut ahead = *self;
        match ahead.token()? {
            Token::String(_) => Ok(false),
            Token::Map(1) => {
                *self = ahead;
                Ok(true)
            }
            other => Err(other.instead_of("a string or a map with one entry")),
        }
    }

    /// Skips one value with all that it contains, without recursion.
    pub(crate) fn skip(&mut self) -> Result<(), Error> {
        let mut pending = 1_usize;
        while pending > 0 {
            let contained = match self.token()? {
                Token::Array(length) => length,
                Token::Map(length) => length.saturating_mul(2),
                _ => 0,
            };
            pending = (pending - 1).saturating_add(contained);
        }
        Ok(())
    }

    /// Reads a length of `width` bytes. Each counted item needs a byte, so a false length cannot make the caller allocate more
    /// items than the input has bytes.
    fn length(&mut self, width: usize) -> Result<usize, Error> {
        let length = self.take(width)?.iter().fold(0, |length, byte| length << 8 | usize::from(*byte));
        if length <= self.rest.len() { Ok(length) } else { Err(truncated()) }
    }

    fn prefixed(&mut self, width: usize) -> Result<&'b [u8], Error> {
        let length = self.length(width)?;
        self.take(length)
    }

    fn take(&mut self, length: usize) -> Result<&'b [u8], Error> {
        let Some((taken, rest)) = self.rest.split_at_checked(length) else { return Err(truncated()) };
        self.rest = rest;
        Ok(taken)
    }

    fn fixed<const LENGTH: usize>(&mut self) -> Result<[u8; LENGTH], Error> {
        let Some((taken, rest)) = self.rest.split_first_chunk() else { return Err(truncated()) };
        self.rest = rest;
        Ok(*taken)
    }
}

pub(crate) fn utf8(bytes: &[u8]) -> Result<&str, Error> {
    str::from_utf8(bytes).map_err(|error| Error::new(&error))
}

fn truncated() -> Error {
    Error::new(&"the input ends inside a value")
}
