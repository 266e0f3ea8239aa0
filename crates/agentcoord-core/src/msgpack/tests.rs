//! Compares the decoder with `rmp_serde`'s, on valid and on damaged input.

use std::collections::BTreeMap;

use agentcoord_testkit::random::Random;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use super::decode_prefix;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Marker;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Wrapper(u64);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Shape {
    Unit,
    Newtype(String),
    Tuple(u8, bool),
    Struct { nested: Vec<Shape>, note: Option<String> },
}

/// A value with every part of serde's data model.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Sample {
    unsigned: (u8, u16, u32, Wrapper),
    signed: (i8, i16, i32, i64),
    wide: (i128, u128),
    floats: (f32, f64),
    letter: char,
    text: String,
    #[serde(with = "serde_bytes")]
    bytes: Vec<u8>,
    optional: Option<bool>,
    units: ((), Marker),
    map: BTreeMap<String, u64>,
    shapes: Vec<Shape>,
}

fn one_of<T: Copy, const N: usize>(random: &mut Random, choices: [T; N]) -> T {
    choices[random.below(N)]
}

/// Returns a number of random width, so that every integer encoding comes up.
fn number(random: &mut Random) -> u64 {
    random.number() >> random.below(64)
}

/// Returns a length on either side of the points where the encoding of lengths changes.
fn length(random: &mut Random) -> usize {
    one_of(random, [0, 1, 2, 15, 16, 31, 32, 255, 256])
}

fn shape(random: &mut Random) -> Shape {
    match random.below(4) {
        0 => Shape::Unit,
        1 => Shape::Newtype("é".repeat(random.below(20))),
        2 => Shape::Tuple(number(random) as u8, random.one_in(2)),
        _ => Shape::Struct {
            nested: (0..random.below(3)).map(|_| shape(random)).collect(),
            note: None,
        },
    }
}

fn sample(random: &mut Random) -> Sample {
    let [a, b, c, d] = [(); 4].map(|()| number(random));
    Sample {
        unsigned: (a as u8, b as u16, c as u32, Wrapper(d)),
        signed: (a as i8, b as i16, c as i32, (d as i64).wrapping_neg()),
        wide: (-i128::from(a) << 60, u128::from(b) << 64),
        floats: (a as f32 / 3.0, b as f64 / 3.0),
        letter: one_of(random, ['a', 'ß', '🦀']),
        text: "x".repeat(length(random)),
        bytes: (0..length(random)).map(|_| number(random) as u8).collect(),
        optional: one_of(random, [None, Some(false), Some(true)]),
        units: ((), Marker),
        map: (0..random.below(20))
            .map(|key| (key.to_string(), number(random)))
            .collect(),
        shapes: (0..random.below(20)).map(|_| shape(random)).collect(),
    }
}

/// Returns a value with named fields, and with fields in order.
fn encodings(value: &impl Serialize) -> [Vec<u8>; 2] {
    [rmp_serde::to_vec_named(value), rmp_serde::to_vec(value)].map(|bytes| bytes.expect("the value encodes"))
}

#[test]
fn values_round_trip_and_leave_the_following_bytes() {
    let mut random = Random::new(1);
    for _ in 0..300 {
        let value = sample(&mut random);
        for mut bytes in encodings(&value) {
            bytes.extend(b"rest");

            let (decoded, rest) = decode_prefix::<Sample>(&bytes).expect("the value decodes");
            assert_eq!((&decoded, rest), (&value, &b"rest"[..]));

            let (_, rest) = decode_prefix::<IgnoredAny>(&bytes).expect("the value can be skipped");
            assert_eq!(rest, b"rest");
        }
    }
}

#[test]
fn lengths_beyond_16_bits_round_trip() {
    let mut value = sample(&mut Random::new(2));
    value.text = "x".repeat(70_000);
    value.bytes = vec![0xff; 70_000];
    value.map = (0..70_000).map(|key| (key.to_string(), key)).collect();
    value.shapes = (0..70_000).map(|_| Shape::Unit).collect();

    let [bytes, _] = encodings(&value);
    assert!(decode_prefix::<Sample>(&bytes).expect("the value decodes").0 == value);
}

#[test]
fn truncated_input_is_an_error() {
    for bytes in encodings(&sample(&mut Random::new(3))) {
        for end in 0..bytes.len() {
            assert!(
                decode_prefix::<Sample>(&bytes[..end]).is_err(),
                "{end} of {} bytes",
                bytes.len()
            );
            assert!(
                decode_prefix::<IgnoredAny>(&bytes[..end]).is_err(),
                "{end} of {} bytes",
                bytes.len()
            );
        }
    }
}

#[test]
fn damaged_input_is_rejected_or_decodes_as_rmp_serde_decodes_it() {
    let mut random = Random::new(4);
    let mut accepted = 0;
    let mut rejected = 0;

    for _ in 0..2_000 {
        for mut bytes in encodings(&sample(&mut random)) {
            let position = random.below(bytes.len());
            bytes[position] = random.number() as u8;

            let Ok((ours, _)) = decode_prefix::<Sample>(&bytes) else {
                rejected += 1;
                continue;
            };
            let theirs: Sample = rmp_serde::from_slice(&bytes).expect("rmp_serde accepts it too");
            // Compared as bytes, because damage can produce a NaN.
            assert_eq!(encodings(&ours), encodings(&theirs));
            accepted += 1;
        }
    }
    assert!(
        accepted > 100 && rejected > 100,
        "{accepted} accepted, {rejected} rejected"
    );
}

#[test]
fn forms_that_only_lua_writes_are_accepted() {
    #[derive(Debug, Default, PartialEq, Deserialize)]
    #[serde(default)]
    struct Reply {
        #[serde(with = "serde_bytes")]
        record: Vec<u8>,
    }
    let decode = |bytes| decode_prefix::<Reply>(bytes).expect("the reply decodes").0;

    assert_eq!(decode(b"\x90"), Reply::default(), "an empty table");
    assert_eq!(
        decode(b"\x81\xa6record\xa2\xff\x00").record,
        b"\xff\x00",
        "bytes in a string"
    );
    assert_eq!(
        decode(b"\x82\xa3new\x92\x01\x80\xa6record\xa1x").record,
        b"x",
        "a field from a newer version"
    );
}

#[test]
fn deep_nesting_is_an_error_instead_of_a_stack_overflow() {
    let nested = [vec![0x91; 100_000], vec![0xc0]].concat();
    let error = decode_prefix::<serde_json::Value>(&nested).expect_err("too deep");
    assert!(error.to_string().contains("nested"), "{error}");
}

#[test]
fn errors_name_what_was_found_and_what_was_expected() {
    let error = decode_prefix::<Wrapper>(b"\xa3ten").expect_err("not a number");
    assert_eq!(error.to_string(), "invalid type: string \"ten\", expected u64");

    let error = decode_prefix::<(u8,)>(b"\x92\x01\x02").expect_err("too long");
    assert_eq!(
        error.to_string(),
        "an array or a map has too many entries (1 left over)"
    );
}
