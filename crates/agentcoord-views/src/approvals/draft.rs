//! What a person starts from when they reply to a question, and how their edits become the reply.
//!
//! Values stay JSON text throughout, so that editing one field can't round a number in another.

use std::collections::BTreeMap;

use agentcoord::backend::Store;
use agentcoord::core::approval::ApprovalDetail;
use agentcoord::core::ids::IdPrefix;
use agentcoord::core::json::JsonText;
use agentcoord::{Error, Result};

use super::schema::{Kind, Schema, join_object, split_object};
use crate::error::CliError;
use crate::operations::typed_json::to_json;

/// A larger object is edited as JSON.
const MAX_FIELDS: usize = 50;

/// How a value is written while it's being edited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syntax {
    /// A string, without quotes or escapes.
    Text,
    Json,
    /// Nothing says which type it has, so anything that doesn't look like JSON is a string.
    JsonOrText,
}

impl Syntax {
    fn choose(value: Option<&JsonText>, schema: &Schema) -> Self {
        match schema.main_kind().or(value.map(Kind::of)) {
            Some(Kind::String) => Self::Text,
            Some(Kind::Null) | None => Self::JsonOrText,
            Some(_) => Self::Json,
        }
    }

    fn format(self, value: &JsonText) -> String {
        match (self, value.to_text()) {
            (Self::Text, Some(text)) => text,
            (Self::Text, None) if Kind::of(value) == Kind::Null => String::new(),
            _ => value.pretty(),
        }
    }

    /// Reads what a person has written for `subject`, such as "the reply".
    pub fn parse(self, subject: &str, text: &str) -> Result<JsonText, CliError> {
        let parsed = match self {
            Self::Text => Ok(JsonText::quote(text)),
            Self::Json => JsonText::parse(text),
            Self::JsonOrText => to_json(text).and_then(|json| JsonText::parse(&json)),
        };
        parsed.map_err(|cause| CliError::invalid(format!("{subject} is not valid JSON: {cause}")))
    }
}

/// Something that a person fills in: one of an object's fields, or else the whole reply.
#[derive(Debug)]
pub struct Field {
    /// `None` for the whole reply.
    pub name: Option<String>,
    pub description: Option<String>,
    pub syntax: Syntax,
    /// What it starts with.
    pub text: String,
    /// The values to choose from, if there are only a few. Its syntax is then JSON.
    pub choices: Vec<JsonText>,
}

impl Field {
    /// `model` has the type that the handler wants, which a rejected `value` may not.
    fn new(name: Option<String>, value: Option<&JsonText>, model: Option<&JsonText>, schema: &Schema) -> Self {
        let model = model.or(value);
        let mut choices = schema.choices.clone();
        if choices.is_empty() && schema.main_kind().or(model.map(Kind::of)) == Some(Kind::Boolean) {
            choices.extend(["true", "false"].map(JsonText::parse_or_quote));
        }

        let mut syntax = Syntax::choose(model, schema);
        if !choices.is_empty() {
            syntax = Syntax::Json;
            let null = schema
                .kinds
                .contains(&Kind::Null)
                .then(|| JsonText::parse_or_quote("null"));
            for extra in null.into_iter().chain(value.cloned()) {
                if choices.iter().all(|choice| choice.get() != extra.get()) {
                    choices.push(extra);
                }
            }
        }

        Self {
            name,
            description: schema.description.clone(),
            syntax,
            text: value.map(|value| syntax.format(value)).unwrap_or_default(),
            choices,
        }
    }

    fn parse(&self, text: &str) -> Result<JsonText, CliError> {
        match &self.name {
            Some(name) => self.syntax.parse(&format!("`{name}`"), text),
            None => self.syntax.parse("the reply", text),
        }
    }
}

/// The start of a reply to a question.
#[derive(Debug)]
pub struct Draft {
    /// What the handler has proposed.
    pub payload: Option<JsonText>,
    /// The reply that didn't fit, if the question is being asked again.
    pub(super) earlier_reply: Option<JsonText>,
    /// What the reply should look like: the payload, or else a skeleton of the schema.
    pub(super) model: Option<JsonText>,
    schema: Schema,
}

impl Draft {
    /// Returns `None` if the approval isn't a question.
    pub async fn read(store: &Store, detail: &ApprovalDetail) -> Result<Option<Self>> {
        let Some(question) = &detail.approval.question else {
            return Ok(None);
        };

        let earlier_reply = match &question.previous {
            Some(id) => match store.approvals().show(&IdPrefix::parse("approval", id)?).await {
                Ok(earlier) => earlier.reply,
                // It has been pruned.
                Err(Error::NotFound { .. }) => None,
                Err(error) => return Err(error),
            },
            None => None,
        };
        let (payload, schema) = (detail.payload.as_deref(), detail.schema.as_deref());
        Ok(Some(Self::new(payload, schema, earlier_reply.as_deref())))
    }

    fn new(payload: Option<&str>, schema: Option<&str>, earlier_reply: Option<&str>) -> Self {
        let [payload, schema, earlier_reply] =
            [payload, schema, earlier_reply].map(|json| json.map(JsonText::parse_or_quote));
        let schema = schema.as_ref().map(Schema::parse).unwrap_or_default();

        let model = match payload.as_ref().filter(|payload| schema.allows(Kind::of(payload))) {
            Some(payload) => Some(add_missing_fields(payload, &schema)),
            None if schema.kinds.is_empty() && schema.choices.is_empty() => None,
            None if schema.main_kind() == Some(Kind::Object) => Some(join_object(&schema.build_blank_fields())),
            None => Some(schema.build_skeleton()),
        };
        Self {
            payload,
            earlier_reply,
            model,
            schema,
        }
    }

    fn start(&self) -> Option<&JsonText> {
        self.earlier_reply.as_ref().or(self.model.as_ref())
    }

    /// Returns the whole reply as one text, for an editor.
    pub fn to_whole_field(&self) -> Field {
        Field::new(None, self.start(), self.model.as_ref(), &self.schema)
    }

    /// Lists what a form should have: each of an object's fields, or else the whole reply.
    pub fn list_fields(&self) -> Vec<Field> {
        let values = self.start().and_then(split_object);
        let Some(values) = values.filter(|values| (1..=MAX_FIELDS).contains(&values.len())) else {
            return vec![self.to_whole_field()];
        };

        let models = self.model.as_ref().and_then(split_object).unwrap_or_default();
        let anything = Schema::default();
        let to_field = |(name, value): (&String, &JsonText)| {
            let schema = self.schema.properties.get(name).unwrap_or(&anything);
            Field::new(Some(name.clone()), Some(value), models.get(name), schema)
        };
        values.iter().map(to_field).collect()
    }

    /// Builds the reply from the new texts of the [fields](Self::list_fields) at these positions.
    pub fn apply_edits(&self, edits: &BTreeMap<usize, String>) -> Result<JsonText, CliError> {
        let mut members = self.start().and_then(split_object).unwrap_or_default();

        for (position, field) in self.list_fields().into_iter().enumerate() {
            let edit = edits.get(&position);
            let Some(name) = &field.name else {
                return match edit {
                    Some(text) => field.parse(text),
                    None => self.keep_or_reread(&field, self.start()),
                };
            };
            let value = match edit {
                Some(text) => field.parse(text)?,
                None => self.keep_or_reread(&field, members.get(name))?,
            };
            members.insert(name.clone(), value);
        }
        Ok(join_object(&members))
    }

    /// Returns the value of a field that hasn't been edited. A number in a text field looks like text, so it becomes that.
    fn keep_or_reread(&self, field: &Field, value: Option<&JsonText>) -> Result<JsonText, CliError> {
        let value = value.ok_or_else(|| CliError::invalid("the reply is empty"))?;
        if field.syntax == Syntax::Text && Kind::of(value) != Kind::Null && self.earlier_reply.is_some() {
            return field.parse(&field.text);
        }
        Ok(value.clone())
    }
}

/// The reply's type may have fields that the payload's doesn't.
fn add_missing_fields(payload: &JsonText, schema: &Schema) -> JsonText {
    let Some(mut fields) = split_object(payload) else {
        return payload.clone();
    };
    for (name, blank) in schema.build_blank_fields() {
        fields.entry(name).or_insert(blank);
    }
    join_object(&fields)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What Pydantic writes for a model with a constraint, an enum, an optional field and a reference to itself.
    const SCHEMA: &str = r##"{"$ref": "#/$defs/Reply", "$defs": {
        "Tone": {"enum": ["warm", "firm"], "type": "string"},
        "Reply": {"type": "object", "required": ["text", "tone"], "properties": {
            "text": {"type": "string", "minLength": 1},
            "tone": {"$ref": "#/$defs/Tone"},
            "days": {"type": "integer", "default": 30},
            "note": {"anyOf": [{"type": "string"}, {"type": "null"}], "default": null},
            "next": {"anyOf": [{"$ref": "#/$defs/Reply"}, {"type": "null"}], "default": null}}}}}"##;

    fn edit(draft: &Draft, edits: &[(usize, &str)]) -> String {
        let edits = edits.iter().map(|(position, text)| (*position, (*text).to_owned()));
        match draft.apply_edits(&edits.collect()) {
            Ok(reply) => reply.to_string(),
            Err(error) => error.message,
        }
    }

    #[test]
    fn the_schema_fills_in_what_the_payload_lacks() {
        for (payload, text) in [
            (None, ""),
            (Some(r#""Some background""#), ""),
            (Some(r#"{"text":"Hi"}"#), "Hi"),
        ] {
            let expected = format!(r#"{{"text":"{text}","tone":"warm","days":30,"note":null,"next":null}}"#);
            assert_eq!(edit(&Draft::new(payload, Some(SCHEMA), None), &[]), expected);
        }
    }

    #[test]
    fn each_field_is_read_as_its_own_type() {
        let draft = Draft::new(None, Some(SCHEMA), None);

        assert_eq!(draft.list_fields()[1].choices.len(), 2);
        assert_eq!(
            edit(&draft, &[(0, "1"), (1, "\"firm\""), (2, "2"), (3, "3")]),
            r#"{"text":"1","tone":"firm","days":2,"note":"3","next":null}"#
        );
        assert!(edit(&draft, &[(2, "soon")]).starts_with("`days` is not valid JSON"));
    }

    #[test]
    fn an_earlier_reply_is_edited_as_the_type_that_it_should_have_had() {
        assert_eq!(edit(&Draft::new(Some(r#""Hi""#), None, Some("42")), &[]), r#""42""#);

        let draft = Draft::new(Some(r#"{"days":1,"id":1}"#), None, Some(r#"{"days":"two","id":1e999}"#));
        assert_eq!(edit(&draft, &[(0, "2")]), r#"{"days":2,"id":1e999}"#);
    }

    #[test]
    fn without_a_payload_or_a_schema_a_reply_is_json_or_text() {
        let draft = Draft::new(None, None, None);

        assert_eq!(edit(&draft, &[]), "the reply is empty");
        assert_eq!(edit(&draft, &[(0, "[1]")]), "[1]");
        assert_eq!(edit(&draft, &[(0, "Yes")]), r#""Yes""#);
    }
}
