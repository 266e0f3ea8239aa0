//! JSON that belongs to users, such as payloads and results. It has to arrive exactly as it was sent.
//!
//! [`serde_json::Value`] can't hold it, because it turns `3.10` into `3.1` and rounds long integers. The
//! `arbitrary_precision` feature would prevent that, but it would also change how serde_json behaves in users' programs.

mod finite;
mod text;

use serde::Serialize;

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

const ENCODABLE: &str = "a value that can be serialized as JSON";
const FINITE: &str = "finite numbers only, because JSON has no NaN or infinity; use `None` or a string instead";

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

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
