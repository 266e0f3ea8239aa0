//! The terminal styles that `top` draws with.

use agentcoord_views::output::Tone;
use ratatui::style::{Color, Modifier, Style};

pub(super) const BOLD: Style = Style::new().add_modifier(Modifier::BOLD);
/// For the tab bar and the selected row.
pub(super) const REVERSED: Style = Style::new().add_modifier(Modifier::REVERSED);
pub(super) const CURRENT_TAB: Style = BOLD.add_modifier(Modifier::UNDERLINED);
pub(super) const WARNING_BAR: Style = Style::new().fg(Color::Black).bg(Color::Yellow);

pub(super) fn for_tone(tone: Tone) -> Style {
    match tone {
        Tone::Plain => Style::new(),
        Tone::Strong => BOLD,
        Tone::Faint => Style::new().add_modifier(Modifier::DIM),
        Tone::Warn => Style::new().fg(Color::Yellow),
        Tone::Bad => Style::new().fg(Color::Red),
        Tone::Added => Style::new().fg(Color::Green),
        Tone::HunkHeader => Style::new().fg(Color::Cyan),
    }
}
