//! What all HTML of the page has in common: tones, and the colours of agents. `maud` escapes every text, and [`text`]
//! shows characters that are invisible or change the direction.

use agentcoord::escape::escape_line;
use maud::{Markup, html};

use crate::output::Tone;

/// The number of colours for agents.
const HUES: u32 = 12;

/// Returns an agent with the colour that it has on all pages.
pub(super) fn agent(name: &str) -> Markup {
    // Records write `agent:NAME`. The names of people keep their prefix.
    let name = name.strip_prefix("agent:").unwrap_or(name);
    let sum = name
        .bytes()
        .fold(7_u32, |sum, byte| sum.wrapping_mul(31).wrapping_add(byte.into()));
    html! { span class={ "agent h" (sum % HUES) } { (escape_line(name)) } }
}

pub(super) fn class(tone: Tone) -> &'static str {
    match tone {
        Tone::Plain => "plain",
        Tone::Strong => "strong",
        Tone::Warn => "warn",
        Tone::Bad => "bad",
        Tone::Faint => "faint",
        Tone::Added => "added",
        Tone::Place => "place",
    }
}

pub(super) fn name(name: &str) -> String {
    name.to_lowercase().replace(' ', "-")
}
