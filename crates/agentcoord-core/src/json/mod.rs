//! JSON that belongs to users, such as payloads and results. It has to arrive exactly as it was sent.
//!
//! [`serde_json::Value`] can't hold it, because it turns `3.10` into `3.1` and rounds long integers. The
//! `arbitrary_precision` feature would prevent that, but it would also change how serde_json behaves in users' programs.

mod finite;
mod text;

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::value::RawValue;

use self::finite::FiniteCheck;
pub use self::text::JsonText;
use crate::error::{Error, Result};

/// Encodes the value of a field as JSON.
///
/// # Errors
/// `Invalid` if JSON can't represent the value. That includes NaN and the infinities.
pub fn encode<T: Serialize + ?Sized>(field: &'static str, value: &T) -> Result<String> {
    let invalid = |cause: serde_json::Error| Error::invalid(field, cause.to_string(), ENCODABLE);
    let json = serde_json::to_string(value).map_err(invalid)?;

    // serde_json writes a number that isn't finite as `null`.
    if json.contains("null")
        && let Err(finite::Stop::NotFinite(number)) = value.serialize(FiniteCheck)
    {
        return Err(Error::invalid(field, number.to_string(), FINITE));
    }
    Ok(json)
}

/// Returns whether two JSON texts only differ in their layout and the order of their keys, which a `HashMap` changes
/// from one run to the next. Numbers must have the same digits.
#[must_use]
pub fn is_same(one: &str, other: &str) -> bool {
    let as_object = serde_json::from_str::<BTreeMap<String, &RawValue>>;
    let as_array = serde_json::from_str::<Vec<&RawValue>>;

    let mut pairs = vec![(one, other)];
    while let Some((one, other)) = pairs.pop() {
        if one == other {
            continue;
        }

        if let (Ok(one), Ok(other)) = (as_object(one), as_object(other))
            && one.keys().eq(other.keys())
        {
            pairs.extend(
                one.into_values()
                    .map(RawValue::get)
                    .zip(other.into_values().map(RawValue::get)),
            );
        } else if let (Ok(one), Ok(other)) = (as_array(one), as_array(other))
            && one.len() == other.len()
        {
            pairs.extend(
                one.into_iter()
                    .map(RawValue::get)
                    .zip(other.into_iter().map(RawValue::get)),
            );
        } else {
            return false;
        }
    }
    true
}

const ENCODABLE: &str = "a value that can be serialized as JSON";
const FINITE: &str = "finite numbers only, because JSON has no NaN or infinity; use `None` or a string instead";

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Serialize)]
    enum Shape {
        Newtype(f64),
        Tuple(u8, f32),
        Struct { scores: Vec<Option<f64>> },
    }

    #[test]
    fn numbers_that_are_not_finite_are_refused_at_any_depth() {
        let shapes = [
            (Shape::Newtype(f64::NAN), "NaN"),
            (Shape::Tuple(1, f32::INFINITY), "inf"),
            (
                Shape::Struct {
                    scores: vec![None, Some(f64::NEG_INFINITY)],
                },
                "-inf",
            ),
        ];

        for (shape, given) in shapes {
            let error = encode("result", &BTreeMap::from([("key", (u128::MAX, shape))])).expect_err(given);
            let expected = format!("invalid result `{given}`: expected {FINITE}");
            assert_eq!(error.to_string(), expected);
        }
    }

    #[test]
    fn only_layout_and_the_order_of_keys_are_ignored() {
        assert!(is_same(r#"[{"a": 1, "b": [2]}]"#, r#"[{"b":[2],"a":1}]"#));

        for (one, other) in [
            ("[1,2]", "[2,1]"),
            ("[1]", "[1,1]"),
            (r#"{"a":1}"#, r#"{"b":1}"#),
            ("[100000000000000000001]", "[100000000000000000002]"),
        ] {
            assert!(!is_same(one, other), "{one} and {other}");
        }
    }

    #[test]
    fn real_nulls_are_kept() {
        let value = (None::<f64>, (), "null", 0.5, JsonText::parse_or_quote("[null, 1e999]"));
        let json = encode("result", &value).expect("valid");
        assert_eq!(json, r#"[null,null,"null",0.5,[null,1e999]]"#);
    }

    #[test]
    fn floats_are_decoded_to_the_same_bits() {
        for number in (1..2_000).map(|n| f64::from(n).sqrt() / 7.0) {
            let json = encode("result", &number).expect("valid");
            let decoded: f64 = serde_json::from_str(&json).expect("a number");
            assert_eq!(decoded.to_bits(), number.to_bits(), "{json}");
        }
    }
}
