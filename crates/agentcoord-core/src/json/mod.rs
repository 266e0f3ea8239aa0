//! JSON that belongs to users, such as payloads and results. It has to arrive exactly as it was sent.
//!
//! [`serde_json::Value`] can't hold it, because it turns `3.10` into `3.1` and rounds long integers. The
//! `arbitrary_precision` feature would prevent that, but it would also change how serde_json behaves in users' programs.

mod finite;
mod text;

use std::collections::{BTreeMap, HashSet};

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
    is_same_apart_from(one, other, &[])
}

/// Like [`is_same`], but `new` may also have gained the members that `defaults` has JSON Pointers to.
#[doc(hidden)]
#[must_use]
pub fn is_same_apart_from(old: &str, new: &str, defaults: &[String]) -> bool {
    let defaults: HashSet<&String> = defaults.iter().collect();
    list_additions(old, new).is_some_and(|added| added.iter().all(|member| defaults.contains(member)))
}

/// Returns a JSON Pointer for each member that the objects in `new` have gained, or `None` if the texts differ in any
/// other way that matters to [`is_same`].
#[doc(hidden)]
#[must_use]
pub fn list_additions(old: &str, new: &str) -> Option<Vec<String>> {
    let as_object = serde_json::from_str::<BTreeMap<String, &RawValue>>;
    let as_array = serde_json::from_str::<Vec<&RawValue>>;

    let mut added = Vec::new();
    let mut pairs = vec![(String::new(), old, new)];
    while let Some((pointer, old, new)) = pairs.pop() {
        if old == new {
            continue;
        }

        if let (Ok(mut old), Ok(new)) = (as_object(old), as_object(new)) {
            for (key, value) in new {
                let pointer = format!("{pointer}/{}", key.replace('~', "~0").replace('/', "~1"));
                match old.remove(&key) {
                    Some(earlier) => pairs.push((pointer, earlier.get(), value.get())),
                    None => added.push(pointer),
                }
            }
            if !old.is_empty() {
                return None;
            }
        } else if let (Ok(old), Ok(new)) = (as_array(old), as_array(new))
            && old.len() == new.len()
        {
            for (index, (earlier, value)) in old.into_iter().zip(new).enumerate() {
                pairs.push((format!("{pointer}/{index}"), earlier.get(), value.get()));
            }
        } else {
            return None;
        }
    }
    Some(added)
}

/// Returns JSON without the shape of a Python value, which `_typed/trailer.py` appends to it as spaces and tabs.
#[doc(hidden)]
#[must_use]
pub fn strip_shape(text: &str) -> &str {
    let json = text.trim_end_matches([' ', '\t']);
    if text[json.len()..].starts_with(SHAPE_MARK) {
        json
    } else {
        text
    }
}

const SHAPE_MARK: &str = "\t \t\t  \t ";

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
    fn additions_are_listed_unless_something_else_differs() {
        let added = list_additions(r#"[{"a":{}}]"#, r#"[{"a":{"b/~":{"c":1}},"d":null}]"#);
        assert_eq!(added.expect("only additions"), ["/0/d", "/0/a/b~1~0"]);

        assert_eq!(list_additions(r#"{"a":1,"b":null}"#, r#"{"a":1}"#), None);
        assert_eq!(list_additions(r#"{"a":1}"#, r#"{"a":2,"b":null}"#), None);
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
