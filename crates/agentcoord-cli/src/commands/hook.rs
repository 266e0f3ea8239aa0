//! `hook`: answers the events of coding agents, so that they coordinate without the help of their model.
//!
//! Programs treat a failed hook as they like: some refuse the edit. So this command never fails. It prints one JSON value or
//! nothing, and exits with 0, whatever happens.

#[path = "../../../agentcoord-hooks/src/guard/command_changes.rs"]
mod after;
#[path = "../../../agentcoord-hooks/src/handler/agent.rs"]
mod agents;
#[path = "../../../agentcoord-hooks/src/guard/locking.rs"]
mod before;
#[path = "../../../agentcoord-hooks/src/briefing/brief.rs"]
mod brief;
#[path = "../../../agentcoord-hooks/src/state/call_log.rs"]
pub(crate) mod calls;
#[path = "../../../agentcoord-hooks/src/event/change.rs"]
mod change;
#[path = "../../../agentcoord-hooks/src/event/parse.rs"]
mod event;
#[path = "../../../agentcoord-hooks/src/state/file_times.rs"]
mod files;
#[path = "../../../agentcoord-hooks/src/guard/git_ownership.rs"]
mod git_state;
#[path = "../../../agentcoord-hooks/src/state/conversation.rs"]
mod memory;
#[path = "../../../agentcoord-hooks/src/guard/trial_merge.rs"]
mod merges;
#[path = "../../../agentcoord-hooks/src/dispatch/mod.rs"]
mod moments;
#[path = "../../../agentcoord-hooks/src/pipeline/outage.rs"]
mod offline;
#[path = "../../../agentcoord-hooks/src/briefing/hotspots.rs"]
mod often;
#[path = "../../../agentcoord-hooks/src/permission/prompt.rs"]
mod permission;
#[path = "../../../agentcoord-hooks/src/event/targets.rs"]
mod places;
#[path = "../../../agentcoord-hooks/src/handler/event_handler.rs"]
mod scene;
#[path = "../../../agentcoord-hooks/src/build_slot.rs"]
mod turn;

use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use agentcoord::Workspace;
use agentcoord::core::boxed;
use agentcoord::environment::Environment;
use agentcoord::escape::excerpt;
use agentcoord::settings::keys::MAX_PROMPT_WAIT;
use agentcoord::settings::{HookMode, Overrides, Settings};
use agentcoord_build_queue::MAX_HOOK_WAIT;
use agentcoord_caller::Conversation;
use agentcoord_hooks::integrations::{EventKind, HookCall, Integration, Reply, Response};
use serde::Deserialize;
use serde_json::Value;

use self::calls::{CHECKED, Calls, UNKNOWN};
use self::event::Event;
use self::memory::Memory;
use self::places::Area;
use self::scene::{Case, telling};
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output;
use crate::process::build_runtime;

/// How long the store may take.
const PATIENCE: Duration = Duration::from_secs(4);
/// The same at the end of a session: Claude Code ends the hook after 1.5 s.
const LAST_PATIENCE: Duration = Duration::from_millis(1_200);
// `init` lets programs end a hook after 10 s. This one ends before, and leaves a note for `doctor`.
const LIMIT: Duration = Duration::from_secs(6);
/// Maximum size, in bytes, of an event: it contains the new text of a file.
const EVENT: u64 = 256 << 20;
// A byte order mark.
const MARK: &[u8] = b"\xef\xbb\xbf";

/// The program that calls.
#[derive(Debug, clap::Args)]
#[command(after_help = "`agentcoord init` writes the configuration that calls this. It always exits with 0.")]
pub(crate) struct Args {
    /// The name that `agentcoord init --host` takes; the event is read from stdin
    program: String,
    /// `--check` reaches the store and does nothing else; all other words are ignored, so that newer configurations work
    #[arg(hide = true, trailing_var_arg = true, allow_hyphen_values = true)]
    rest: Vec<String>,
}

/// Answers an event, when global options stand before `hook`.
///
/// # Errors
/// None.
pub(crate) async fn run(_: &Context, args: Args) -> Result<Exit, CliError> {
    Ok(answer(&args))
}

/// Returns the call, if this process is a hook. No word in it is an error.
pub(crate) fn called() -> Option<Args> {
    let mut words = std::env::args_os()
        .skip(1)
        .map(|word| word.to_string_lossy().into_owned());
    let is_hook = words.next().is_some_and(|word| word == "hook");
    let program = is_hook.then(|| words.next().unwrap_or_default());
    let program = program.filter(|word| !matches!(word.as_str(), "--help" | "-h"))?;
    Some(Args {
        program,
        rest: words.collect(),
    })
}

/// Answers the event on stdin.
pub(crate) fn answer(Args { program, rest }: &Args) -> Exit {
    if let Some(note) = rest.first().filter(|_| program == merges::TRIAL) {
        // Nothing reads an error here. The next change starts another trial.
        drop(merges::attempt(Path::new(note)));
        return Exit::Done;
    }
    let is_check = HookCall::SelfTest.is_selected_by(rest);
    let may_wait = HookCall::BeforeShell.is_selected_by(rest);
    let Some(program) = Integration::find(program) else {
        let problem = format!("unknown program `{program}`; use one of {}", Integration::list_names());
        output::complain(&format!("agentcoord hook: {problem}\n"));
        missed(UNKNOWN, &problem);
        return Exit::Done;
    };
    let (until, noted) = (Instant::now() + LIMIT, noted(program, is_check));
    let (tell, moment) = mpsc::channel();
    let answer = start(move || {
        let Some(event) = read(program, std::io::stdin().lock())? else {
            return Ok(None);
        };
        tell.send(event.moment).unwrap_or_default();
        Ok(respond(event, is_check, may_wait))
    });
    let waits = match moment.recv_timeout(LIMIT) {
        Ok(EventKind::PermissionRequest) => MAX_PROMPT_WAIT,
        Ok(EventKind::PreToolUse) if may_wait => MAX_HOOK_WAIT + LIMIT,
        _ => Duration::ZERO,
    };
    let outcome = answer.and_then(|it| {
        it.recv_timeout(until.saturating_duration_since(Instant::now()) + waits)
            .ok()
    });
    match outcome {
        // A program that does not read the answer goes on without it.
        Some(Ok(Some(Response::Print(text)))) => drop(output::print(&format!("{text}\n"))),
        Some(Ok(Some(Response::Fail(reason)))) => {
            output::complain(&format!("{reason}\n"));
            return Exit::Code(2);
        }
        Some(Ok(None)) => {}
        Some(Err(problem)) => missed(noted, problem),
        None => missed(
            noted,
            &format!("a hook had no answer within {} s, or has failed", LIMIT.as_secs()),
        ),
    }
    Exit::Done
}

/// Returns the name of the note about a call.
fn noted(program: &Integration, is_check: bool) -> &'static str {
    if is_check { CHECKED } else { program.name }
}

/// Notes for `doctor` that an event was not handled.
fn missed(noted: &str, problem: &str) {
    if let Ok(workspace) = Workspace::discover(Path::new("."), None) {
        Calls::add(&workspace.state_dir, noted, Some(problem.to_owned()));
    }
}

/// Runs `work` on a thread. Returns none when it panics or takes too long.
fn within<T: Send + 'static>(limit: Duration, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    start(work)?.recv_timeout(limit).ok()
}

/// Runs `work` on a thread, which sends the result, unless it panics. Returns none when the system allows no thread.
fn start<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Option<mpsc::Receiver<T>> {
    let (sender, answer) = mpsc::channel();
    let work = move || sender.send(work()).unwrap_or_default();
    let thread = std::thread::Builder::new()
        .name("agentcoord-hook".to_owned())
        .stack_size(8 << 20)
        .spawn(work);
    thread.ok().map(|_| answer)
}

/// Reads an event, which is complete with its last brace: some programs keep the pipe open. Returns none for one that has
/// nothing for this hook.
///
/// # Errors
/// Why the event means nothing.
fn read(program: &'static Integration, source: impl Read) -> Result<Option<Event>, &'static str> {
    let mut source = BufReader::new(source.take(EVENT));
    // Programs on Windows may begin with a byte order mark.
    let has_mark = source.fill_buf().is_ok_and(|begin| begin.starts_with(MARK));
    source.consume(if has_mark { MARK.len() } else { 0 });
    let event = Value::deserialize(&mut serde_json::Deserializer::from_reader(source));
    Event::of(program, &event.map_err(|_| "an event was not valid JSON")?)
}

/// Returns the answer to an event, in the program's form; none: the program goes on.
fn respond(mut event: Event, is_check: bool, may_wait: bool) -> Option<Response> {
    let home = Workspace::discover(&event.cwd, Environment::process().state_home().as_deref()).ok();
    if let Some(home) = &home {
        event = memory::with_agent(event, &home.state_dir);
    }
    let conversation = Conversation::from_hook_event(event.sender, &event.session, &Environment::process());
    // Each repository locks its own files. If one refuses, the locks in the others stay until they expire.
    let replies = places::of(&event, home)
        .into_iter()
        .filter_map(|area| reply(&event, area, &conversation, is_check));
    let reply = replies.reduce(both)?;
    // The turn comes last: a refused command must take no slot.
    let may_run =
        may_wait && !is_check && event.moment == EventKind::PreToolUse && !matches!(reply, Reply::BlockTool(_));
    let turn = if may_run {
        take_turn(&event, &conversation)
    } else {
        None
    };
    event
        .program
        .encode_reply(&event.name, turn.into_iter().fold(reply, both))
}

/// Waits for the turn of a heavy command. When that fails, the command runs at once.
fn take_turn(event: &Event, conversation: &Conversation) -> Option<Reply> {
    let settings = Settings::resolve(&Overrides::in_dir(&event.cwd), &Environment::process()).ok()?;
    let words = turn::wanted(&settings, event).filter(|_| settings.hook_mode() != HookMode::Off)?;
    let memory = Memory::new(&settings.state_dir, &conversation.key);
    let context = Context::for_hook(settings, conversation.clone());
    build_runtime()
        .ok()?
        .block_on(turn::wait(&context, event, &memory, words))
        .ok()
}

/// Joins the answers for two repositories: a refusal wins, then what the model reads.
fn both(one: Reply, other: Reply) -> Reply {
    match (one, other) {
        (Reply::AddContext(one), Reply::AddContext(other)) => Reply::AddContext(format!("{one}\n{other}")),
        (Reply::Silence | Reply::AddContext(_), other) if other != Reply::Silence => other,
        (one, _) => one,
    }
}

/// Answers what an event changes in one repository.
fn reply(event: &Event, area: Area, conversation: &Conversation, is_check: bool) -> Option<Reply> {
    let settings = Settings::resolve(&Overrides::in_dir(&area.directory), &Environment::process());
    let settings = match settings {
        Ok(settings) => settings,
        Err(error) => return unusable(event, &area, conversation, is_check, &error.into()),
    };
    let asks_people = settings.permission_prompt_wait().filter(|_| event.request.is_some());
    if settings.hook_mode() == HookMode::Off {
        return None;
    }
    let (memory, state_dir) = (
        Memory::new(&settings.state_dir, &conversation.key),
        settings.state_dir.clone(),
    );
    let case = Arc::new(Case {
        context: Context::for_hook(settings, conversation.clone()),
        event: event.clone(),
        area,
        memory,
    });
    let patience = match event.moment {
        EventKind::SessionEnd => LAST_PATIENCE,
        EventKind::PermissionRequest => PATIENCE + asks_people.unwrap_or_default(),
        _ => PATIENCE,
    };
    let shared = Arc::clone(&case);
    // On a thread of its own, because files can block it.
    let outcome = within(patience, move || match build_runtime() {
        Ok(runtime) => runtime.block_on(work(&shared, is_check)),
        Err(error) => (Err(error), None),
    });
    let late = || {
        (
            Err(CliError::internal(
                "the store",
                format!("no answer within {} s", patience.as_secs()),
            )),
            None,
        )
    };
    let (outcome, held) = outcome.unwrap_or_else(late);
    Calls::add(
        &state_dir,
        noted(event.program, is_check),
        outcome.as_ref().err().map(|error| error.message.clone()),
    );
    if is_check {
        return None;
    }
    match outcome {
        Ok(reply) => deliver(&case, reply),
        Err(error) => {
            let refusal = if event.moment == EventKind::PreToolUse {
                offline::refusal(&case, held, &error)
            } else {
                None
            };
            refusal
                .map(Reply::BlockTool)
                .or_else(|| unprotected(event, &case.memory, &error))
        }
    }
}

/// Acts on an event. When that fails before a change, also returns which agent holds one of its files.
#[boxed(?Send)]
async fn work(case: &Case, is_check: bool) -> (Result<Reply, CliError>, Option<String>) {
    if is_check {
        return (case.context.store().await.map(|_| Reply::Silence), None);
    }
    let outcome = moments::act(case).await;
    // On a full disk, nothing can be locked, but the locks of others can be read.
    let is_open = outcome.is_err() && case.event.moment == EventKind::PreToolUse;
    (
        outcome,
        if is_open {
            offline::held_in_store(case).await
        } else {
            None
        },
    )
}

/// Answers where the settings or the repository cannot be used.
fn unusable(
    event: &Event,
    area: &Area,
    conversation: &Conversation,
    is_check: bool,
    error: &CliError,
) -> Option<Reply> {
    let Ok(workspace) = Workspace::discover(&area.directory, None) else {
        // There is no place to note that it was told, such as in a repository of another user.
        let is_begin = event.moment == EventKind::SessionStart && event.is_heard() && !is_check;
        return is_begin.then(|| off(error));
    };
    Calls::add(
        &workspace.state_dir,
        noted(event.program, is_check),
        Some(error.message.clone()),
    );
    // `doctor` reads the note, and not the answer.
    if is_check {
        return None;
    }
    unprotected(event, &Memory::new(&workspace.state_dir, &conversation.key), error)
}

/// Adds what the model has not been told yet to the answer, or keeps it for later.
fn deliver(
    Case {
        context, event, memory, ..
    }: &Case,
    reply: Reply,
) -> Option<Reply> {
    let notes = context.notes();
    let text = match reply {
        Reply::BlockTool(_) | Reply::ContinueTurn(_) | Reply::Allow | Reply::Deny(_) => {
            // Such an answer has no field for more texts, so these wait for the next one.
            memory.change(|known| known.pending.extend(notes));
            return Some(reply);
        }
        Reply::AddContext(text) => Some(text),
        Reply::Silence => None,
    };
    // `forget` has deleted the notes of the conversation, and a change would create them again.
    if event.moment == EventKind::SessionEnd {
        return None;
    }
    if notes.is_empty() && text.is_none() && !memory.has_pending() {
        return Some(Reply::Silence);
    }
    let texts = memory.change(|known| {
        known.pending.extend(notes.into_iter().chain(text));
        if event.is_heard() {
            std::mem::take(&mut known.pending)
        } else {
            Vec::new()
        }
    });
    Some(telling(&texts))
}

/// Tells a session once that edits are not protected, and why. Each edit would repeat it otherwise.
fn unprotected(event: &Event, memory: &Memory, error: &CliError) -> Option<Reply> {
    let is_new = event.is_heard() && memory.change(|known| known.told.insert(error.code.to_owned()));
    is_new.then(|| off(error))
}

fn off(error: &CliError) -> Reply {
    let message = excerpt(error.message.trim_end_matches('.'));
    Reply::AddContext(format!(
        "AgentCoord does not protect your edits at the moment: {message}. Tell the user."
    ))
}

#[cfg(test)]
mod tests {
    use agentcoord_hooks::integrations::INTEGRATIONS;

    use super::*;

    #[test]
    fn panic_or_a_hang_is_no_answer() {
        assert_eq!(within(LIMIT, || 1), Some(1));
        assert_eq!(within::<u8>(LIMIT, || panic!("a defect")), None);
        let (keep, hang) = mpsc::channel::<u8>();
        assert_eq!(within(Duration::from_millis(1), move || hang.recv().ok()), None);
        drop(keep);
    }

    #[test]
    fn unreadable_events_have_no_answer() {
        let deep = "[".repeat(100_000);
        for text in [
            "",
            "{",
            "null",
            "[]",
            "{}",
            "\0",
            "\u{feff}{}",
            r#"{"hook_event_name":7}"#,
            &deep,
        ] {
            for program in &INTEGRATIONS {
                assert!(read(program, text.as_bytes()).is_err(), "{text:.20}");
            }
        }
    }
}
