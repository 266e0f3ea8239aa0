//! The CSS classes that all pages share, for tones, columns and agents.

use agentcoord_util::escape::{escape_line, shorten_principal};
use agentcoord_views::output::Tone;
use agentcoord_views::output::grid::RowKind;
use maud::{Html, html};
use sha2::{Digest, Sha256};

use crate::view::details_url;

/// The number of agent colors in `page.css`.
const BADGE_COLORS: u8 = 8;
/// The number of ways in which `page.css` divides a badge between its two colors.
const BADGE_PATTERNS: u8 = 4;

/// Renders an agent's name with its own badge, which is the same on every page.
pub(super) fn render_agent(name: &str) -> Html {
    // Records say `agent:NAME`. People keep their `human:` prefix.
    let name = shorten_principal(name);

    html! { span class={ "agent " (badge_classes(name)) } { (escape_line(name)) } }
}

/// Like [`render_agent`], as a link to the agent's page. People have no page.
pub(super) fn render_agent_link(name: &str) -> Html {
    let short = shorten_principal(name);

    html! {
        @if short.contains(':') {
            (render_agent(name))
        } @else {
            a href=(details_url(RowKind::Agent, short)) { (render_agent(name)) }
        }
    }
}

/// Chooses two different colors and a pattern. With a single color, two agents in a team of five would usually share one.
fn badge_classes(name: &str) -> String {
    let hash = Sha256::digest(name);
    let first = hash[0] % BADGE_COLORS;
    let second = (first + 1 + hash[1] % (BADGE_COLORS - 1)) % BADGE_COLORS;
    let pattern = hash[2] % BADGE_PATTERNS;

    format!("first-{first} second-{second} pattern-{pattern}")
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

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn agents_in_a_team_rarely_share_a_badge() {
        let has_collision = |team: &u32| {
            let badges: HashSet<String> = (1..=5).map(|n| badge_classes(&format!("team{team}-{n}"))).collect();
            badges.len() < 5
        };

        assert!((0..1000).filter(has_collision).count() < 70);
    }

    #[test]
    fn stylesheet_has_every_class_of_a_badge() {
        let stylesheet = include_str!("../assets/page.css");

        for name in 0..200 {
            for class in badge_classes(&name.to_string()).split(' ') {
                assert!(stylesheet.contains(&format!(".{class} {{")), "{class}");
            }
        }
    }
}
