//! Lists the serialized names of an enum's variants.
//!
//! The names come from the derived `Deserialize` implementation, which has to know them all. New variants are therefore included.

use serde::de::{self, Deserialize, Deserializer, Visitor};
use serde::forward_to_deserialize_any;

use crate::former_names;

/// Returns the names of all variants, without aliases.
///
/// # Panics
/// If the type is not an enum that is deserialized by variant names.
pub fn of<T: for<'de> Deserialize<'de>>() -> Vec<&'static str> {
    match T::deserialize(NameCollector) {
        Err(Names(Some(names))) => names.iter().copied().filter(|name| !former_names::FAULTS.contains(name)).collect(),
        Ok(_) | Err(Names(None)) => panic!("{} is not an enum with named variants", std::any::type_name::<T>()),
    }
}

/// An empty source that records which variants the type expects.
struct NameCollector;

/// The expected variants.
#[derive(Debug, thiserror::Error)]
#[error("the source is empty")]
struct Names(Option<&'static [&'static str]>);

impl de::Error for Names {
    fn custom<M: std::fmt::Display>(_message: M) -> Self {
        Self(None)
    }
}

impl<'de> Deserializer<'de> for NameCollector {
    type Error = Names;

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &'static str,
        variants: &'static [&'static str],
        _visitor: V,
    ) -> Result<V::Value, Names> {
        Err(Names(Some(variants)))
    }

    fn deserialize_any<V: Visitor<'de>>(self, _visitor: V) -> Result<V::Value, Names> {
        Err(Names(None))
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct newtype_struct
        seq tuple tuple_struct map struct identifier ignored_any
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Deserialize)]
    #[serde(rename_all = "snake_case")]
    #[allow(dead_code, reason = "only the names of the variants are used")]
    enum Weather {
        Fair,
        FreezingRain { millimetres: u64 },
        Wind(u64),
    }

    #[test]
    fn all_variant_names_are_listed() {
        assert_eq!(of::<Weather>(), ["fair", "freezing_rain", "wind"]);
    }

    #[test]
    #[should_panic(expected = "is not an enum")]
    fn other_types_are_rejected() {
        of::<String>();
    }
}
