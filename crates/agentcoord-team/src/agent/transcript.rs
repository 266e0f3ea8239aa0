//! Picks out of an agent's output the few facts that a run needs. Anything else is only logged.

use std::collections::{BTreeSet, HashMap, VecDeque};

use agentcoord::core::redact;
use agentcoord_util::escape::excerpt;
use serde_json::Value;

use super::closing::{Closing, Keyword};
use super::products::{AgentEvent, Product, describe_permission};

/// How much of the end of a text is kept, at least.
const MAX_TEXT_BYTES: usize = 1 << 20;
const TOO_MANY_REQUESTS: u64 = 429;

/// The exit codes with which any other command reports an outage, from `sysexits.h`, and their HTTP statuses.
const COMMAND_STATUSES: [(i32, u64); 2] = [(75, TOO_MANY_REQUESTS), (77, 401)];

/// A reason for a failure that has nothing to do with the task, as far as anyone knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outage {
    /// It will pass.
    Limit,
    /// A person has to log in.
    Login,
    /// Anything else that a coding agent reports or dies of.
    Error,
}

/// What an agent has reported during one turn.
#[derive(Debug, Default)]
pub(crate) struct Transcript {
    product: Option<&'static Product>,
    pub(crate) session: Option<String>,
    /// A coding agent's final message, or the end of another command's stdout.
    message: String,
    /// What its session has cost in dollars, including the turns before this one.
    pub(crate) session_cost: Option<f64>,
    /// When its usage limit ends, in Unix seconds.
    pub(crate) resets_at: Option<u64>,
    /// What it was refused, each completing the phrase "permission to …".
    pub(crate) refusals: Vec<String>,
    /// The paths that it has given to its editing tools.
    pub(crate) edited: BTreeSet<String>,
    /// Whether the agent has said that its message is final.
    pub(super) has_ended: bool,
    pub(super) has_subagents: bool,
    /// Whether the last thing that it printed says that it's going to retry a request.
    pub(super) is_held_up: bool,
    /// An agent can give several final messages, as when a background command ends. This is the first with a question.
    question: Option<Closing>,
    /// The messages before the latest, oldest first. A Stop hook can have an agent carry on after any of them.
    earlier: VecDeque<String>,
    /// The permission that each call needs, by ID.
    requests: HashMap<String, String>,
    /// What its session had cost before this turn.
    earlier_cost: f64,
    /// The error that it hasn't recovered from.
    error: Option<String>,
    /// The HTTP status of that error.
    status: Option<u64>,
    stderr: String,
}

impl Transcript {
    pub(crate) fn new(product: Option<&'static Product>, earlier_cost: f64) -> Self {
        Self {
            product,
            earlier_cost,
            ..Self::default()
        }
    }

    pub(super) fn read_stdout(&mut self, line: &str) {
        let Some(product) = self.product else {
            return append(&mut self.message, line);
        };
        let Ok(event) = serde_json::from_str::<Value>(line) else {
            return;
        };

        self.is_held_up = false;
        for event in (product.decode)(&event) {
            self.record(event);
        }
    }

    pub(super) fn read_stderr(&mut self, line: &str) {
        let retry_log = self.product.and_then(|product| product.retry_log);
        self.is_held_up |= retry_log.is_some_and(|words| line.contains(words));

        let escalation_log = self.product.and_then(|product| product.escalation_log);
        if escalation_log.is_some_and(|words| line.contains(words)) {
            self.record(AgentEvent::Refusal("run a command outside its sandbox".to_owned()));
        }
        append(&mut self.stderr, line);
    }

    fn record(&mut self, event: AgentEvent) {
        match event {
            AgentEvent::Session(id) => self.session = Some(id),
            AgentEvent::Message(text) => self.replace_message(&text),
            AgentEvent::Work => self.replace_message(""),
            AgentEvent::MessagePart(text) => append(&mut self.message, &text),
            AgentEvent::Interim(text) => self.remember(text),
            AgentEvent::End => {
                self.has_ended = true;
                let closing = self.closing();
                if closing.keyword == Some(Keyword::Question) {
                    self.question = Some(closing);
                }
            }

            AgentEvent::Call { call, .. } => self.edited.extend(call.paths),
            AgentEvent::Refusal(permission) => self.refusals.push(permission),
            AgentEvent::Request { id, permission } => {
                self.requests.insert(id, permission);
            }
            AgentEvent::RequestDenied { id } => {
                let unknown = || describe_permission("", &Value::Null);
                self.refusals.push(self.requests.remove(&id).unwrap_or_else(unknown));
            }

            AgentEvent::SessionCost(dollars) => self.session_cost = Some(dollars),
            AgentEvent::RequestCost(dollars) => *self.session_cost.get_or_insert(self.earlier_cost) += dollars,
            AgentEvent::UncountedSubagent => self.has_subagents = true,

            AgentEvent::Error(text) => self.error = Some(text),
            AgentEvent::Status(status) => self.status = Some(status),
            AgentEvent::Limit => {
                self.status = Some(TOO_MANY_REQUESTS);
                self.is_held_up = true;
            }
            AgentEvent::ResetsAt(time) => self.resets_at = Some(time),

            // These are only for people to read.
            AgentEvent::SubagentMessage(_)
            | AgentEvent::Result { .. }
            | AgentEvent::Setback(_)
            | AgentEvent::Notice(_)
            | AgentEvent::Unknown => {}
        }
    }

    /// The model has answered, so any earlier error has passed.
    fn replace_message(&mut self, text: &str) {
        let replaced = std::mem::replace(&mut self.message, text.to_owned());
        self.remember(replaced);
        self.has_ended = false;
        self.error = None;
        self.status = None;
    }

    fn remember(&mut self, message: String) {
        if message.is_empty() || self.earlier.back() == Some(&message) {
            return;
        }
        self.earlier.push_back(message);
        while self.earlier.iter().map(String::len).sum::<usize>() > MAX_TEXT_BYTES {
            self.earlier.pop_front();
        }
    }

    /// Returns the latest message that contains `part`, or else the final one.
    pub(crate) fn find_message_with(&self, part: &str) -> &str {
        let mut messages = self.earlier.iter().chain([&self.message]);
        messages
            .rfind(|message| message.contains(part))
            .unwrap_or(&self.message)
    }

    /// Returns what this turn has cost, if the agent says.
    pub(crate) fn cost(&self) -> Option<f64> {
        Some((self.session_cost? - self.earlier_cost).max(0.0))
    }

    /// Returns how the turn has ended, along with whatever still matters from its earlier messages.
    pub(crate) fn closing(&self) -> Closing {
        if let Some(question) = &self.question {
            return question.clone();
        }

        let mut closing = Closing::parse(&self.message);
        // This goes back from the newest message. A closing line settles all the questions that came before it.
        let mut is_settled = false;
        for message in self.earlier.iter().rev() {
            let earlier = Closing::parse(message);
            match earlier.keyword {
                // A question that the agent has got past stays settled, whatever comes after that.
                Some(Keyword::Question) if is_settled => continue,
                Some(Keyword::Question) | None => {}
                Some(Keyword::Done | Keyword::NothingNeeded | Keyword::WaitFor) => is_settled = true,
            }
            closing.add_earlier(earlier);
        }
        closing
    }

    /// Returns whether a coding agent has ended its turn with a closing line, so that only its exit is left.
    pub(super) fn has_closed(&self) -> bool {
        self.has_ended && self.closing().keyword.is_some()
    }

    /// Works out whether a turn that ended with this exit code ran into an outage.
    pub(super) fn find_outage(&self, code: Option<i32>) -> Option<Outage> {
        if code == Some(0) && self.error.is_none() {
            return None;
        }

        // A status that the agent has reported is more precise than its exit code.
        let status = self.status.or_else(|| self.translate_exit_code(code?));
        match status {
            Some(TOO_MANY_REQUESTS) => Some(Outage::Limit),
            Some(401 | 403) => Some(Outage::Login),
            _ if self.resets_at.is_some() => Some(Outage::Limit),
            _ if self.product.is_some() => Some(Outage::Error),
            // When a plain command fails in any other way, that counts against the task.
            _ => None,
        }
    }

    /// Returns the HTTP status that an exit code stands for, if any.
    fn translate_exit_code(&self, code: i32) -> Option<u64> {
        let statuses = self.product.map_or(&COMMAND_STATUSES[..], |product| product.statuses);
        let (_, status) = statuses.iter().find(|(known, _)| *known == code)?;
        Some(*status)
    }

    /// Returns the words that best explain a failure, as one line with its secrets masked. That's the error if it has
    /// reported one, and otherwise the last line of its message or, failing that, of stderr.
    pub(crate) fn find_last_words(&self) -> Option<String> {
        let words = match &self.error {
            Some(error) => error.as_str(),
            None => find_last_line(&self.message).or_else(|| find_last_line(&self.stderr))?,
        };
        Some(excerpt(&redact::secrets(words)))
    }

    /// Describes a `problem`, followed by the agent's last words if it had any.
    pub(crate) fn explain(&self, problem: &str) -> String {
        match self.find_last_words() {
            Some(words) => format!("{problem}: {words}"),
            None => problem.to_owned(),
        }
    }

    pub(crate) fn last_words(&self) -> String {
        self.find_last_words().unwrap_or_else(|| "no output".to_owned())
    }
}

fn find_last_line(text: &str) -> Option<&str> {
    text.trim().lines().next_back()
}

/// Appends to a text of which only the end is kept. To keep that cheap, the start is only dropped once the text has
/// reached twice the limit.
fn append(text: &mut String, more: &str) {
    text.push_str(more);
    if text.len() > 2 * MAX_TEXT_BYTES {
        let mut start = text.len() - MAX_TEXT_BYTES;
        while !text.is_char_boundary(start) {
            start += 1;
        }
        text.drain(..start);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read(name: &str, lines: &[&str]) -> Transcript {
        let mut transcript = Transcript::new(Product::find(name), 1.0);
        lines.iter().for_each(|line| transcript.read_stdout(line));
        transcript
    }

    #[test]
    fn only_an_error_can_be_a_usage_limit() {
        let talk = r#"{"type":"item.completed","item":{"type":"agent_message","text":"Added a usage limit"}}"#;
        let retry = r#"{"type":"system","subtype":"api_retry","error":"rate_limit"}"#;
        let limit = r#"{"type":"turn.failed","error":{"message":"You've hit your usage limit."}}"#;

        assert_eq!(
            read("codex", &[talk, "not JSON", "{}"]).find_outage(Some(1)),
            Some(Outage::Error)
        );
        assert_eq!(read("codex", &[talk, limit]).find_outage(Some(0)), Some(Outage::Limit));
        assert_eq!(read("codex", &[limit, talk]).find_outage(Some(0)), None);
        assert_eq!(read("claude", &[retry]).find_outage(Some(0)), None);
        assert_eq!(read("other", &["quota"]).find_outage(Some(1)), None);
        assert_eq!(read("other", &[]).find_outage(Some(77)), Some(Outage::Login));
    }

    #[test]
    fn every_error_of_an_agent_is_an_outage() {
        use Outage::{Error, Limit};

        // These are what the agents have printed during outages, and some errors that none has.
        #[rustfmt::skip]
        let errors: [(&str, Option<u16>, &str, Outage); 24] = [
            ("codex", None, "Selected model is at capacity. Please try a different model.", Error),
            ("codex", None, "We're currently experiencing high demand, which may cause temporary errors.", Error),
            ("codex", None, "stream disconnected before completion", Error),
            ("codex", None, "Your workspace is out of credits.", Error),
            ("codex", None, "Your access token could not be refreshed.", Error),
            ("codex", None, "Quota exceeded. Check your plan and billing details.", Error),
            ("codex", None, "You've hit your usage limit. Try again at Jan 2nd.", Limit),
            ("codex", None, "Codex ran out of room in the context window.", Error),
            ("claude", Some(400), "Credit balance is too low", Error),
            ("claude", None, "API Error: Unable to connect to API", Error),
            ("claude", Some(404), "There's an issue with the selected model.", Error),
            ("claude", Some(529), "Overloaded", Error),
            ("claude", Some(429), "You've hit your limit", Limit),
            ("claude", Some(418), "The region is being moved", Error),
            ("gemini", None, "API key not valid. Please pass a valid API key.", Error),
            ("gemini", None, "Der Dienst ist nicht erreichbar", Error),
            ("copilot", None, "Could not connect to the model provider", Error),
            ("copilot", Some(402), "You have no quota", Error),
            ("copilot", Some(500), "Internal Server Error", Error),
            ("copilot", None, "Segmentation fault", Error),
            ("opencode", Some(400), "Your credit balance is too low", Error),
            ("opencode", Some(402), "Insufficient Balance", Error),
            ("opencode", None, "certificate has expired", Error),
            ("opencode", Some(451), "Not available in your country", Error),
        ];

        for (name, status, message, outage) in errors {
            let data = json!({"message": message, "statusCode": status});
            let event = match name {
                "codex" => json!({"type": "turn.failed", "error": data}),
                "claude" => json!({"type": "result", "is_error": true, "api_error_status": status, "result": message}),
                "gemini" => json!({"type": "result", "status": "error", "error": data}),
                "copilot" => json!({"type": "session.error", "data": data}),
                _ => json!({"type": "error", "error": {"data": data}}),
            };
            let transcript = read(name, &[&event.to_string()]);

            // Some agents exit with 0 all the same.
            for code in [0, 1] {
                assert_eq!(transcript.find_outage(Some(code)), Some(outage), "{name}: {message}");
            }
            assert!(!transcript.has_closed(), "{name}: {message}");
            assert_eq!(transcript.last_words(), message);
        }
    }

    #[test]
    fn closing_line_is_found_in_each_agents_format() {
        for (name, events) in [
            ("claude", r#"{"type":"result","result":"DONE: it"}"#),
            (
                "codex",
                r#"{"item":{"type":"agent_message","text":"DONE: it"}}
                {"type":"turn.completed"}"#,
            ),
            (
                "gemini",
                r#"{"type":"message","role":"assistant","content":"DONE: it"}
                {"type":"result"}"#,
            ),
            (
                "copilot",
                r#"{"type":"assistant.message","data":{"content":"DONE: it"}}
                {"type":"result"}"#,
            ),
            (
                "opencode",
                r#"{"type":"text","part":{"text":"DONE: it"}}
                {"type":"step_finish","part":{"reason":"stop"}}"#,
            ),
        ] {
            let transcript = read(name, &Vec::from_iter(events.lines()));

            assert!(transcript.has_closed(), "{name}");
            assert_eq!(transcript.closing().keyword, Some(Keyword::Done), "{name}");
        }
    }

    #[test]
    fn turn_that_is_cut_off_has_neither_a_closing_line_nor_an_outage() {
        let refused = r#"{"type":"tool_use","sessionID":"s","part":{"state":{"input":{"filePath":".env"},"error":"The user rejected permission to use this specific tool call."}}}"#;
        let looping = r#"{"type":"error","severity":"warning","message":"Loop detected"}
            {"type":"result","status":"success"}"#;
        let blocked = r#"{"type":"result","result":"I could not finish.","permission_denials":[{"tool_input":{"command":"npm install zod"}}]}"#;

        for (name, events, refusals) in [
            ("opencode", refused, "use one of its tools on `.env`"),
            ("gemini", looping, ""),
            ("claude", blocked, "run `npm install zod`"),
        ] {
            let transcript = read(name, &Vec::from_iter(events.lines()));

            assert_eq!(transcript.closing().keyword, None, "{name}");
            assert_eq!(transcript.find_outage(Some(0)), None, "{name}");
            assert_eq!(transcript.refusals.join(", "), refusals, "{name}");
        }
    }

    #[test]
    fn later_message_erases_nothing_that_still_matters() {
        use Keyword::{Done, Question};

        for (messages, keyword, text) in [
            (
                "Trimmed.\nCAVEAT: a\nDONE: x|Testing.|It passes.\nDONE: x",
                Some(Done),
                "Trimmed.\nEARLIER CAVEAT: a\n\nIt passes.",
            ),
            (
                "CAVEAT: a\nDONE: x|It passes.\nCAVEAT: a\nDONE: x",
                Some(Done),
                "It passes.\nCAVEAT: a",
            ),
            ("Trimmed.\nDONE: x|It fails.", None, "Trimmed.\n\nIt fails."),
            (
                "A or B.\nQUESTION: which?|QUESTION: so?",
                Some(Question),
                "A or B.\nwhich?\n\nso?",
            ),
            (
                "A or B.\nQUESTION: which?|It passes.",
                Some(Question),
                "A or B.\nwhich?\n\nIt passes.",
            ),
            ("QUESTION: which?|Only A works.\nDONE: x", Some(Done), "Only A works."),
            (
                "QUESTION: which?|Took A.\nDONE: x|It passes.",
                None,
                "Took A.\n\nIt passes.",
            ),
        ] {
            let mut claude = Vec::new();
            let mut codex = Vec::new();
            for text in messages.split('|') {
                claude.push(
                    json!({"type": "assistant", "parent_tool_use_id": null, "message": {"content": [{"text": text}]}}),
                );
                codex.push(json!({"item": {"type": "agent_message", "text": text}}));
            }
            claude.push(json!({"type": "assistant", "parent_tool_use_id": "1", "message": {"content": [{"text": "QUESTION: a subagent's"}]}}));
            claude.push(json!({"type": "result", "result": messages.rsplit('|').next()}));
            codex.push(json!({"type": "turn.completed"}));

            for (name, events) in [("claude", claude), ("codex", codex)] {
                let lines: Vec<String> = events.iter().map(Value::to_string).collect();
                let closing = read(name, &Vec::from_iter(lines.iter().map(String::as_str))).closing();
                assert_eq!(
                    (closing.keyword, &closing.text[..]),
                    (keyword, text),
                    "{name}: {messages}"
                );
            }
        }
    }

    #[test]
    fn refusals_are_described_in_words() {
        let denial = |call: &str| format!(r#"{{"type":"result","permission_denials":[{call}]}}"#);

        for (name, events, expected) in [
            (
                "claude",
                denial(r#"{"tool_name":"Bash","tool_input":{"command":"rm a"}}"#),
                "run `rm a`",
            ),
            (
                "claude",
                denial(r#"{"tool_name":"mcp__db__list","tool_input":{}}"#),
                "use the tool mcp__db__list",
            ),
            (
                "claude",
                denial(r#"{"tool_name":"WebSearch","tool_input":{"query":"uv"}}"#),
                "use the tool WebSearch on `uv`",
            ),
            ("claude", denial(r#"{"new":{"shape":1}}"#), "use one of its tools"),
            (
                "codex",
                r#"{"item":{"type":"command_execution","status":"failed","exit_code":null,"command":"git mv a b"}}"#.to_owned(),
                "run `git mv a b`",
            ),
            (
                "gemini",
                r#"{"type":"tool_use","tool_name":"web_fetch","tool_id":"1","parameters":{"prompt":"x"}}
                {"tool_id":"1","error":{"type":"policy_violation"}}"#
                    .to_owned(),
                "use the tool web_fetch",
            ),
            (
                "copilot",
                r#"{"data":{"toolCallId":"9","error":{"code":"denied"}}}"#.to_owned(),
                "use one of its tools",
            ),
            (
                "opencode",
                r#"{"type":"tool_use","part":{"tool":"read","state":{"error":"this specific tool call","input":{"filePath":".env"}}}}"#
                    .to_owned(),
                "use the tool read on `.env`",
            ),
        ] {
            assert_eq!(read(name, &Vec::from_iter(events.lines())).refusals, [expected]);
        }
    }

    #[test]
    fn log_about_a_quota_does_not_hold_an_agent_up() {
        let mut transcript = read("codex", &[]);
        transcript.read_stderr("ERROR apply_patch verification failed: quota.py, rate limit");
        assert!(!transcript.is_held_up);
    }

    #[test]
    fn cost_excludes_the_sessions_earlier_turns() {
        let step = r#"{"type":"step_finish","part":{"cost":0.25}}"#;

        assert_eq!(
            read("claude", &[r#"{"type":"result","total_cost_usd":1.5}"#]).cost(),
            Some(0.5)
        );
        assert_eq!(read("opencode", &[step, step]).cost(), Some(0.5));
        assert_eq!(read("codex", &[]).cost(), None);
    }
}
