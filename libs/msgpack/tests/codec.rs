//! The decoder reads whatever the encoder writes, and neither disagrees with rmp-serde.

use std::collections::BTreeMap;

use bursar_msgpack::{decode, encode_into};
use proptest::{
    collection::{btree_map, vec},
    option,
    prelude::*,
    sample::Index,
};
use serde::{Deserialize, Serialize, de::IgnoredAny};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Unit;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Newtype(u16);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Pair(i8, char);

/// Refuses unknown fields, like the stored types. Otherwise serde skips an integer key or refuses it, depending on its width.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", deny_unknown_fields)]
enum Tagged {
    Empty,
    Filled { numbers: Vec<i64>, text: Option<String>, flag: bool },
}

/// Every form of serde's data model, except floats and integers of 128 bits.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Value {
    Name,
    Nothing((), Unit),
    Integers(u8, u32, u64, i64),
    Text(String),
    Binary(#[serde(with = "serde_bytes")] Vec<u8>),
    Fields { flag: bool, newtype: Option<Newtype>, pair: Pair },
    Tagged(Tagged),
    List(Vec<Value>),
    Map(BTreeMap<u64, Value>),
}

fn value() -> impl Strategy<Value = Value> {
    // The encoding of an integer depends on its size.
    let unsigned = (any::<u64>(), 0..64).prop_map(|(bits, shift)| bits >> shift);
    let signed = || (any::<i64>(), 0..64).prop_map(|(bits, shift)| bits >> shift);
    let leaf = prop_oneof![
        Just(Value::Name),
        Just(Value::Nothing((), Unit)),
        (any::<u8>(), any::<u32>(), unsigned, signed()).prop_map(|(a, b, c, d)| Value::Integers(a, b, c, d)),
        ".{0,40}".prop_map(Value::Text),
        vec(any::<u8>(), 0..40).prop_map(Value::Binary),
        any::<(bool, Option<u16>, i8, char)>().prop_map(|(flag, newtype, a, b)| Value::Fields {
            flag,
            newtype: newtype.map(Newtype),
            pair: Pair(a, b)
        }),
        Just(Value::Tagged(Tagged::Empty)),
        (vec(signed(), 0..3), option::of(".{0,4}"), any::<bool>())
            .prop_map(|(numbers, text, flag)| Value::Tagged(Tagged::Filled { numbers, text, flag })),
    ];
    leaf.prop_recursive(3, 12, 4, |inner| {
        prop_oneof![vec(inner.clone(), 0..4).prop_map(Value::List), btree_map(any::<u64>(), inner, 0..4).prop_map(Value::Map)]
    })
}

/// Released versions encoded with rmp-serde, so every encoding in these tests is compared with it.
fn encode(value: &impl Serialize) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_into(&mut bytes, value).expect("a value that can be encoded");
    assert!(bytes == rmp_serde::to_vec_named(value).expect("rmp-serde can encode it"), "rmp-serde writes other bytes");
    bytes
}

fn error_of<'b, T: Deserialize<'b>>(bytes: &'b [u8]) -> String {
    decode::<T>(bytes).err().expect("an error").to_string()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn encoded_values_are_decoded_or_skipped(value in value()) {
        let bytes = encode(&value);
        prop_assert_eq!(decode::<Value>(&bytes), Ok(value));
        prop_assert!(decode::<IgnoredAny>(&bytes).is_ok());
    }

    #[test]
    fn truncated_values_are_refused(value in value(), length: Index) {
        let bytes = encode(&value);
        let truncated = &bytes[..length.index(bytes.len())];
        prop_assert!(decode::<Value>(truncated).is_err() && decode::<IgnoredAny>(truncated).is_err());
    }

    #[test]
    fn damaged_values_are_refused_or_read_as_by_rmp_serde(value in value(), at: Index, byte: u8) {
        let mut bytes = encode(&value);
        *at.get_mut(&mut bytes) = byte;
        if let Ok(decoded) = decode::<Value>(&bytes) {
            prop_assert_eq!(Some(decoded), rmp_serde::from_slice(&bytes).ok());
        }
    }
}

#[test]
fn field_name_that_became_an_integer_is_refused() {
    const UINT_32: u8 = 0xce;
    let mut bytes = encode(&Tagged::Filled { numbers: Vec::new(), text: None, flag: false });
    let name = bytes.windows(4).position(|window| window == b"text").expect("the name of the field");
    bytes[name - 1] = UINT_32;
    assert!(decode::<Tagged>(&bytes).is_err() && rmp_serde::from_slice::<Tagged>(&bytes).is_err());
}

#[test]
fn lengths_of_every_width_are_decoded() {
    for length in [15, 16, 31, 32, 255, 256, 65_535, 65_536] {
        let values = Value::List(vec![
            Value::Text("a".repeat(length)),
            Value::Binary(vec![7; length]),
            Value::List(vec![Value::Name; length]),
            Value::Map((0..length as u64).map(|key| (key, Value::Name)).collect()),
        ]);
        assert!(decode(&encode(&values)) == Ok(values), "length {length}");
    }
}

#[test]
fn collections_of_unknown_length_get_their_header() {
    struct EvenBelow(u32);
    impl Serialize for EvenBelow {
        fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            serializer.collect_seq((0..self.0).filter(|number| number % 2 == 0))
        }
    }
    #[derive(Serialize)]
    struct Flattened {
        few: EvenBelow,
        #[serde(flatten)]
        others: BTreeMap<&'static str, EvenBelow>,
    }
    let bytes = encode(&Flattened { few: EvenBelow(3), others: [("many", EvenBelow(40))].into() });
    let expected = BTreeMap::from([("few", vec![0, 2]), ("many", (0..40).step_by(2).collect())]);
    assert_eq!(decode(&bytes), Ok(expected));
}

#[test]
fn encoding_is_appended() {
    let mut bytes = vec![1, 2];
    encode_into(&mut bytes, &(u128::MAX, i128::MIN)).expect("a value that can be encoded");
    assert_eq!(bytes, [vec![1, 2], encode(&(u128::MAX, i128::MIN))].concat());
}

#[test]
fn floats_of_both_widths_are_decoded() {
    assert_eq!(decode(&encode(&(0.1_f32, 0.1_f64))), Ok((0.1_f32, 0.1_f64)));
}

#[test]
fn strings_and_binary_data_can_be_borrowed() {
    let bytes = encode(&("text", serde_bytes::Bytes::new(b"data")));
    assert_eq!(decode::<(&str, &[u8])>(&bytes), Ok(("text", &b"data"[..])));
}

#[test]
fn errors_name_their_cause() {
    assert_eq!(error_of::<u8>(&encode(&"1")), "expected an unsigned integer, found a string");
    assert_eq!(error_of::<u8>(&encode(&256)), "invalid value: integer `256`, expected u8");
    assert_eq!(error_of::<i64>(&encode(&u64::MAX)), "18446744073709551615 is too large");
    assert_eq!(error_of::<(u8, u8)>(&encode(&(1, 2, 3))), "1 more items than expected");
    assert_eq!(error_of::<Value>(&encode(&"Text")), "expected a variant with content, found only its name");
    assert_eq!(error_of::<&str>(b"\xa1\xff"), "invalid utf-8 sequence of 1 bytes from index 0");
    assert_eq!(error_of::<u8>(&[1, 2, 3]), "2 trailing bytes");
    assert_eq!(error_of::<IgnoredAny>(&[0xd4, 0, 0]), "unsupported marker 0xd4");
}

#[test]
fn length_beyond_the_input_is_refused() {
    for marker in [0xdb, 0xc6, 0xdd, 0xdf] {
        assert_eq!(error_of::<IgnoredAny>(&[marker, 0xff, 0xff, 0xff, 0xff, 1]), "the input ends inside a value");
    }
}

#[test]
fn deep_nesting_does_not_overflow_the_stack() {
    let nested = [&b"\x81\xa4List\x91".repeat(100_000)[..], b"\xa4Name"].concat();
    assert_eq!(error_of::<Value>(&nested), "nested deeper than 64 levels");
    assert!(decode::<IgnoredAny>(&nested).is_ok());
}
