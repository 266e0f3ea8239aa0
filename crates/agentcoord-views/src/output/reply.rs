//! Recognizes a model's reply in a step's result, to show what it said and how many tokens that took.
//!
//! It knows Anthropic's messages, OpenAI's chat completions and responses, and what the adapters save.

use agentcoord::workflow::{SavedStep, StepKind};
use serde::Serialize;
use serde_json::Value;

/// The last step of an adapter's run. Its usage is the sum of the run's replies.
const RUN_SUMMARY_SUFFIX: &str = "/end-0";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Tokens {
    /// All of the input, including what was read from a cache or written to one.
    input: u64,
    output: u64,
    /// The part of the input that was read from a cache.
    cached: u64,
}

impl Tokens {
    fn from_usage(usage: &Value) -> Option<Self> {
        let find = |pointers: &[&str]| pointers.iter().find_map(|pointer| usage.pointer(pointer)?.as_u64());
        let input = find(&["/input_tokens", "/prompt_tokens"])?;

        // Only Anthropic leaves these out of the input.
        let read_apart = find(&["/cache_read_input_tokens"]);
        let written_apart = find(&["/cache_creation_input_tokens"]);
        let cached = read_apart.or(find(&[
            "/input_tokens_details/cached_tokens",
            "/prompt_tokens_details/cached_tokens",
            "/cache_read_tokens",
        ]));

        Some(Self {
            input: read_apart
                .into_iter()
                .chain(written_apart)
                .fold(input, u64::saturating_add),
            output: find(&["/output_tokens", "/completion_tokens"]).unwrap_or(0),
            cached: cached.unwrap_or(0),
        })
    }

    fn plus(self, other: Self) -> Self {
        Self {
            input: self.input.saturating_add(other.input),
            output: self.output.saturating_add(other.output),
            cached: self.cached.saturating_add(other.cached),
        }
    }

    pub fn describe(self) -> String {
        let (input, output) = (group_digits(self.input), group_digits(self.output));
        match self.cached {
            0 => self.describe_briefly(),
            cached => format!("{input} in ({} cached), {output} out", group_digits(cached)),
        }
    }

    pub(crate) fn describe_briefly(self) -> String {
        format!("{} in, {} out", group_digits(self.input), group_digits(self.output))
    }
}

/// Writes a number with commas, as in `12,400`.
pub fn group_digits(number: u64) -> String {
    match number {
        0..1_000 => number.to_string(),
        _ => format!("{},{:03}", group_digits(number / 1_000), number % 1_000),
    }
}

/// Both parts are `None` for any other result.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ModelReply {
    pub text: Option<String>,
    pub tokens: Option<Tokens>,
}

impl ModelReply {
    pub fn from_step(step: &SavedStep) -> Self {
        match &step.value {
            Some(json) if matches!(step.kind, StepKind::Step { .. }) && !step.name.ends_with(RUN_SUMMARY_SUFFIX) => {
                Self::parse(json)
            }
            _ => Self::default(),
        }
    }

    fn parse(json: &str) -> Self {
        // A result can be megabytes long, and most aren't worth parsing.
        if !json.contains("\"usage\"") {
            return Self::default();
        }

        let result: Value = serde_json::from_str(json).unwrap_or_default();
        // Python wraps a typed result, and Pydantic AI a streamed reply.
        for reply in [&result, &result["value"], &result["response"]] {
            if let Some(tokens) = Tokens::from_usage(&reply["usage"]) {
                return Self {
                    text: find_text(reply),
                    tokens: Some(tokens),
                };
            }
        }
        Self::default()
    }
}

fn list_items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

/// Joins the texts of a reply, without its reasoning or its calls of tools.
fn find_text(reply: &Value) -> Option<String> {
    let blocks = list_items(&reply["content"]).filter(|block| block["type"] == "text");
    let outputs = list_items(&reply["output"])
        .flat_map(|item| list_items(&item["content"]))
        .filter(|part| part["type"] == "output_text");
    let choices = list_items(&reply["choices"]).map(|choice| &choice["message"]);
    let parts = list_items(&reply["parts"]).filter(|part| part["part_kind"] == "text");

    let texts = blocks.chain(outputs).map(|block| &block["text"]);
    let contents = choices.chain(parts).map(|part| &part["content"]);
    let text = Vec::from_iter(texts.chain(contents).filter_map(Value::as_str)).join("\n\n");
    (!text.trim().is_empty()).then_some(text)
}

/// Adds up the tokens of a task's steps, each of which has its reply at the same index.
pub(crate) fn sum_tokens(steps: &[SavedStep], replies: &[ModelReply]) -> Option<Tokens> {
    // A step may return the reply of a step inside it.
    let repeats_inner_step = |index: usize| {
        let step = &steps[index];
        let began_at = step.saved_at.saturating_sub(step.took);
        let mut inner = steps[..index]
            .iter()
            .rev()
            .take_while(|earlier| earlier.saved_at > began_at);
        inner.any(|inner| inner.value == step.value)
    };

    let counted = replies
        .iter()
        .enumerate()
        .filter_map(|(index, reply)| Some((index, reply.tokens?)));
    counted
        .filter(|(index, _)| !repeats_inner_step(*index))
        .map(|(_, tokens)| tokens)
        .reduce(Tokens::plus)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_providers_reply_has_the_same_text_and_tokens() {
        let anthropic = json!({
            "content": [{"type": "thinking", "thinking": "Hm"}, {"type": "text", "text": "Hi"}],
            "usage": {
                "input_tokens": 100, "output_tokens": 5,
                "cache_read_input_tokens": 1000, "cache_creation_input_tokens": 100,
            },
        });
        let chat = json!({
            "choices": [{"message": {"content": "Hi"}}],
            "usage": {"prompt_tokens": 1200, "prompt_tokens_details": {"cached_tokens": 1000}, "completion_tokens": 5},
        });
        let response = json!({
            "output": [{"type": "function_call"}, {"content": [{"type": "output_text", "text": "Hi"}]}],
            "usage": {"input_tokens": 1200, "input_tokens_details": {"cached_tokens": 1000}, "output_tokens": 5},
        });
        let pydantic = json!({
            "parts": [{"part_kind": "thinking", "content": "Hm"}, {"part_kind": "text", "content": "Hi"}],
            "usage": {"input_tokens": 1200, "cache_read_tokens": 1000, "output_tokens": 5},
        });
        let typed = json!({"$agentcoord.type": "Message", "value": anthropic});
        let streamed = json!({"response": pydantic});

        for result in [anthropic, chat, response, pydantic, typed, streamed] {
            let reply = ModelReply::parse(&result.to_string());
            assert_eq!(reply.text.as_deref(), Some("Hi"), "{result}");
            assert_eq!(
                reply.tokens.expect("a reply").describe(),
                "1,200 in (1,000 cached), 5 out"
            );
        }
    }

    #[test]
    fn other_results_are_not_replies() {
        for json in [
            r#""usage""#,
            r#"{"usage": {"disk": 3}}"#,
            r#"{"usage": {"input_tokens": -1}}"#,
            "[]",
        ] {
            assert_eq!(ModelReply::parse(json), ModelReply::default(), "{json}");
        }
    }
}
