//! Finds a field of a tracker's task, however the tracker spells its name.

use serde_json::{Map, Value};

pub(super) type Object = Map<String, Value>;

/// Iterates over the fields that have one of these lowercase `names`, whether it's written as `depends_on`, `dependsOn`
/// or `Depends On`. Fields that are null don't count.
pub(super) fn find_fields<'a>(object: &'a Object, names: &'a [&str]) -> impl Iterator<Item = &'a Value> {
    names.iter().flat_map(move |name| {
        let fields = object.iter().filter(move |(key, _)| is_spelling_of(key, name));
        fields.map(|(_, value)| value).filter(|value| !value.is_null())
    })
}

pub(super) fn is_spelling_of(key: &str, name: &str) -> bool {
    let letters = key.chars().filter(|c| !matches!(c, '_' | '-' | ' '));
    letters.map(|c| c.to_ascii_lowercase()).eq(name.chars())
}

/// Returns the elements of an array, or else the value itself.
pub(super) fn elements(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

/// Ids and statuses can be strings or numbers.
pub(super) fn scalar_to_string(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    }
}
