//! Draws the screen. From top to bottom, that's the tab bar, any warning, the list and details, and the footer.

use agentcoord_views::output::tone::Line;
use agentcoord_views::output::{Tone, text};
use agentcoord_views::panes::Pane;
use ratatui::Frame;
use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::text::{Line as StyledLine, Span};

use super::details::Details;
use super::list::{List, ListLine, Overflow};
use super::state::State;
use super::tab::Tab;
use super::wrap::wrap_line;
use super::{footer, style};

/// A screen this wide has room to preview the selected row beside the list.
const MIN_PREVIEW_COLUMNS: u16 = 140;
/// The preview takes a third of the screen, up to this width. The list needs the room more, since its cells are truncated.
const MAX_PREVIEW_WIDTH: u16 = 80;
/// The space to the left of any text. The list shows its marks there.
const MARGIN_COLUMNS: u16 = 2;

pub(super) fn draw_screen(frame: &mut Frame<'_>, state: &mut State) {
    let screen = frame.area();
    let buffer = frame.buffer_mut();
    draw_tab_bar(buffer, screen, state);

    let mut body = Rect {
        y: screen.y + 1,
        height: screen.height.saturating_sub(2),
        ..screen
    };
    if let Some(warning) = &state.warning {
        body = draw_warning(buffer, body, warning);
    }

    let messages = footer::message_lines(state, screen.width.into());
    body.height = body.height.saturating_sub(u16::try_from(messages.len()).unwrap_or(0));
    draw_body(buffer, body, state);

    let message_area = Rect {
        y: body.bottom(),
        height: screen.bottom().saturating_sub(body.bottom() + 1),
        ..body
    };
    draw_lines(buffer, message_area, &messages);

    if screen.height > 1 {
        let key_bar = footer::key_bar(state, screen.width.into());
        buffer.set_line(0, screen.bottom() - 1, &key_bar, screen.width);
    }
}

fn draw_tab_bar(buffer: &mut Buffer, screen: Rect, state: &State) {
    let tabs: StyledLine<'_> = Tab::all().map(|tab| tab_label(tab, state)).collect();
    buffer.set_line(0, screen.y, &tabs, screen.width);

    // A window can be so small that it has no rows at all.
    let bar = Rect { height: 1, ..screen }.intersection(screen);
    buffer.set_style(bar, style::REVERSED);
}

fn tab_label(tab: Tab, state: &State) -> Span<'static> {
    let mut label = format!(" {} {} ", tab.number(), tab.title());
    if tab == Tab::Pane(Pane::Inbox) && state.need_count > 0 {
        label += &format!("{} ", state.need_count);
    }

    if tab == state.tab {
        Span::styled(label, style::CURRENT_TAB)
    } else {
        Span::raw(label)
    }
}

/// Draws a warning at the top of `area`, and returns the space that's left below it.
fn draw_warning(buffer: &mut Buffer, mut area: Rect, warning: &str) -> Rect {
    for line in wrap_line(&(Tone::Plain, warning.to_owned()), area.width.into()) {
        let bar = Rect {
            height: area.height.min(1),
            ..area
        };
        draw_lines(buffer, bar, &[line]);
        buffer.set_style(bar, style::WARNING_BAR);

        area.y = bar.bottom();
        area.height -= bar.height;
    }
    area
}

fn draw_body(buffer: &mut Buffer, area: Rect, state: &mut State) {
    if state.are_details_open {
        draw_details(buffer, area_right_of(area, area.x), &mut state.details);
        return;
    }

    let has_preview = area.width >= MIN_PREVIEW_COLUMNS;
    let preview_width = if has_preview {
        (area.width / 3).min(MAX_PREVIEW_WIDTH)
    } else {
        0
    };
    let list_area = Rect {
        width: area.width - preview_width,
        ..area
    };
    let text_width = list_area.width.saturating_sub(MARGIN_COLUMNS + u16::from(has_preview));
    let overflow = match state.tab {
        Tab::Status => Overflow::Truncate,
        _ => Overflow::Scroll,
    };
    state.list.lay_out(text_width.into(), area.height.into(), overflow);
    draw_list(buffer, list_area, text_width, &state.list);

    if !has_preview {
        state.set_preview(None);
        return;
    }

    // The preview comes second, because laying out the list moves the selection if rows have disappeared.
    state.set_preview(state.list.selected().cloned());
    for y in area.y..area.bottom() {
        buffer.set_string(list_area.right(), y, "│", style::for_tone(Tone::Faint));
    }
    draw_details(buffer, area_right_of(area, list_area.right()), &mut state.details);
}

fn draw_list(buffer: &mut Buffer, area: Rect, text_width: u16, list: &List) {
    let mut has_drawn_selection = false;

    for (ListLine { line, subject }, y) in list.lines_from_top().zip(area.y..area.bottom()) {
        let (tone, text) = line;
        buffer.set_stringn(
            area.x + MARGIN_COLUMNS,
            y,
            text,
            text_width.into(),
            style::for_tone(*tone),
        );

        let Some(subject) = subject else { continue };
        if list.marked.contains(subject) {
            buffer.set_string(area.x, y, "*", style::BOLD);
        }

        // One path can have several rows, but only one of them is highlighted.
        if !has_drawn_selection && list.selected() == Some(subject) {
            has_drawn_selection = true;
            buffer.set_style(Rect { y, height: 1, ..area }, style::REVERSED);
        }
    }
}

/// Draws the details, keeping the last line to say how much more is below.
fn draw_details(buffer: &mut Buffer, area: Rect, details: &mut Details) {
    let viewport = details.lay_out(area.width.into(), area.height.saturating_sub(1).into());
    draw_lines(buffer, area, viewport.lines);

    if viewport.lines_below > 0 && area.height > 0 {
        let hint = format!("{} below", text::count(viewport.lines_below as u64, "more line"));
        buffer.set_stringn(
            area.x,
            area.bottom() - 1,
            hint,
            area.width.into(),
            style::for_tone(Tone::Faint),
        );
    }
}

fn draw_lines(buffer: &mut Buffer, area: Rect, lines: &[Line]) {
    for ((tone, text), y) in lines.iter().zip(area.y..area.bottom()) {
        buffer.set_stringn(area.x, y, text, area.width.into(), style::for_tone(*tone));
    }
}

/// The part of `area` that starts one margin to the right of `column`.
fn area_right_of(area: Rect, column: u16) -> Rect {
    let x = (column + MARGIN_COLUMNS).min(area.right());
    Rect {
        x,
        width: area.right() - x,
        ..area
    }
}
