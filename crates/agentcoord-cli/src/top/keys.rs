//! The key bindings: turns keys and pasted text into changes of the [`State`].

use agentcoord_views::output::IntoAnswer;
use agentcoord_views::panes::actions::{Access, ActionKind};
use agentcoord_views::panes::request::Request;
use crossterm::event::{Event, KeyCode, KeyEvent, KeyEventKind, KeyModifiers};

use super::details::Details;
use super::help::KeyHelp;
use super::state::State;
use super::tab::Tab;

/// How far Page Up and Page Down move.
const PAGE_ROWS: isize = 10;

/// What the event loop has to do after a key, besides redrawing.
pub(super) enum Effect {
    None,
    Quit,
    /// Stop the process until the shell resumes it.
    Suspend,
    /// Run the requests of a confirmed action, in order.
    RunAction {
        kind: ActionKind,
        requests: Vec<Request>,
    },
}

pub(super) fn handle_event(state: &mut State, event: &Event) -> Effect {
    match event {
        Event::Key(key) if key.kind != KeyEventKind::Release => {
            state.notices.clear();
            handle_key(state, *key)
        }
        Event::Paste(pasted) => {
            if let Some(input) = state.active_input() {
                // Inputs have a single line, but pasted text can have several.
                input.push_str(&pasted.split_whitespace().collect::<Vec<_>>().join(" "));
            }
            Effect::None
        }
        _ => Effect::None,
    }
}

fn handle_key(state: &mut State, key: KeyEvent) -> Effect {
    match key.code {
        KeyCode::Char('c') if is_ctrl_held(key) => return Effect::Quit,
        KeyCode::Char('z') if is_ctrl_held(key) => return Effect::Suspend,
        KeyCode::Enter => return handle_enter(state),
        KeyCode::Esc => state.go_back(),
        KeyCode::Up => state.move_by(-1),
        KeyCode::Down => state.move_by(1),
        KeyCode::PageUp => state.move_by(-PAGE_ROWS),
        KeyCode::PageDown => state.move_by(PAGE_ROWS),
        KeyCode::Home => state.move_by(isize::MIN),
        KeyCode::End => state.move_by(isize::MAX),
        _ => match state.active_input() {
            Some(input) => edit_input(input, key),
            None => return handle_shortcut(state, key),
        },
    }
    Effect::None
}

fn handle_enter(state: &mut State) -> Effect {
    if state.is_editing_filter {
        state.is_editing_filter = false;
    } else if let Some(confirmation) = &state.details.confirmation {
        if state.details.can_confirm() {
            return Effect::RunAction {
                kind: confirmation.action.kind,
                requests: state.details.list_requests(),
            };
        }
    } else if !state.are_details_open
        && let Some(selected) = state.list.selected().cloned()
    {
        state.open_details(Details::for_subjects(vec![selected]));
    }
    Effect::None
}

fn edit_input(input: &mut String, key: KeyEvent) {
    match key.code {
        KeyCode::Backspace => {
            input.pop();
        }
        KeyCode::Char('u') if is_ctrl_held(key) => input.clear(),
        KeyCode::Char(character) if !is_ctrl_held(key) => input.push(character),
        _ => {}
    }
}

/// Handles the keys that only work while the user isn't typing.
fn handle_shortcut(state: &mut State, key: KeyEvent) -> Effect {
    match key.code {
        KeyCode::Char(character) if !is_ctrl_held(key) => return handle_character(state, character),
        KeyCode::Tab | KeyCode::Right => state.switch_tab(state.tab.next()),
        KeyCode::BackTab | KeyCode::Left => state.switch_tab(state.tab.previous()),
        _ => {}
    }
    Effect::None
}

fn handle_character(state: &mut State, character: char) -> Effect {
    match character {
        'q' => return Effect::Quit,
        'j' => state.move_by(1),
        'k' => state.move_by(-1),
        'g' => state.move_by(isize::MIN),
        'G' => state.move_by(isize::MAX),
        // Only Enter and Esc answer a confirmation.
        _ if state.details.confirmation.is_some() => {}
        '?' => state.open_details(Details::for_output(KeyHelp::new(state.access).into_answer())),
        '/' if !state.are_details_open => state.is_editing_filter = true,
        ' ' if !state.are_details_open && state.access == Access::ReadWrite => state.list.toggle_mark(),
        '1'..='9' => {
            if let Some(tab) = Tab::from_number(character as usize - '0' as usize) {
                state.switch_tab(tab);
            }
        }
        _ => {
            let actions = state.available_actions();
            if let Some(action) = actions.iter().find(|action| action.kind.key().starts_with(character)) {
                state.ask_to_confirm(*action);
            }
        }
    }
    Effect::None
}

fn is_ctrl_held(key: KeyEvent) -> bool {
    key.modifiers.contains(KeyModifiers::CONTROL)
}
