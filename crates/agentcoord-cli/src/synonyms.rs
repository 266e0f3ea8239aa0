//! Handles other words that people type for commands. Shorthands are expanded, and ambiguous words get a tip.

use std::ffi::{OsStr, OsString};
use std::ops::Range;
use std::path::Path;

use agentcoord_system::quote::shell_quote;
use agentcoord_util::suggest;
use agentcoord_views::error::Next;
use clap::error::{ContextKind, ContextValue};
use clap::{Arg, Command, Error};

/// Words that aren't commands, each with what the user probably wants and the command that does it.
const TIPS: &[(&[&str], &str, &str)] = &[
    (
        &["kill", "stop", "evict", "end"],
        "to stop an agent",
        "agentcoord agents evict NAME --kill -m REASON",
    ),
    (
        &[
            "agents kill",
            "agents stop",
            "agents rm",
            "agents delete",
            "agents remove",
            "agents end",
        ],
        "to stop an agent",
        "agentcoord agents evict NAME --kill -m REASON",
    ),
    (
        &["send", "mail", "msg", "agents message"],
        "to message an agent",
        "agentcoord message NAME TEXT",
    ),
    (
        &["post", "ask"],
        "to post on the board",
        "agentcoord board post TITLE TEXT",
    ),
    (
        &["reply", "answer"],
        "to reply to a message",
        "agentcoord board reply ID TEXT",
    ),
    (&["read", "messages"], "to read your messages", "agentcoord board read"),
    (&["acquire", "take"], "to lock files", "agentcoord lock PATH"),
    (&["release", "free"], "to release files", "agentcoord unlock PATH"),
    (
        &["add", "new", "create", "todo"],
        "to add a task",
        "agentcoord tasks add TITLE",
    ),
    (
        &["import", "plan"],
        "to import tasks from a plan",
        "agentcoord tasks import FILE",
    ),
    (&["claim", "next", "start"], "to claim a task", "agentcoord tasks claim"),
    (
        &["done", "complete", "finish"],
        "to complete a task",
        "agentcoord tasks done ID",
    ),
    (
        &["cancel", "delete", "rm", "remove"],
        "to cancel a task",
        "agentcoord tasks cancel ID",
    ),
    (&["retry", "redrive"], "to retry a task", "agentcoord tasks retry ID"),
    (&["pause"], "to keep tasks from starting", "agentcoord tasks pause"),
    (
        &["resume", "unpause"],
        "to resume paused tasks",
        "agentcoord tasks resume",
    ),
    (
        &["undo", "recover", "undelete"],
        "to bring back erased work",
        "agentcoord restore",
    ),
    (&["merge"], "to merge your branch into main", "agentcoord land"),
    (
        &["summary", "stats", "recap"],
        "to sum up what happened",
        "agentcoord report",
    ),
    (
        &["config set", "config edit", "config unset"],
        "settings are in TOML files and in variables; to see where and how",
        "agentcoord help settings",
    ),
    (&["ls"], "to see what everyone is doing", "agentcoord status"),
    (&["whoami"], "to see your own name, locks and tasks", "agentcoord me"),
    (&["ui", "web", "dashboard"], "to open the dashboard", "agentcoord serve"),
    (&["deny"], "to reject a request", "agentcoord reject ID"),
    (&["history"], "to see recent activity", "agentcoord log"),
    (&["install", "setup"], "to set up the hooks", "agentcoord init"),
];

/// Shorthands, and the noun and verb that each one expands to.
const SHORTHANDS: &[(&str, [&str; 2])] = &[("unlock", ["locks", "release"]), ("message", ["agents", "tell"])];

/// Expands a shorthand, such as `lock PATH`, into the full command line. If `lock` is followed by a verb, it's left
/// alone.
pub(crate) fn expand_shorthand(mut words: Vec<OsString>, commands: impl Fn() -> Command) -> Vec<OsString> {
    // Most command lines contain none of these words, and building the clap definition takes time.
    let may_be_shorthand =
        |word: &OsString| word == "lock" || word == "tell" || SHORTHANDS.iter().any(|(short, _)| word == short);
    if !words.iter().any(may_be_shorthand) {
        return words;
    }

    let mut commands = commands();
    let Some(index) = find_first_positional(&commands, &words) else {
        return words;
    };

    if let Some((_, expansion)) = SHORTHANDS.iter().find(|(short, _)| words[index] == *short) {
        words.splice(index..=index, expansion.map(OsString::from));
    } else if words[index] == "tell" {
        if let Some(range) = find_message(&commands, &words, index) {
            // After `--`, clap no longer takes any of the message's words for options.
            let message: Vec<OsString> = words.drain(range).collect();
            words.push("--".into());
            words.extend(message);
        }
    } else if words[index] == "lock" && implies_acquire(&mut commands, &words[index + 1..]) {
        words.insert(index + 1, "acquire".into());
    }
    words
}

/// Returns whether the `arguments` after `lock` are meant for `locks acquire`, as in `lock a.rs` and
/// `lock --wait 5m a.rs`, but not in `lock run -- make`.
fn implies_acquire(commands: &mut Command, arguments: &[OsString]) -> bool {
    // Without a path, `lock` lists the locks.
    if arguments.iter().all(|word| is_option(word)) {
        return false;
    }

    commands.build();
    let locks = commands.find_subcommand("locks").cloned().unwrap_or_default();
    let first = &arguments[0];
    if is_option(first) {
        is_acquire_option(&locks, first)
    } else {
        !is_verb(&locks, first)
    }
}

/// Finds the message of the `tell` at `index`, if clap could take any of it for options. In "add a --json flag", the
/// option belongs to the message. After a single word, which may be a quoted sentence, it's a real option.
fn find_message(commands: &Command, words: &[OsString], index: usize) -> Option<Range<usize>> {
    let find_positional = |after: usize| Some(after + find_first_positional(commands, &words[after..])?);
    let find_text = |after: usize| {
        let sentence = (after + 1..words.len()).find(|&at| is_dashed_sentence(commands, &words[at]));
        sentence.into_iter().chain(find_positional(after)).min()
    };
    let addressee = find_positional(index)?;
    let start = find_text(addressee)?;
    if words[..start].iter().any(|word| word == "--") {
        return None;
    }

    let is_unknown_option =
        |word: &OsString| word.as_encoded_bytes().starts_with(b"--") && !is_tell_option(commands, word);
    if find_text(start).is_some() || words[start + 1..].iter().any(is_unknown_option) {
        return Some(start..words.len());
    }
    is_option(&words[start]).then_some(start..start + 1)
}

/// Returns whether an argument is quoted text that starts like an option, as a bulleted list does.
fn is_dashed_sentence(commands: &Command, word: &OsStr) -> bool {
    is_option(word) && word.to_string_lossy().contains(char::is_whitespace) && !is_tell_option(commands, word)
}

fn is_tell_option(commands: &Command, word: &OsStr) -> bool {
    let word = word.to_string_lossy();
    let name = word.split('=').next().unwrap_or_default();
    matches!(name, "--help" | "--allow-secrets") || commands.get_arguments().any(|arg| is_named(arg, name))
}

fn is_option(word: &OsStr) -> bool {
    word.as_encoded_bytes().starts_with(b"-")
}

/// Returns the index of the first word after `words[0]` that isn't a global option or an option's value. In a whole
/// command line, that's the command.
fn find_first_positional(commands: &Command, words: &[OsString]) -> Option<usize> {
    let mut index = 1;
    while is_option(words.get(index)?) {
        let word = words[index].to_string_lossy();
        let mut options = commands.get_arguments().filter(|arg| arg.get_action().takes_values());
        let has_value = options.any(|arg| is_named(arg, &word));
        index += if has_value { 2 } else { 1 };
    }
    Some(index)
}

fn is_named(arg: &Arg, option: &str) -> bool {
    arg.get_long()
        .is_some_and(|long| option.strip_prefix("--") == Some(long))
        || arg
            .get_short()
            .is_some_and(|short| option.strip_prefix('-') == Some(&short.to_string()))
}

/// Returns whether a word is a verb, or a likely typo for one.
fn is_verb(locks: &Command, word: &OsStr) -> bool {
    let typed = word.to_string_lossy();
    let verbs = || locks.get_subcommands().flat_map(Command::get_name_and_visible_aliases);
    locks.find_subcommand(word).is_some() || (!is_path(word) && suggest::closest(&typed, verbs()).is_some())
}

/// Returns whether `option` belongs to `locks acquire`, rather than being a global option.
fn is_acquire_option(locks: &Command, option: &OsStr) -> bool {
    let option = option.to_string_lossy();
    let name = option.split('=').next().unwrap_or_default();
    let mut own = locks
        .find_subcommand("acquire")
        .into_iter()
        .flat_map(Command::get_arguments);
    own.any(|arg| !arg.is_global_set() && is_named(arg, name))
}

/// Returns whether a word looks like a path, or names an existing file.
fn is_path(word: &OsStr) -> bool {
    word.as_encoded_bytes().iter().any(|byte| b"/.*@".contains(byte)) || Path::new(word).symlink_metadata().is_ok()
}

/// Suggests what the user may have meant, along with the command for it.
pub(crate) fn find_usage_tip(error: &Error, words: &[String]) -> Option<Next> {
    let value = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text.as_str()),
        _ => None,
    };

    if let Some(word) = value(ContextKind::InvalidSubcommand) {
        let is_typo = error.get(ContextKind::SuggestedSubcommand).is_some();
        return suggest_subcommand(word, words, is_typo);
    }

    if value(ContextKind::InvalidArg) == Some("--delay") && words.iter().any(|word| word == "add") {
        return Some(Next::new(
            "to delay a task",
            "agentcoord tasks add TITLE --not-before 10m",
        ));
    }

    // If text is unquoted, or in curly quotes, its second word is reported as an unexpected argument.
    let unexpected = value(ContextKind::InvalidArg).filter(|word| !word.starts_with('-'))?;
    suggest_quotes(unexpected, words)
}

/// Suggests a command in place of the unknown subcommand `word`. `is_typo` is set if clap knows a similar one.
fn suggest_subcommand(word: &str, words: &[String], is_typo: bool) -> Option<Next> {
    let position = words.iter().position(|typed| typed == word);
    let noun = position
        .and_then(|index| words.get(index.checked_sub(1)?))
        .map_or("", String::as_str);

    if noun == "locks" && (is_path(OsStr::new(word)) || !is_typo) {
        let command = format!("agentcoord locks show {}", shell_quote(word));
        return Some(Next::new("to see who holds the lock", command));
    }

    let find_tip = |phrase: &str| TIPS.iter().find(|(phrases, ..)| phrases.contains(&phrase));
    let (_, purpose, command) = find_tip(&format!("{noun} {word}")).or_else(|| find_tip(word))?;
    Some(Next::new(*purpose, *command))
}

/// Suggests quoting a message or a title whose second word was taken for an `unexpected` argument.
fn suggest_quotes(unexpected: &str, words: &[String]) -> Option<Next> {
    let index = words.iter().position(|word| word == unexpected)?;

    let has_verb = |verb: &str| words[..index].iter().any(|word| word == verb);
    if has_verb("post") || has_verb("reply") {
        let command = if has_verb("post") {
            "agentcoord board post \"TITLE\" \"TEXT\""
        } else {
            "agentcoord board reply ID \"TEXT\""
        };
        return Some(Next::new("put each argument in straight quotes", command));
    }

    // In `tasks add Fix the login`, the unexpected word is "the", which comes two words after `add`.
    let is_title = index > 2 && words[index - 2] == "add";
    if !is_title {
        return None;
    }

    // The title ends at the next option.
    let end = index + words[index..].iter().take_while(|word| !word.starts_with('-')).count();
    let title = words[index - 1..end].join(" ");
    let title = title.trim_matches(|c| "“”„‟«»‘’‚\"'".contains(c));
    let options: String = words[end..]
        .iter()
        .map(|word| format!(" {}", shell_quote(word)))
        .collect();

    let command = format!("agentcoord tasks add \"{title}\"{options}");
    Some(Next::new("put the title in straight quotes", command))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::command_table::Cli;

    #[test]
    fn only_shorthands_are_expanded() {
        let cases = [
            ("lock a", "lock acquire a"),
            ("lock a b --wait 5m", "lock acquire a b --wait 5m"),
            ("lock --wait 5m a", "lock acquire --wait 5m a"),
            ("--as lock -o json lock ./run", "--as lock -o json lock acquire ./run"),
            ("unlock a", "locks release a"),
            ("message ann hi", "agents tell ann hi"),
            ("tell ann hi -o json -q", "tell ann hi -o json -q"),
            ("tell T2 - --json", "tell T2 - --json"),
            (
                "tell --json T2 add a --help flag",
                "tell --json T2 -- add a --help flag",
            ),
            ("tell T2 use --force", "tell T2 -- use --force"),
            ("tell T2 npm test -- -u", "tell T2 -- npm test -- -u"),
            ("tell T2 -- npm test -- -u", "tell T2 -- npm test -- -u"),
            ("tell T2 hi --allow-secrets", "tell T2 hi --allow-secrets"),
            ("tell T2 -\tone\n-\ttwo --json", "tell T2 --json -- -\tone\n-\ttwo"),
            ("tell T2 --json\tfails", "tell T2 -- --json\tfails"),
            ("tell T2 hi --state-dir=a\tb", "tell T2 hi --state-dir=a\tb"),
            ("board message a", "board message a"),
            ("lock run -- make", "lock run -- make"),
            ("lock relase a", "lock relase a"),
            ("lock --mine", "lock --mine"),
            ("lock --agent ann", "lock --agent ann"),
            ("lock", "lock"),
            ("board post lock unlock", "board post lock unlock"),
            ("--as unlock status", "--as unlock status"),
            ("run -- lock a", "run -- lock a"),
        ];
        for (typed, expected) in cases {
            let words = |line: &str| -> Vec<OsString> {
                std::iter::once("agentcoord")
                    .chain(line.split(' '))
                    .map(OsString::from)
                    .collect()
            };
            assert_eq!(expand_shorthand(words(typed), Cli::command), words(expected), "{typed}");
        }
    }
}
