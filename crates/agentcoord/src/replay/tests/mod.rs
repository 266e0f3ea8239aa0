//! The tables and lists of `docs/reference/semantics/workflows.md`, row by row.
#![allow(clippy::unwrap_used)]

mod limits;
mod script;
mod step_functions;

use self::script::Player;

const REFERENCE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../docs/reference/semantics/workflows.md"
);

/// How a row of the reference starts, a [script], and the transcript of its last run. `…` stands for any text.
type Row = (&'static str, &'static str, &'static str);

#[rustfmt::skip]
const ROWS: &[Row] = &[
    ("A replay reports progress", "a b | progress a progress b progress", "replaying=true a replaying=true b replaying=false"),
    ("A replay reports progress", "+a +b -b -a | +a +b -b progress -a progress", "b replaying=true a replaying=false"),
    ("A replay reports progress", "+receive:v sleep:w | +receive:v sleep:w progress a progress", "V w replaying=true A replaying=false"),
    ("The handler fails while steps", "+a drain a/b c", "A A/B suspended"),
    ("A call ends the run", "a a b", "A fatal(…twice…) fatal(…twice…)"),
    ("A later run passes other", "subtasks:w | subtasks:w", "w"),
    ("It's retried by hand", "no:w a error:w ended", "W A Retry(…`a` has run since `w` ended…) ended=w"),
    ("It's retried from a step", "a b c | from:b | a b c", "a B C"),
    ("It's retried from a step", "a b! c b | from:b | a b c", "a B C"),
    ("It's retried from a step", "a +b b/c! +b/d b/d/e -b/d -b | from:b | a +b b/c +b/d b/d/e", "a B B/C B/D B/D/E"),
    ("It's retried from a step", "+a a/b! a/c -a | from:a/c | +a a/b a/c", "A a/b! A/C"),
    ("It's retried from a step", "+a +b -b -a | from:a | +a +b -b", "A b"),
    ("`NoMessage` escapes", "silence:w error:w ended", "W Retry(down) ended=w"),
    ("A message doesn't fit", "+receive:w misfits:w -w error:w", "W Fatal(`w` has received a message that doesn't fit…--resume`)"),
    ("A message doesn't fit", "+receive:w misfits:w -w a! error:a", "W A Retry(down)"),
    ("A deploy changes whether", "+receive:w fits:w -w a | +receive:w misfits:w", "W fatal(…has acted on its message…)"),
    ("A deploy changes whether", "+receive:w misfits:w -w a | +receive:w fits:w -w a", "W fatal(…an earlier run rejected…) a"),
    ("A deploy changes whether", "+receive:w misfits:w -w error | +receive:w fits:w -w a", "W A"),
    ("`--from-step` or `--from-start` forgets", "a receive:w | from:w | a receive:w", "a W"),

    ("Several waits are open", "+a +yes:u +yes:v +receive:w +sleep:x +subtasks:y", "A U V W X Y"),
    ("Several waits have ended", "+sleep:v +no:w -no:w -sleep:v a | +sleep:v +no:w -sleep:v -no:w -sleep:v a", "v? w v a"),
    ("The handler cancels or drops", "+yes:v sleep:w drop:v withdrawn a withdrawn", "V W withdrawn= A withdrawn=v"),
    ("The handler cancels or drops", "+receive:v sleep:w drop:v done withdrawn", "V W withdrawn=v"),
    ("The handler cancels or drops", "+receive:v drop:v receive:w withdrawn", "V W withdrawn=v"),
    ("The handler cancels or drops", "+a +sleep:w -a! drop:w b withdrawn", "A W B withdrawn=w"),
    ("The handler completes with", "+yes:v +sleep:w -sleep:w done withdrawn", "V W withdrawn=v"),
    ("A replay reaches a withdrawn", "+yes:v sleep:w drop:v a | +yes:v sleep:w drop:v a b done", "w a B"),
    ("A replay reaches a withdrawn", "+yes:v sleep:w drop:v a | b done warnings", "B"),
    ("A run ends with an error that", "+a +yes:w -a! drop:w error:a withdrawn", "A W Retry(down) withdrawn="),
    ("A run ends with an error that", "+a +sleep:w shutdown drop:w a/b withdrawn", "A W A/B withdrawn="),

    ("A section's function returns", "begin:s s.a receive:s.w end:s | begin:s end:s b progress", "s B replaying=false"),
    ("A section's function returns", "begin:s s.a s.b end:s writes", "S.A S.B S writes=1"),
    ("A section's function returns", "begin:s +s.a +s.b -s.b -s.a end:s +c +d -d -c | begin:s end:s +c +d -d -c", "s d c"),
    ("A section's function returns", "begin:s +s.a +s.b -s.b! -s.a end:s +c +d -d -c | begin:s end:s +c +d -d -c", "s d c"),
    ("A section's function returns", "begin:s a end:s +b | begin:s +a end:s -a end:s", "s? a s"),
    ("A section's function returns", "begin:s begin:t +t.a s.a end:s -t.a end:t | begin:s begin:t end:t end:s end:t", "t? s t"),
    ("A section's function returns", "a! begin:s end:s error | a", "a!"),
    ("A section's function returns", "begin:s +sleep:s.w drop:s.w end:s | begin:s end:s done warnings", "s"),
    ("A section's function fails", "begin:s s.a s.b! leave:s error:s.b | begin:s s.a s.b end:s", "s.a S.B S"),
    ("A section's function fails", "begin:s s.a s.a end:s", "S.A fatal(…twice…) fatal(…twice…)"),
    ("A section's function fails", "begin:s s.a drain end:s", "S.A suspended"),
    ("A deploy wraps calls", "+s.a +s.b -s.b -s.a | begin:s +s.a +s.b -s.a -s.b -s.a end:s", "s.a? s.b s.a S"),
    ("A deploy wraps calls", "begin:s +s.a +s.b -s.b -s.a end:s | begin:s end:s c! d | +s.a +s.b -s.a -s.b -s.a", "s.a? s.b s.a"),
    ("A later step reuses", "begin:s begin:s.t s.t.a end:s.t end:s | begin:s end:s s.t.a", "s fatal(…twice in one run, first in section `s.t`…)"),
    ("It's retried from a section", "a begin:s s.a! s.b end:s c | from:s | a begin:s s.a s.b end:s c", "a S.A S.B S C"),
    ("It's retried from a section", "a begin:s s.a leave:s error | from:s | a begin:s s.a", "a S.A"),
    ("It's retried from a section", "begin:s s.a s.b end:s | from:s.b | begin:s s.a s.b end:s", "s.a S.B S"),

    ("A step fails or snoozes", "a! +b | a b", "a! B"),
    ("A step fails or snoozes", "a! | a", "A"),
    ("The same name is tried again", "a! a! a b | a a a b", "a! a! a b"),
    ("An error or a snooze ends", "a! b c! error | a b c", "a! b C"),
    ("An error or a snooze ends", "a! +b ^b -b~ error | a b", "a! b"),
    ("An error or a snooze ends", "a! +b +c =b | a +b +c ?b -b~ -c! error:c | a", "a!"),
    ("An error or a snooze ends", "a! ^yes:w drop:w error | a", "a!"),
    ("An error or a snooze ends", "a! sleep:w error | a", "A"),
    ("An error or a snooze ends", "a! b snooze:a | a b", "A b"),
    ("An error or a snooze ends", "a! no:w error:a | a", "a!"),
    ("An error or a snooze ends", "a! receive:w error:a | a", "a!"),
    ("An error or a snooze ends", "a! b | a b error", "a! b Retry(…an earlier failure of step `a` was replayed…)"),
    ("The handler cancels a step", "a~ b | a~ b", "a~ b"),
    ("The handler cancels a step", "+a +b -a! -b~ c error:a | a b c", "A B c"),
    ("The handler cancels a step", "a~ b | +a unusable:a", "fatal(…its earlier failure can't be rebuilt…)"),
    ("The handler cancels a step", "+a +b -a! c -b~ d error:a | +a +b unusable:b done warnings", "A"),
    ("A step panics", "a!panic b error | a b", "a! b"),
    ("A step panics", "a!panic b!panic c quote:a | a b c", "A b! c"),
    ("The claim is lost, or", "+a +b shutdown -a! -b~ done | a b", "A B"),
    ("A step that cost attempts", "a! error:a | a! error:a | counted a counted", "counted=3 A counted=1"),

    ("Calls were open side by side", "+a +b -b -a | +a +b -a -b -a", "a? b a"),
    ("Calls were open side by side", "+a +b +c -b -a d -c e writes", "A B C D E writes=0"),
    ("Calls were open side by side", "+a +b =a =b -b -a +c | +a +b -a -b -a c", "a? b a C"),
    ("Calls were open side by side", "+a +b +c =a =b =c -c -b -a d e writes", "A B C D E writes=1"),
    ("Calls were open side by side", "+a +b +c -c -b! -a d | +a +b +c -a -b -c -a -b -a", "a? b? c a? b! a"),
    ("Calls were open side by side", "+a yes:w -a b | +a +b -a", "a?"),
    ("Calls were open side by side", "+o +o/a +o/b -o/b -o/a +o/c | +o +o/a +o/b -o/a -o/b -o/a", "O o/a? o/b o/a"),
    ("Calls were open side by side", "+o +p +o/a +o/b -o/a -o/b -o -p | +o +p -o -p", "o p"),
    ("Calls were open side by side", "+a =a +b +c -b +d | +a +b -a -b", "a? b"),
    ("Calls were open side by side", "+a =a +b -b! -a~ error:b | a c +b +d -b -d e | +a +b +d -a", "a"),
    ("Calls were open side by side", "+a +b -a -b c | +a +b c -a -b -c", "c? a b c"),
    ("A step has to run again", "+a +b -b c | +a +b -a -b ?a c -a", "A a? b a? c"),
    ("A step has lost a race", "+a +b =a =b -a -b~ c | +a +b -b~ -a c", "b~ a c"),
    ("A step has lost a race", "+a +b =a =b | +a +b -b -a -b~ c | +a +b -a -b~ c", "a b~ c"),
    ("A step has lost a race", "+a +b =b =a -a -b~ error | +a +b -b -a", "b? a"),
    ("A step has lost a race", "+a +b -a -b c | +a +b ?b -a -b~ c done | +a +b -a -b~ c", "a b~ c"),
    ("A step has lost a race", "+a +b =a =b | a +c +d -c skip:c -c -d e | b +a -a -b~ +c +d -c -d", "b? a c d"),
    ("A step has lost a race", "inline +a +b =a =b | a c | b +a -a -b~ c", "b? a c"),
    ("A step has lost a race", "inline +a +b +c =a =c =b | +a +c -a -c +d +e -d skip:d -d -e f | b +a +c -a -b~ -c", "b? a c"),
    ("A replay doesn't make", "+a +b -a -b | b skip:b -b", "b? b"),
    ("A replay doesn't make", "+a +b -a -b | b skip:b -b +c | b", "b"),
    ("A replay doesn't make", "+a +b +c -b -a -c | c skip:c -c +a +b -a -b -a", "c? c a? b a"),
    ("A skipped call is made", "+a +b -a -b c | b skip:b -b a done warnings", "b? b a a replay may have got concurrent results in another order…"),
    ("A skipped call is made", "+a +b =a =b | b skip:b -b a done warnings", "b? b a"),
    ("A replay doesn't make", "a b c | c b", "c b"),
    ("A skipped call is made", "+a +b -a -b c | spawned b skip:b -b a done warnings", "b? b a"),
    ("A replay doesn't make", "worker +a +b -a -b | b skip:b c error", "b? suspended PutBack(`b` was waiting for an earlier call…)"),
    ("A replay doesn't make", "worker +a +b -a -b | b skip:b error | b a -b", "b? a b"),
    ("A replay doesn't make", "worker +a +b -a -b | b skip:b error | b skip:b -b c", "b? b C"),
    ("A replay doesn't make", "worker +a +b -a -b | +c b skip:b -b -c", "C b? b"),
    ("A replay doesn't make", "worker +a +b +c -a -b -c | b skip:b error | b skip:b -b c d | c skip:c error", "c? PutBack(…)"),
    ("A timeout fires while", "+a +b -a -b | b -b~ c error", "b? fatal(…) PutBack(`b` was waiting for an earlier call…)"),
    ("A timeout fires while", "+a +b -a -b | b -b~ error | b a -b", "b? a b"),
    ("A timeout fires while", "+a +b -a -b | b -b~ error | b -b~ error", "b? PutBack(step `b` was cancelled while…)"),
    ("A timeout fires while", "+a +b -a -b | b -b~ error | b -b~ error | b", "b"),
    ("A timeout fires while", "+a +b -b -a c | +b a -a~ error | +b a -a~ error | +b a -a~ error | a b c", "a b c"),
    ("A timeout fires while", "+a +b -b -a c | +b a -a~ error | +b a -a~ error | +b a -a~ error warnings", "a? PutBack(…) …another course…"),
    ("A timeout fires while", "worker a b | a~ c error", "suspended PutBack(step `a` was cancelled while…)"),
    ("A timeout fires while", "worker a b | a~ error | a~ error | a~ error | a~ c", "fatal(…keeps cancelling it…)"),
    ("A timeout fires while", "worker a~ b | a~ b c", "a~ b C"),
    ("A timeout fires while", "+a +b -b -a c | +b a -a~ error | +b a -a~ error | +b a -a~ error | from:c | a", "a?"),
    ("The handler isn't polling", "+a +b =a | +a b skip:b -b -a c | +a +b -a -b -a", "a? b a"),
    ("A timeout has cancelled", "+a +b -a~ -b c | +a +b -b -a~", "b a~"),
    ("Calls were open side by side", "older +a +b -b -a | upgrade +a +b -a -b -a", "a? b a"),
    ("Calls were open side by side", "older +a +b -b -a! no:w | upgrade +a +b -a -b no:w -a", "a? b w? a!"),

    ("A replay skips an approval", "+yes:w | a", "fatal(step `a` would run without reaching the approval `w`…--from-step w…)"),
    ("A replay skips an approval", "no:w | subtasks:v", "fatal(step `v` would run without reaching…)"),
    ("A replay skips an approval", "a +yes:w | b", "fatal(step `b` would run without reaching…--resume…)"),
    ("A replay skips an approval", "+yes:w | done", "Fatal(the task would complete without reaching the approval `w`…)"),
    ("A replay skips an approval", "+yes:w +a -a | +a -a b", "a fatal(step `b` would run…)"),
    ("A replay skips an approval", "no:w | sleep:v | sleep:v a", "v fatal(step `a` would run…)"),
    ("A replay skips an approval", "a no:w | begin:s a end:s no:w b | c", "C"),
    ("A replay skips an approval", "no:w a | b done", "B"),
    ("A replay skips an approval", "yes:w | a done", "A"),
    ("A replay skips an approval", "+yes:w | from:w | a", "A"),
    ("An error escapes after", "z a! except:a b error:a", "Z A B Fatal(down (this isn't retried, because step `b` has reacted to it))"),
    ("An error escapes after", "z a! except:a b | z a except:a b error:a", "z a! b Fatal(…step `b` has reacted…)"),
    ("An error escapes after", "z a! except:a b error:a | z a b", "z A b"),
    ("An error escapes after", "subtasks:z a! except:a b error:a", "Z A B Fatal(…step `b` has reacted…)"),
    ("An error escapes after", "+a +c -c -a! except:a b error:a", "A C B Fatal(…step `b` has reacted…)"),
    ("An error escapes after", "a! except:a b c error:a", "A B C Retry(down)"),
    ("An error escapes after", "yes:w a! except:a b error:a", "W A B Retry(down)"),
    ("An error escapes after", "a! except:a b error:a | a c! except:c b error:c", "A C b Retry(down)"),
    ("An error escapes after", "z a! b error:a", "Z A B Retry(down)"),
    ("An error escapes after", "z a! c! except:c b error:a", "Z A C B Retry(down)"),
    ("An error escapes after", "z a! except:a b! error:a", "Z A B Retry(down)"),
    ("An error escapes after", "z a! except:a b fatal:a", "Z A B Fatal(down)"),
    ("An error escapes after", "inline z a! b error:a", "Z A B Fatal(…step `b` has reacted…)"),
    ("An error escapes after", "inline z a! b +c +d -c -d error:a", "Z A B C D Retry(down)"),
    ("An error escapes after", "spawned z a! b error:a", "Z A B Retry(down)"),
    ("A task completes without", "+sleep:w | done warnings", "the task completed without reaching `w`…"),

    ("A name is used twice", "a a", "A fatal(the step name `a` was used twice…)"),
    ("A name is used twice", "sleep:w | receive:w", "fatal(…saved this name with `sleep`…)"),
    ("The handler drops a wait", "+a +sleep:w -a drop:w done", "A W Fatal(the handler dropped `w`…timeout of zero…)"),
    ("The handler drops a wait", "+a +sleep:w -a drop:w b", "A W fatal(the handler dropped `w`…)"),
    ("The handler drops a wait", "+a +sleep:w -a done", "A W Fatal(the handler dropped `w`…)"),
    ("The handler drops a wait", "begin:s +s.a +sleep:w -s.a drop:w end:s", "S.A W fatal(the handler dropped `w`…)"),
    ("The handler drops a wait", "+a +sleep:w -a drop:w error", "A W Retry(down)"),
    ("The handler drops a wait", "+a +b +sleep:w -a -b! drop:w c done", "A B W C"),
    ("The handler drops a wait", "+a +sleep:w -a no:v drop:w b done", "A W V B"),
    ("The handler drops a wait", "+a sleep:w -a b done", "A W B"),
    ("The handler drops a wait", "a sleep:w | +a +sleep:w -a drop:w b done", "a B"),
    ("A step's function waits", "+a sleep:a/w", "A fatal(`a/w` waits inside step `a`…)"),
];

/// The rows that depend on the backend, on a clock or on what a call contains. Integration tests cover those.
const OTHER_ROWS: &[&str] = &[
    "A step is saved",
    "A worker runs a task again",
    "The claim is lost |",
    "The worker is stopping",
    "Redis is down or full",
    "A subtask ",
    "The error from a subtask's",
    "`Denied` escapes",
    "The task is cancelled",
    "History is pruned",
    "A message arrives after",
    "A `key` is repeated",
    "The task has finished or",
    "Every branch of the handler",
    "A wait ends while",
    "A handler fails its task permanently",
    "A person approves a question",
    "A reply doesn't fit",
    "A question has a quorum",
    "A vote has a reply",
    "A message has a topic",
    "A message is sent to a key",
    "A chat completes",
    "A chat ends in any other",
    "The handler sets its state",
    "Concurrent approvals or",
    "A replay lists the same subtasks",
    "An `enqueue` matches",
    "A worker's Python handler calls",
    "It's retried from the start",
    "A replay changes the titles",
    "A wait's name is repeated",
    "A `@step` call",
    "Two `@step` calls",
    "A handler turns a named step",
    "`--resume` follows a stop",
    "A thread or an asyncio task",
    "A run has ended, and an asyncio",
    "A step has `retries`",
    "A try exceeds",
    "A retryable error or a snooze",
    "A Python step whose name",
    "A replay would skip a step",
    "A saved Python step",
    "A new Python step",
    "A result can't be stored",
    "A result doesn't fit",
    "The task has used four fifths",
    "The handler waits inside",
    "A Rust handler waits while",
    "An approval's payload",
    "An asyncio handler",
    "Values are sent every",
    "A step is reset when",
    "If the text that a Python step",
    "An error has a `Retry-After`",
    "A model's provider refuses",
    "Cancelling a task keeps",
    "If the stream reaches",
    "Streams aren't replicated",
];

fn matches(transcript: &str, pattern: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('…') else {
        return transcript == pattern;
    };
    let Some(transcript) = transcript.strip_prefix(start) else {
        return false;
    };
    let starts = transcript.char_indices().map(|(at, _)| at).chain([transcript.len()]);
    starts.into_iter().any(|at| matches(&transcript[at..], rest))
}

#[test]
fn every_row_holds() {
    let mut wrong = Vec::new();
    for (row, script, expected) in ROWS {
        let transcript = Player::default().play(script);
        if !matches(&transcript, expected) {
            wrong.push(format!("{row}: `{script}` gave `{transcript}`"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn the_rows_are_those_of_the_reference() {
    let reference = std::fs::read_to_string(REFERENCE).unwrap();
    let (_, rules) = reference.split_once("| When |").unwrap();
    let rows = rules.lines().filter_map(|line| {
        let (marker, text) = line.split_once(' ')?;
        let is_row = ["|", "-"].contains(&marker) || marker.trim_end_matches('.').parse::<u8>().is_ok();
        (is_row && !text.starts_with("When |")).then_some(text)
    });
    let rows = Vec::from_iter(rows);
    let tested = ROWS.iter().map(|(start, ..)| start).chain(OTHER_ROWS);

    for row in &rows {
        assert!(tested.clone().any(|start| row.starts_with(start)), "no test for: {row}");
    }
    for start in tested {
        assert!(rows.iter().any(|row| row.starts_with(start)), "no such row: {start}");
    }
}
