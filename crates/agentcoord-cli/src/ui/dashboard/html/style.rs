//! The CSS classes that all pages share, for tones, columns and agents.

use agentcoord::escape::escape_line;
use maud::{Markup, html};

use crate::output::Tone;
use crate::output::text::shorten_principal;

/// The number of agent colors in `page.css`.
const AGENT_HUES: u32 = 12;

/// Renders an agent's name in its own color, which is the same on every page.
pub(super) fn render_agent(name: &str) -> Markup {
    // Records say `agent:NAME`. People keep their `human:` prefix.
    let name = shorten_principal(name);
    let hash = name
        .bytes()
        .fold(7_u32, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into()));

    html! { span class={ "agent h" (hash % AGENT_HUES) } { (escape_line(name)) } }
}

pub(super) fn tone_class(tone: Tone) -> &'static str {
    match tone {
        Tone::Plain => "plain",
        Tone::Strong => "strong",
        Tone::Warn => "warn",
        Tone::Bad => "bad",
        Tone::Faint => "faint",
        Tone::Added => "added",
        Tone::HunkHeader => "place",
    }
}

/// Turns a label such as `CLAIMED BY` into a class such as `claimed-by`.
pub(super) fn label_class(label: &str) -> String {
    label.to_lowercase().replace(' ', "-")
}
