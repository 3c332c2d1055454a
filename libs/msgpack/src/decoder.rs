//! Passes tokens to serde. These functions are compiled once for each decoded type, so they leave the work to the [`Reader`].
//! Those with `#[inline(never)]` are shared between crates: see the [crate's documentation](crate).

use serde::de::{self, DeserializeSeed, Deserializer, Visitor};

use crate::{
    Error,
    reader::{Reader, Token, utf8},
};

/// The maximum nesting of arrays and maps. It protects the stack from recursive types.
const DEPTH_MAX: usize = 64;

pub(crate) struct Decoder<'b> {
    reader: Reader<'b>,
    depth: usize,
}

impl<'b> Decoder<'b> {
    pub(crate) fn new(bytes: &'b [u8]) -> Self {
        Self { reader: Reader::new(bytes), depth: 0 }
    }

    /// Fails if bytes follow the decoded value.
    pub(crate) fn finish(&self) -> Result<(), Error> {
        match self.reader.remaining() {
            0 => Ok(()),
            trailing => Err(Error::new(&format_args!("{trailing} trailing bytes"))),
        }
    }

    /// Enters the array or map whose header `read_header` reads.
    fn enter(&mut self, read_header: fn(&mut Reader<'b>) -> Result<usize, Error>) -> Result<Items<'_, 'b>, Error> {
        let left = read_header(&mut self.reader)?;
        self.descend()?;
        Ok(Items { decoder: self, left })
    }

    fn enter_variant(&mut self) -> Result<Variant<'_, 'b>, Error> {
        let has_content = self.reader.variant()?;
        self.descend()?;
        Ok(Variant { decoder: self, has_content })
    }

    fn descend(&mut self) -> Result<(), Error> {
        self.depth += 1;
        if self.depth <= DEPTH_MAX { Ok(()) } else { Err(Error::new(&format_args!("nested deeper than {DEPTH_MAX} levels"))) }
    }
}

/// Defines methods that read one scalar and pass it to the visitor.
macro_rules! scalars {
    ($($read:ident => $visit:ident for $($method:ident),+;)+) => {$($(
        fn $method<V: Visitor<'b>>(self, visitor: V) -> Result<V::Value, Error> {
            match self.reader.$read() {
                Ok(value) => visitor.$visit(value),
                Err(error) => Err(error),
            }
        }
    )+)+};
}

impl<'b> Deserializer<'b> for &mut Decoder<'b> {
    type Error = Error;

    fn is_human_readable(&self) -> bool {
        false
    }

    // The visitors of smaller integers check their range.
    scalars! {
        bool => visit_bool for deserialize_bool;
        unsigned => visit_u64 for deserialize_u8, deserialize_u16, deserialize_u32, deserialize_u64;
        signed => visit_i64 for deserialize_i8, deserialize_i16, deserialize_i32, deserialize_i64;
        float => visit_f64 for deserialize_f32, deserialize_f64;
        string => visit_borrowed_str for deserialize_char, deserialize_str, deserialize_string, deserialize_identifier;
        binary => visit_borrowed_bytes for deserialize_bytes, deserialize_byte_buf;
    }

    fn deserialize_option<V: Visitor<'b>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.reader.take_nil() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_unit<V: Visitor<'b>>(self, visitor: V) -> Result<V::Value, Error> {
        self.reader.nil()?;
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'b>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        self.enter(Reader::array)?.leave()?;
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'b>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    #[inline(never)]
    fn deserialize_seq<V: Visitor<'b>>(self, visitor: V) -> Result<V::Value, Error> {
        let mut items = self.enter(Reader::array)?;
        let value = visitor.visit_seq(&mut items)?;
        items.leave()?;
        Ok(value)
    }

    fn deserialize_tuple<V: Visitor<'b>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'b>>(self, _: &str, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    #[inline(never)]
    fn deserialize_map<V: Visitor<'b>>(self, visitor: V) -> Result<V::Value, Error> {
        let mut items = self.enter(Reader::map)?;
        let value = visitor.visit_map(&mut items)?;
        items.leave()?;
        Ok(value)
    }

    fn deserialize_struct<V: Visitor<'b>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value, Error> {
        self.deserialize_map(visitor)
    }

    #[inline(never)]
    fn deserialize_enum<V: Visitor<'b>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value, Error> {
        let value = visitor.visit_enum(self.enter_variant()?);
        self.depth -= 1;
        value
    }

    fn deserialize_ignored_any<V: Visitor<'b>>(self, visitor: V) -> Result<V::Value, Error> {
        self.reader.skip()?;
        visitor.visit_unit()
    }

    /// For types that must see a value before they know its type, such as enums with an internal tag.
    fn deserialize_any<V: Visitor<'b>>(self, visitor: V) -> Result<V::Value, Error> {
        let before = self.reader;
        match self.reader.token()? {
            Token::Nil => visitor.visit_unit(),
            Token::Bool(value) => visitor.visit_bool(value),
            Token::Unsigned(value) => visitor.visit_u64(value),
            Token::Negative(value) => visitor.visit_i64(value),
            Token::Float(value) => visitor.visit_f64(value),
            Token::String(bytes) => visitor.visit_borrowed_str(utf8(bytes)?),
            Token::Binary(bytes) => visitor.visit_borrowed_bytes(bytes),
            Token::Array(_) => {
                self.reader = before;
                self.deserialize_seq(visitor)
            }
            Token::Map(_) => {
                self.reader = before;
                self.deserialize_map(visitor)
            }
        }
    }
}

/// The elements of an array, or the entries of a map.
struct Items<'d, 'b> {
    decoder: &'d mut Decoder<'b>,
    left: usize,
}

impl Items<'_, '_> {
    /// Fails if the visitor has not read all items.
    fn leave(self) -> Result<(), Error> {
        self.decoder.depth -= 1;
        match self.left {
            0 => Ok(()),
            left => Err(Error::new(&format_args!("{left} more items than expected"))),
        }
    }
}

impl<'b> de::SeqAccess<'b> for Items<'_, 'b> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'b>>(&mut self, seed: T) -> Result<Option<T::Value>, Error> {
        if self.left == 0 {
            return Ok(None);
        }
        self.left -= 1;
        seed.deserialize(&mut *self.decoder).map(Some)
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.left)
    }
}

impl<'b> de::MapAccess<'b> for Items<'_, 'b> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'b>>(&mut self, seed: K) -> Result<Option<K::Value>, Error> {
        de::SeqAccess::next_element_seed(self, seed)
    }

    fn next_value_seed<V: DeserializeSeed<'b>>(&mut self, seed: V) -> Result<V::Value, Error> {
        seed.deserialize(&mut *self.decoder)
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.left)
    }
}

/// A variant of an enum.
struct Variant<'d, 'b> {
    decoder: &'d mut Decoder<'b>,
    has_content: bool,
}

impl<'d, 'b> Variant<'d, 'b> {
    fn content(self) -> Result<&'d mut Decoder<'b>, Error> {
        if self.has_content { Ok(self.decoder) } else { Err(Error::new(&"expected a variant with content, found only its name")) }
    }
}

impl<'b> de::EnumAccess<'b> for Variant<'_, 'b> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<V: DeserializeSeed<'b>>(self, seed: V) -> Result<(V::Value, Self), Error> {
        Ok((seed.deserialize(&mut *self.decoder)?, self))
    }
}

impl<'b> de::VariantAccess<'b> for Variant<'_, 'b> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        if self.has_content { self.decoder.reader.nil() } else { Ok(()) }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'b>>(self, seed: T) -> Result<T::Value, Error> {
        seed.deserialize(self.content()?)
    }

    fn tuple_variant<V: Visitor<'b>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.content()?.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'b>>(self, _: &[&str], visitor: V) -> Result<V::Value, Error> {
        self.content()?.deserialize_map(visitor)
    }
}
