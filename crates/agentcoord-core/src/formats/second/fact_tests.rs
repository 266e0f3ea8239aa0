//! The texts here are spelled out, because they're what releases have stored. Unless a test sets one, a task has no
//! reason, as if a release up to 6d425f0a had written it.

use super::OldTask;
use super::tests::{ID, convert, old_task as task};
use crate::task::TaskStatus::{Cancelled, Claimed, Completed, Pending, Scheduled};
use crate::task::{TaskReason, Wait, WaitCause};

/// Names everything that's true of a task.
fn list_facts(task: &OldTask) -> String {
    let task = convert(task);
    let facts = task.facts();
    let all = [
        ("subtask", facts.origin().is_some()),
        ("wait", facts.wait().is_some()),
        ("group", facts.group().is_some()),
        ("landing", facts.is_landing()),
        ("run", facts.is_part_of_run()),
        ("follow-up", facts.is_follow_up()),
        ("question", facts.is_waiting_for_answer()),
        ("held", facts.is_waiting_for_tasks()),
        ("awaits", facts.awaited_marks().next().is_some()),
        ("dropped", facts.is_dropped()),
        ("plan", facts.is_from_plan()),
        ("suspended", facts.is_suspended()),
    ];
    let names: Vec<&str> = all.iter().filter(|(_, holds)| *holds).map(|(name, _)| *name).collect();
    names.join(" ")
}

#[test]
fn only_a_teams_titles_and_tags_count() {
    for (title, tags, expected) in [
        ("Calls", "item:13decfa3 onto:team/plan", "run"),
        ("Calls", "item:d9844fc5", "run"),
        ("Calls", "follow-up item:13decfa3 onto:main", "run follow-up"),
        ("Calls", "item:13decfa3 onto:main waits-for:0badcafe", "run awaits"),
        ("Dropped: calls", "item:13decfa3", "run dropped"),
        ("Dropped: calls", "item:13decfa3 onto:team/plan", "run"),
        // Without a membership, it was a user's tag.
        ("Calls", "in-group:acme", ""),
        ("Calls", "group:admins", ""),
        ("Dropped: calls", "", ""),
        ("Dropped: calls", "item:42", ""),
        ("Calls", "item:42 onto:main", ""),
        ("Calls", "item:20270101 plan:pro", ""),
        ("Calls", "follow-up waits-for:legal", ""),
    ] {
        let task = OldTask {
            title: title.to_owned(),
            tags: tags.split_whitespace().map(str::to_owned).collect(),
            ..task(Completed)
        };
        assert_eq!(list_facts(&task), expected, "{title}: {tags}");
    }
}

#[test]
fn notes_and_errors_count_in_the_status_that_they_were_written_for() {
    let question = "agentcoord team is waiting for an answer to its agent's question";
    for (status, text, expected) in [
        (Scheduled, question, "question"),
        (Scheduled, "its agent is waiting for other tasks", "held"),
        (Scheduled, "sleeping (step: embargo)", "wait"),
        (Scheduled, "waiting for approval 13decfa3", ""),
        (Claimed, "taxes is in the merge queue for main", "landing"),
        (Claimed, "I think taxes is in the merge queue for main", ""),
        (Cancelled, "by ada: the work of 13decfa3 was dropped", "dropped"),
        (Cancelled, "the work of ada was dropped", ""),
        (Cancelled, "deferred [an import may requeue it]", "suspended"),
    ] {
        let mut task = task(status);
        match status {
            Cancelled => task.error = Some(text.to_owned()),
            _ => task.note = Some(text.to_owned()),
        }
        assert_eq!(list_facts(&task), expected, "{text}");

        let from_a_user = OldTask {
            reason: Some("plain".to_owned()),
            ..task.clone()
        };
        assert_eq!(list_facts(&from_a_user), "", "{text}");

        task.status = Pending;
        assert_eq!(list_facts(&task), "", "{text}");
    }
}

#[test]
fn a_key_says_where_a_task_came_from() {
    for (key, expected) in [
        ("saved-step/13decfa3/research", "subtask"),
        ("import/ID/d00aae6b", "plan"),
        ("import/retry-1/ID/p5t/d00aae6b", "plan"),
        ("import/ID", ""),
        ("import/customers/7", ""),
    ] {
        let mut task = task(Pending);
        task.key = Some(key.replace("ID", ID));
        assert_eq!(list_facts(&task), expected, "{key}");
    }
}

#[test]
fn an_imported_task_keeps_its_mark_after_it_is_dropped_and_renamed() {
    let task = OldTask {
        key: Some(format!("import/{ID}/d00aae6b")),
        tags: vec!["item:13decfa3".to_owned()],
        ..task(Completed)
    };
    assert_eq!(convert(&task).facts().mark(), Some("13decfa3"));
}

#[test]
fn waits_are_read_back_from_their_notes() {
    for (start, cause) in [
        (
            "waiting for approval 13decfa3",
            WaitCause::Approval("13decfa3".to_owned()),
        ),
        ("waiting for 1 subtask", WaitCause::Subtasks(1)),
        ("waiting for 8 subtasks", WaitCause::Subtasks(8)),
        ("sleeping", WaitCause::Sleep),
    ] {
        let step = "review (step: 2)";
        let mut task = task(Scheduled);
        task.note = Some(format!("{start} (step: {step})"));

        let converted = convert(&task);
        assert_eq!(converted.wait, Some(Wait::new(step, cause)));
        assert_eq!((converted.facts().note(), converted.note), (task.note, None));
    }
}

#[test]
fn a_stored_reason_needs_no_text_but_only_counts_in_its_status() {
    let convert_with = |status, stored: &str| {
        let reason = Some(stored.to_owned());
        convert(&OldTask { reason, ..task(status) })
    };

    for (stored, cause) in [
        ("approval/13decfa3/chat/turn 1", WaitCause::Approval("13decfa3".into())),
        ("subtasks/8/chat/turn 1", WaitCause::Subtasks(8)),
        ("sleep//chat/turn 1", WaitCause::Sleep),
        ("receive//chat/turn 1", WaitCause::Message),
    ] {
        assert_eq!(
            convert_with(Scheduled, stored).wait,
            Some(Wait::new("chat/turn 1", cause))
        );
        assert_eq!(convert_with(Pending, stored).wait, None);
    }

    for (stored, reason) in [
        ("plain", None),
        ("landing", Some(TaskReason::Landing)),
        ("awaiting_answer", Some(TaskReason::AwaitingAnswer)),
        ("awaiting_tasks", Some(TaskReason::AwaitingTasks)),
        ("withheld", Some(TaskReason::Withheld)),
        ("suspended", Some(TaskReason::Suspended)),
        ("dropped", Some(TaskReason::Dropped)),
        (
            "stands_in_for/13decfa3",
            Some(TaskReason::StandsInFor("13decfa3".into())),
        ),
    ] {
        assert_eq!(convert_with(Scheduled, stored).reason, reason);
        let reason = Some(stored.to_owned());
        assert_eq!(
            list_facts(&OldTask {
                reason,
                ..task(Pending)
            }),
            "",
            "{stored}"
        );
    }
}
