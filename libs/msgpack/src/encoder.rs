//! Writes serde's data model as MessagePack. The bytes are stored and hashed, so they must never change.

use rmp::encode::{self, ByteBuf};
use serde::ser::{self, Serialize, Serializer};

use crate::Error;

type Written = Result<(), Error>;

pub(crate) struct Encoder {
    /// Writes to this buffer cannot fail.
    bytes: ByteBuf,
}

#[derive(Clone, Copy)]
enum Collection {
    Array,
    Map,
}

impl Encoder {
    pub(crate) fn appending_to(bytes: Vec<u8>) -> Self {
        Self { bytes: bytes.into() }
    }

    pub(crate) fn into_bytes(self) -> Vec<u8> {
        self.bytes.into_vec()
    }

    /// Not inlined, so that crates share the code for a type: see the [crate's documentation](crate).
    #[inline(never)]
    pub(crate) fn value<T: Serialize + ?Sized>(&mut self, value: &T) -> Written {
        value.serialize(self)
    }

    fn string(&mut self, text: &str) {
        let Ok(()) = encode::write_str(&mut self.bytes, text);
    }

    fn header(&mut self, collection: Collection, length: usize) -> &mut Self {
        let length = u32::try_from(length).expect("a collection has fewer than 2^32 items");
        let Ok(_marker) = match collection {
            Collection::Array => encode::write_array_len(&mut self.bytes, length),
            Collection::Map => encode::write_map_len(&mut self.bytes, length),
        };
        self
    }

    /// A variant with content is a map from its name to that content.
    fn variant(&mut self, name: &str) -> &mut Self {
        self.header(Collection::Map, 1).string(name);
        self
    }

    fn items(&mut self, collection: Collection, length: Option<usize>) -> Items<'_> {
        let missing_header_at = length.is_none().then_some(self.bytes.as_slice().len());
        if let Some(length) = length {
            self.header(collection, length);
        }
        Items { encoder: self, collection, count: 0, missing_header_at }
    }
}

/// Defines methods that write one scalar. An integer gets the shortest form for its value.
macro_rules! scalars {
    ($($write:ident for $($method:ident($type:ty)),+;)+) => {$($(
        fn $method(self, value: $type) -> Written {
            let Ok(_) = encode::$write(&mut self.bytes, value.into());
            Ok(())
        }
    )+)+};
}

impl<'e> Serializer for &'e mut Encoder {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Items<'e>;
    type SerializeMap = Items<'e>;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    fn is_human_readable(&self) -> bool {
        false
    }

    scalars! {
        write_bool for serialize_bool(bool);
        write_uint for serialize_u8(u8), serialize_u16(u16), serialize_u32(u32), serialize_u64(u64);
        write_sint for serialize_i8(i8), serialize_i16(i16), serialize_i32(i32), serialize_i64(i64);
        write_f32 for serialize_f32(f32);
        write_f64 for serialize_f64(f64);
        write_str for serialize_str(&str);
        write_bin for serialize_bytes(&[u8]);
    }

    fn serialize_u128(self, value: u128) -> Written {
        self.serialize_bytes(&value.to_be_bytes())
    }

    fn serialize_i128(self, value: i128) -> Written {
        self.serialize_bytes(&value.to_be_bytes())
    }

    fn serialize_char(self, value: char) -> Written {
        self.serialize_str(value.encode_utf8(&mut [0; 4]))
    }

    fn serialize_none(self) -> Written {
        self.serialize_unit()
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Written {
        self.value(value)
    }

    fn serialize_unit(self) -> Written {
        let Ok(()) = encode::write_nil(&mut self.bytes);
        Ok(())
    }

    fn serialize_unit_struct(self, _: &str) -> Written {
        self.header(Collection::Array, 0);
        Ok(())
    }

    fn serialize_unit_variant(self, _: &str, _: u32, name: &str) -> Written {
        self.serialize_str(name)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> Written {
        self.value(value)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(self, _: &str, _: u32, name: &str, value: &T) -> Written {
        self.variant(name).value(value)
    }

    fn serialize_seq(self, length: Option<usize>) -> Result<Items<'e>, Error> {
        Ok(self.items(Collection::Array, length))
    }

    fn serialize_map(self, length: Option<usize>) -> Result<Items<'e>, Error> {
        Ok(self.items(Collection::Map, length))
    }

    fn serialize_tuple(self, length: usize) -> Result<Self, Error> {
        Ok(self.header(Collection::Array, length))
    }

    fn serialize_tuple_struct(self, _: &str, length: usize) -> Result<Self, Error> {
        Ok(self.header(Collection::Array, length))
    }

    fn serialize_tuple_variant(self, _: &str, _: u32, name: &str, length: usize) -> Result<Self, Error> {
        Ok(self.variant(name).header(Collection::Array, length))
    }

    fn serialize_struct(self, _: &str, length: usize) -> Result<Self, Error> {
        Ok(self.header(Collection::Map, length))
    }

    fn serialize_struct_variant(self, _: &str, _: u32, name: &str, length: usize) -> Result<Self, Error> {
        Ok(self.variant(name).header(Collection::Map, length))
    }
}

/// Implements the traits for the fields of tuples and structs, which follow their header.
macro_rules! fields {
    ($($trait:ident::$method:ident($($name:ident)?);)+) => {$(
        impl ser::$trait for &mut Encoder {
            type Ok = ();
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, $($name: &str,)? value: &T) -> Written {
                $(self.string($name);)?
                self.value(value)
            }

            fn end(self) -> Written {
                Ok(())
            }
        }
    )+};
}

fields! {
    SerializeTuple::serialize_element();
    SerializeTupleStruct::serialize_field();
    SerializeTupleVariant::serialize_field();
    SerializeStruct::serialize_field(name);
    SerializeStructVariant::serialize_field(name);
}

/// The elements of an array, or the entries of a map.
pub(crate) struct Items<'e> {
    encoder: &'e mut Encoder,
    collection: Collection,
    count: usize,
    /// Where the header belongs, if the length was not known in advance.
    missing_header_at: Option<usize>,
}

impl ser::SerializeSeq for Items<'_> {
    type Ok = ();
    type Error = Error;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Written {
        self.count += 1;
        self.encoder.value(value)
    }

    fn end(self) -> Written {
        if let Some(start) = self.missing_header_at {
            let items = self.encoder.bytes.as_mut_vec().split_off(start);
            self.encoder.header(self.collection, self.count).bytes.as_mut_vec().extend(items);
        }
        Ok(())
    }
}

impl ser::SerializeMap for Items<'_> {
    type Ok = ();
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Written {
        ser::SerializeSeq::serialize_element(self, key)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Written {
        self.encoder.value(value)
    }

    fn end(self) -> Written {
        ser::SerializeSeq::end(self)
    }
}
