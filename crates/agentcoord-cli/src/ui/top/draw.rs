//! Draws the screen: panes, list, rows in full, questions, and the keys that work at the moment.

use agentcoord::escape::escape_line;
use ratatui::Frame;
use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::style::{Color, Modifier, Style};
use ratatui::text::{Line as Spans, Span};

use super::state::{State, all_panes};
use super::wrap::wrapped;
use crate::commands::panes;
use crate::output::tone::Line;
use crate::output::{Tone, text};

/// A screen of this width has room for a row in full beside the list.
const WIDE: u16 = 140;
/// Lines below the list for questions and outcomes.
const MOST: usize = 6;
/// Columns before a text; a list has its marks there.
const MARGIN: u16 = 2;

pub(super) fn picture(frame: &mut Frame<'_>, state: &mut State) {
    let area = frame.area();
    let buffer = frame.buffer_mut();
    let mut rest = Rect {
        y: area.y + 1,
        height: area.height.saturating_sub(2),
        ..area
    };
    buffer.set_line(0, area.y, &tabs(state), area.width);
    // A window can be so small that it has no line.
    buffer.set_style(
        Rect { height: 1, ..area }.intersection(area),
        Style::new().add_modifier(Modifier::REVERSED),
    );
    for line in state
        .trouble
        .iter()
        .flat_map(|trouble| wrapped(&(Tone::Plain, trouble.clone()), area.width.into()))
    {
        let bar = Rect {
            height: rest.height.min(1),
            ..rest
        };
        lines(buffer, bar, &[line]);
        buffer.set_style(bar, Style::new().fg(Color::Black).bg(Color::Yellow));
        rest = Rect {
            y: bar.bottom(),
            height: rest.height - bar.height,
            ..rest
        };
    }
    let below = below(state, area.width.into());
    rest.height = rest.height.saturating_sub(u16::try_from(below.len()).unwrap_or(0));
    body(buffer, rest, state);
    lines(
        buffer,
        Rect {
            y: rest.bottom(),
            height: area.bottom().saturating_sub(rest.bottom() + 1),
            ..rest
        },
        &below,
    );
    if let Some(last) = area.bottom().checked_sub(1).filter(|last| *last > area.y) {
        buffer.set_line(0, last, &keys(state, area.width.into()), area.width);
    }
}

fn body(buffer: &mut Buffer, area: Rect, state: &mut State) {
    if state.is_open {
        return sheet(buffer, beside(area, area.x), state);
    }
    let is_wide = area.width >= WIDE;
    let list = if is_wide {
        Rect {
            width: area.width / 2,
            ..area
        }
    } else {
        area
    };
    let width = list.width.saturating_sub(MARGIN + u16::from(is_wide));
    state.list.lay_out(width.into(), area.height.into(), state.pane == 0);
    let shown = state
        .list
        .lines
        .iter()
        .skip(state.list.first)
        .zip(list.y..list.bottom());
    let mut is_selected_shown = false;
    for (((tone, line), subject), y) in shown {
        buffer.set_stringn(list.x + MARGIN, y, line, width.into(), style(*tone));
        let Some(subject) = subject else { continue };
        if state.list.marked.contains(subject) {
            buffer.set_string(list.x, y, "*", Style::new().add_modifier(Modifier::BOLD));
        }
        // One path can have several rows, and only one of them is selected.
        if !is_selected_shown && state.list.selected() == Some(subject) {
            is_selected_shown = true;
            buffer.set_style(
                Rect { y, height: 1, ..list },
                Style::new().add_modifier(Modifier::REVERSED),
            );
        }
    }
    // After the layout, which decides what is selected: rows may have ended since the last picture.
    state.show_selected(is_wide);
    if is_wide {
        for y in area.y..area.bottom() {
            buffer.set_string(list.right(), y, "│", style(Tone::Faint));
        }
        sheet(buffer, beside(area, list.right()), state);
    }
}

/// Returns the part of an area that begins after a column and a margin.
fn beside(area: Rect, column: u16) -> Rect {
    let x = (column + MARGIN).min(area.right());
    Rect {
        x,
        width: area.right() - x,
        ..area
    }
}

/// Draws rows in full. The last line says how much is below.
fn sheet(buffer: &mut Buffer, area: Rect, state: &mut State) {
    let height = usize::from(area.height);
    let (shown, below) = state.sheet.lay_out(area.width.into(), height.saturating_sub(1));
    lines(buffer, area, shown);
    if below > 0 && height > 0 {
        let more = format!("{} below", text::count(i128::try_from(below).unwrap_or(0), "more line"));
        buffer.set_stringn(area.x, area.bottom() - 1, more, area.width.into(), style(Tone::Faint));
    }
}

fn lines(buffer: &mut Buffer, area: Rect, lines: &[Line]) {
    for ((tone, line), y) in lines.iter().zip(area.y..area.bottom()) {
        buffer.set_stringn(area.x, y, line, area.width.into(), style(*tone));
    }
}

/// Returns the lines between the list and the keys: the question to the person, else the outcome of the last action.
fn below(state: &State, width: usize) -> Vec<Line> {
    let mut lines = state.notices.clone();
    if let Some(question) = &state.sheet.question {
        let commands = state.sheet.commands();
        lines = commands
            .iter()
            .map(|words| (Tone::Warn, escape_line(&panes::typed(words))))
            .collect();
        lines.insert(0, (Tone::Strong, format!("{}?", question.action.name)));
        lines.extend(
            question
                .action
                .text
                .label()
                .map(|name| (Tone::Strong, format!("{name}: {}_", escape_line(&question.text)))),
        );
    }
    let lines: Vec<Line> = lines.iter().flat_map(|line| wrapped(line, width)).collect();
    if lines.len() <= MOST {
        return lines;
    }
    // The end has what the person types.
    let hidden = lines.len() - (MOST - 1);
    let more = (Tone::Faint, format!("{hidden} more"));
    lines[..MOST / 2]
        .iter()
        .cloned()
        .chain([more])
        .chain(lines[MOST / 2 + hidden..].iter().cloned())
        .collect()
}

fn tabs(state: &State) -> Spans<'static> {
    let tab = |(at, pane): (usize, panes::Pane)| {
        let count = if pane.command == "inbox" && state.needs > 0 {
            format!(" {}", state.needs)
        } else {
            String::new()
        };
        let name = format!(" {} {}{count} ", at + 1, pane.title);
        let bold = Style::new().add_modifier(Modifier::BOLD | Modifier::UNDERLINED);
        Span::styled(name, if at == state.pane { bold } else { Style::new() })
    };
    all_panes().enumerate().map(tab).collect()
}

/// Returns the keys that work at the moment, as far as there is room. The last two always have it: one shows all keys.
fn keys(state: &State, width: usize) -> Spans<'static> {
    let mut keys: Vec<(&'static str, &'static str)> = Vec::new();
    if state.searching {
        let filter = format!("/{}_", escape_line(&state.list.filter));
        return Spans::from(vec![
            Span::raw(filter),
            Span::styled("   enter keep   esc clear", style(Tone::Faint)),
        ]);
    }
    if state.sheet.question.is_some() {
        keys.extend(if state.sheet.is_ready() {
            Some(("enter", "run it"))
        } else {
            None
        });
        keys.extend([("esc", "cancel"), ("up down", "scroll")]);
    } else {
        keys.extend(state.actions().iter().map(|action| (&action.name[..1], action.name)));
        if state.is_open {
            keys.extend([("up down", "scroll"), ("esc", "back")]);
        } else {
            keys.extend(if state.actions().is_empty() {
                None
            } else {
                Some(("space", "mark"))
            });
            keys.extend(state.list.selected().map(|_| ("enter", "show")));
            keys.push(("/", "filter"));
        }
        keys.extend([("?", "keys"), ("q", "quit")]);
    }
    let mut narrowed = String::new();
    if !state.is_open && !state.list.filter.is_empty() {
        narrowed += &format!("/{}   ", escape_line(&state.list.filter));
    }
    if !state.is_open && !state.list.marked.is_empty() {
        narrowed += &format!("{} marked   ", state.list.marked.len());
    }
    let narrowed = Span::styled(narrowed, style(Tone::Warn));
    let bold = Style::new().add_modifier(Modifier::BOLD);
    loop {
        let pairs = keys
            .iter()
            .flat_map(|(key, does)| [Span::styled(*key, bold), Span::raw(format!(" {does}   "))]);
        let line: Spans<'static> = [narrowed.clone()].into_iter().chain(pairs).collect();
        if keys.len() <= 2 || line.width() <= width + 3 {
            return line;
        }
        keys.remove(keys.len() - 3);
    }
}

fn style(tone: Tone) -> Style {
    match tone {
        Tone::Plain => Style::new(),
        Tone::Strong => Style::new().add_modifier(Modifier::BOLD),
        Tone::Faint => Style::new().add_modifier(Modifier::DIM),
        Tone::Warn => Style::new().fg(Color::Yellow),
        Tone::Bad => Style::new().fg(Color::Red),
        Tone::Added => Style::new().fg(Color::Green),
        Tone::Place => Style::new().fg(Color::Cyan),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notices_that_do_not_fit_are_counted() {
        let state = State {
            notices: (1..=7).map(|n| (Tone::Plain, n.to_string())).collect(),
            ..State::default()
        };
        let shown: Vec<String> = below(&state, 80).into_iter().map(|(_, line)| line).collect();
        assert_eq!(shown, ["1", "2", "3", "2 more", "6", "7"]);
    }
}
