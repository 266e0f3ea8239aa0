//! Reads as much of a reply's JSON Schema as it takes to help a person fill it in. The handler does the validating.

use agentcoord::core::json::JsonText;
use indexmap::IndexMap;
use serde::Deserialize;

/// A type may refer to itself.
const MAX_DEPTH: usize = 5;

pub(super) type Fields = IndexMap<String, JsonText>;

pub(super) fn split_object(value: &JsonText) -> Option<Fields> {
    serde_json::from_str(value.get()).ok()
}

pub(super) fn join_object(fields: &Fields) -> JsonText {
    let members = fields
        .iter()
        .map(|(name, value)| format!("{}:{value}", JsonText::quote(name)));
    JsonText::parse_or_quote(&format!("{{{}}}", Vec::from_iter(members).join(",")))
}

/// The type of a JSON value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Kind {
    Null,
    Boolean,
    #[serde(alias = "integer")]
    Number,
    String,
    Array,
    Object,
}

impl Kind {
    pub(super) fn of(value: &JsonText) -> Self {
        match value.get().as_bytes().first() {
            Some(b'n') => Self::Null,
            Some(b't' | b'f') => Self::Boolean,
            Some(b'"') => Self::String,
            Some(b'[') => Self::Array,
            Some(b'{') => Self::Object,
            _ => Self::Number,
        }
    }
}

/// A schema's keywords, as they're written.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Keywords {
    r#type: Option<JsonText>,
    properties: Fields,
    #[serde(rename = "$ref")]
    reference: Option<String>,
    #[serde(rename = "$defs")]
    definitions: Fields,
    any_of: Vec<JsonText>,
    one_of: Vec<JsonText>,
    r#enum: Vec<JsonText>,
    r#const: Option<JsonText>,
    default: Option<JsonText>,
    description: Option<String>,
}

impl Keywords {
    /// A schema that we don't understand allows anything.
    fn parse(schema: &JsonText) -> Self {
        serde_json::from_str(schema.get()).unwrap_or_default()
    }

    fn list_kinds(&self) -> Vec<Kind> {
        let json = self.r#type.as_ref().map_or("[]", JsonText::get);
        let one = serde_json::from_str(json).map(|kind| vec![kind]);
        one.or_else(|_| serde_json::from_str(json)).unwrap_or_default()
    }
}

/// A schema whose references have been followed.
#[derive(Debug, Default)]
pub(super) struct Schema {
    /// The types that it allows, or none if it doesn't say.
    pub(super) kinds: Vec<Kind>,
    /// The values that it allows, if it lists them.
    pub(super) choices: Vec<JsonText>,
    pub(super) properties: IndexMap<String, Schema>,
    pub(super) description: Option<String>,
    default: Option<JsonText>,
}

impl Schema {
    pub(super) fn parse(schema: &JsonText) -> Self {
        Self::resolve(schema, &Keywords::parse(schema).definitions, 0)
    }

    fn resolve(schema: &JsonText, definitions: &Fields, depth: usize) -> Self {
        if depth > MAX_DEPTH {
            return Self::default();
        }
        let keywords = Keywords::parse(schema);
        let resolve = |inner: &JsonText| Self::resolve(inner, definitions, depth + 1);

        let target = keywords.reference.as_deref();
        let target = target.and_then(|path| definitions.get(path.strip_prefix("#/$defs/")?));
        let alternatives = keywords.any_of.iter().chain(&keywords.one_of).chain(target);
        let mut resolved = Self::unite(alternatives.map(resolve).collect());

        resolved.kinds.extend(keywords.list_kinds());
        resolved
            .choices
            .extend(keywords.r#enum.into_iter().chain(keywords.r#const));
        for (name, property) in keywords.properties {
            resolved.properties.insert(name, resolve(&property));
        }
        resolved.description = keywords.description.or(resolved.description);
        resolved.default = keywords.default.or(resolved.default);
        resolved
    }

    /// Combines alternatives. We can only say more than their types if there's just one, apart from `null`.
    fn unite(mut alternatives: Vec<Self>) -> Self {
        let mut kinds = Vec::from_iter(alternatives.iter().flat_map(|schema| schema.kinds.clone()));
        if alternatives.iter().any(|schema| schema.kinds.is_empty()) {
            kinds.clear();
        }

        alternatives.retain(|schema| schema.kinds != [Kind::Null]);
        let only = <[Self; 1]>::try_from(alternatives).map_or_else(|_| Self::default(), |[only]| only);
        Self { kinds, ..only }
    }

    pub(super) fn allows(&self, kind: Kind) -> bool {
        self.kinds.is_empty() || self.kinds.contains(&kind)
    }

    /// Returns the only type that it allows, apart from `null`.
    pub(super) fn main_kind(&self) -> Option<Kind> {
        let mut kinds = self.kinds.iter().copied().filter(|kind| *kind != Kind::Null);
        kinds.next().filter(|first| kinds.all(|kind| kind == *first))
    }

    /// Builds a blank value for a person to fill in.
    pub(super) fn build_skeleton(&self) -> JsonText {
        if self.default.is_none() && self.kinds.contains(&Kind::Null) {
            return JsonText::parse_or_quote("null");
        }
        if let Some(value) = self.default.as_ref().or(self.choices.first()) {
            return value.clone();
        }

        JsonText::parse_or_quote(match self.kinds.first() {
            Some(Kind::Object) => return join_object(&self.build_blank_fields()),
            Some(Kind::Array) => "[]",
            Some(Kind::String) => "\"\"",
            Some(Kind::Number) => "0",
            Some(Kind::Boolean) => "false",
            Some(Kind::Null) | None => "null",
        })
    }

    pub(super) fn build_blank_fields(&self) -> Fields {
        let properties = self.properties.iter();
        Fields::from_iter(properties.map(|(name, schema)| (name.clone(), schema.build_skeleton())))
    }
}
