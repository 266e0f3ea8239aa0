//! The rules for a run's state, as tables.

use agentcoord_git::CommitId;
use agentcoord_land::OpenPullRequest;
use agentcoord_plan::Part;

use self::Given::*;
use super::*;
use crate::event::Stop;
use crate::marks::Mark;
use crate::record::Request;
use crate::state::evidence::{Content, History, Proof, Testimony, Witnesses};
use crate::state::tips::{PushedCopy, Upstream};
use crate::state::{Ending, LastStop};

/// What the witnesses say about each landed task on the branch and on the base, any other facts, and the state.
///
/// A task's history has it (`T`), lacks it (`A`) or has reverted it (`R`). Its content is all there (`+`), unclear (`?`),
/// cut (`x`) or gone (`-`).
#[rustfmt::skip]
const REVIEWS: &[(&str, &str, &[Given], &str)] = &[
    // On the branch, the two witnesses decide.
    ("T+ T? T-", "A- A- A-", &[],                         "unmerged: landed landed changed, land"),
    ("A+ A? A-", "A- A- A-", &[],                         "unmerged: landed changed removed, land"),
    ("R+ R? R-", "A- A- A-", &[],                         "unmerged: landed removed removed, land"),
    ("Tx Ax Rx", "A- A- A-", &[],                         "unmerged: changed changed removed, land"),
    ("R-",       "A-",       &[],                         "unmerged: removed"),
    ("A-",       "A-",       &[Proven(Proof::Complete)],  "empty: removed"),
    ("T? R-",    "",         &[NoBase],                   "direct: landed removed"),

    // A complete merge takes along whatever the branch has.
    ("T+ R-",    "T+ R-",    &[Proven(Proof::Complete)],  "merged: merged removed"),
    ("T+ R? A?", "A? A? A?", &[Proven(Proof::Complete)],  "merged: merged removed changed"),
    ("T+ T+",    "R- T-",    &[Proven(Proof::Complete)],  "merged: removed changed"),

    // Trailers or ticks show a merge even after a review, which the branch would undo.
    ("T+ T+",    "T+ T+",    &[],                         "merged: merged merged"),
    ("T+ T+",    "T? T-",    &[],                         "merged: merged changed, superseded"),
    ("T+ T+",    "A+ A?",    &[Proven(Proof::Squash)],    "merged: merged merged, superseded"),

    // If the base only has part of it, the person has to say whether the rest was rejected.
    ("T+ T+",    "T+ A-",    &[],                         "unclear: merged landed, settle or land"),
    ("T+ T+",    "A+ A?",    &[],                         "unclear: merged landed, settle or land"),
    ("T+ T+",    "A+ A-",    &[Proven(Proof::Squash)],    "unclear: merged landed, settle or land"),
    ("T+ T+",    "A? A-",    &[Proven(Proof::PartialSquash)], "unclear: landed landed, settle or land"),
    ("T+ T+",    "T+ A-",    &[FirstIsShared],            "unmerged: merged landed, land"),
    ("T+",       "A?",       &[],                         "unmerged: landed, land"),

    // Without the branch, each task stands for itself.
    ("T+ T+",    "A- A-",    &[Deleted],                  "deleted: removed removed"),
    ("T+ T+ T+", "T+ A? A-", &[Deleted],                  "merged: merged changed removed"),
    ("T+",       "A?",       &[Deleted],                  "unclear: changed"),
    ("",         "T? R?",    &[Deleted, Ended],           "merged: merged removed"),

    // What git has fetched counts.
    ("T+",       "A-",       &[Fetched("T+")],            "unpulled: landed, pull"),
    ("T+",       "A-",       &[Fetched("T+"), Deleted],   "unpulled: landed, pull"),
    ("T+",       "A-",       &[Fetched("A-")],            "unmerged: landed, land"),
    ("T+",       "A-",       &[ReviewerHasPushed],        "unmerged: landed, take_commits"),

    // Only the remote ends a pull request.
    ("T+",       "A-",       &[PullRequest],              "unmerged: landed, await_pull_request"),
    ("T+",       "A-",       &[PullRequest, Unpushed],    "unmerged: landed, land"),
    ("T+",       "T+",       &[PullRequest, Fetched("A-")], "merged: merged, await_pull_request"),
    ("T+",       "A-",       &[PullRequest, Fetched("T+")], "unpulled: landed, pull"),
    ("T+",       "T+",       &[PullRequest],              "merged: merged"),

    // `land` isn't advised while it would refuse.
    ("T+",       "A-",       &[Running],                  "unmerged: landed, wait"),
    ("T+",       "A-",       &[FollowUp],                 "unmerged: landed unfinished, continue"),
    ("R-",       "A-",       &[FollowUp],                 "unmerged: removed unfinished, confirm_removal"),
    ("T+",       "A-",       &[Open],                     "unmerged: landed unfinished, continue or land"),
    ("T+",       "A-",       &[Failed],                   "unmerged: landed failed, land"),

    // A task that isn't in the queue has been lost, unless it waits for one that won't be done.
    ("T+",       "A-",       &[Open, Open, EmptyQueue],   "unmerged: landed lost lost, continue or land"),
    ("T+",       "A-",       &[Failed, Open, Open, EmptyQueue], "unmerged: landed failed blocked blocked, land"),
];

#[rustfmt::skip]
const ENDINGS: &[(&str, &[Given], Ending)] = &[
    ("T+", &[],                                   Ending::Complete),
    ("T+", &[Stopped(Stop::Interrupted)],         Ending::Complete),
    ("T+", &[Open, Stopped(Stop::Deadline)],      Ending::WorkLeft),
    ("T+", &[Failed, Stopped(Stop::Interrupted)], Ending::Interrupted),
    ("T+", &[Failed, Stopped(Stop::NoAgents)],    Ending::Outage),
    ("T+", &[Open, Failed, EmptyQueue],           Ending::Outage),
    ("T+", &[Failed],                             Ending::TaskFailed),
    ("A?", &[],                                   Ending::TaskFailed),
    ("R-", &[],                                   Ending::TaskFailed),
];

/// How a case differs from a stopped run whose tasks have all landed on its branch.
#[derive(Clone, Debug)]
enum Given {
    NoBase,
    Deleted,
    Proven(Proof),
    Ended,
    /// The first task was merged before the others landed.
    FirstIsShared,
    /// What the witnesses say about the remote's copy of the base.
    Fetched(&'static str),
    ReviewerHasPushed,
    PullRequest,
    /// The branch has changes that its pull request lacks.
    Unpushed,
    Running,
    Stopped(Stop),
    /// One more task, which waits for the one before it.
    Open,
    Failed,
    FollowUp,
    EmptyQueue,
}

#[test]
fn the_facts_determine_what_has_become_of_a_run() {
    for &(on_branch, on_base, givens, expected) in REVIEWS {
        let state = derive(&build_facts(on_branch, on_base, givens));
        assert_eq!(
            describe(&state),
            expected,
            "`{on_branch}` and `{on_base}`, given {givens:?}"
        );
    }
}

#[test]
fn a_run_is_only_complete_if_every_task_is_settled() {
    for &(on_branch, givens, expected) in ENDINGS {
        let state = derive(&build_facts(on_branch, "A-", givens));
        assert_eq!(state.ending(), expected, "`{on_branch}`, given {givens:?}");
    }
}

#[test]
fn advice_starts_from_the_branch_that_is_checked_out() {
    let pull = "git pull --no-rebase --autostash origin";
    for (branch, givens, expected) in [
        (
            "team/plan",
            &[][..],
            "git switch main && agentcoord land team/plan".to_owned(),
        ),
        ("main", &[Fetched("T+")], format!("{pull} main")),
        (
            "other",
            &[Fetched("T+")],
            format!("git switch main && {pull} main && git switch -"),
        ),
        (
            "main",
            &[ReviewerHasPushed],
            format!("git switch team/plan && {pull} team/plan && git switch -"),
        ),
    ] {
        let mut facts = build_facts("T+", "A-", givens);
        facts.checked_out = Some(branch.to_owned());
        assert_eq!(serde_json::json!(derive(&facts).next)["command"], expected);
    }
}

#[test]
fn work_that_was_built_on_a_dropped_task_is_flagged() {
    let mut facts = build_facts("T+ T+ T+", "A- A- A-", &[]);
    facts.record.drop_work(&mark(0));

    let state = derive(&facts);

    assert_eq!(state.tasks[0].fate, Fate::Cancelled { is_dropped: true });
    let flags = Vec::from_iter(state.tasks.iter().map(|task| task.built_on_dropped.join(" ")));
    assert_eq!(flags, ["", "T0", ""]);
}

fn mark(index: usize) -> Mark {
    Mark::derive(&index.to_string())
}

fn commit() -> CommitId {
    CommitId::parse("1".repeat(40)).expect("a commit")
}

fn parse_testimony(words: &str) -> Testimony {
    let parse = |word: &str| Witnesses {
        history: match &word[..1] {
            "T" => History::There,
            "A" => History::Absent,
            _ => History::Reverted,
        },
        content: match &word[1..] {
            "+" => Content::All,
            "?" => Content::Unclear,
            "x" => Content::Cut,
            _ => Content::None,
        },
    };
    (0..).map(mark).zip(words.split_whitespace().map(parse)).collect()
}

fn add_entry(facts: &mut RunFacts, outcome: Option<Outcome>) {
    let entries = &mut facts.record.entries;
    let title = format!("T{}", entries.len());
    let mut entry = Entry::new(Part::named(PartKey::new(&title), &title), None);
    entry
        .part
        .after
        .extend(entries.last().map(|last| last.part.key.clone()));
    entry.mark = mark(entries.len());
    entries.push(Entry { outcome, ..entry });
}

fn build_facts(on_branch: &str, on_base: &str, givens: &[Given]) -> RunFacts {
    let mut facts = RunFacts::default();
    facts.record.target = "team/plan".to_owned();
    facts.record.base = Some("main".to_owned());
    facts.tips.branch = Some(commit());
    facts.evidence.on_branch = parse_testimony(on_branch);
    facts.evidence.on_base.tasks = parse_testimony(on_base);
    for _ in 0..facts.evidence.on_branch.len().max(facts.evidence.on_base.tasks.len()) {
        let commit = commit();
        add_entry(&mut facts, Some(Outcome::Landed { commit, summary: None }));
    }

    for given in givens.iter().cloned() {
        match given {
            NoBase => facts.record.base = None,
            Deleted => facts.tips.branch = None,
            Proven(proof) => facts.evidence.on_base.proof = proof,
            Ended => facts.evidence.on_base.has_recorded_end = true,
            FirstIsShared => facts.evidence.on_base.shared = [mark(0)].into(),
            Fetched(words) => {
                facts.evidence.is_base_behind = true;
                facts.evidence.on_fetched_base.get_or_insert_default().tasks = parse_testimony(words);
                facts.tips.fetched_base = Some(Upstream {
                    remote: "origin".to_owned(),
                    branch: "main".to_owned(),
                    commit: commit(),
                });
            }
            ReviewerHasPushed => facts.tips.pushed = Some(PushedCopy::Ahead("origin".to_owned())),
            PullRequest => {
                facts.tips.pull_request = Some(OpenPullRequest {
                    link: String::new(),
                    tip: commit(),
                    command: String::new(),
                });
            }
            Unpushed => facts.tips.is_pull_request_behind = true,
            Running => facts.standing.is_running = true,
            Stopped(stop) => facts.last_stop.get_or_insert_with(LastStop::default).stopped = Some(stop),
            Open => add_entry(&mut facts, None),
            Failed => add_entry(&mut facts, Some(Outcome::Failed { reason: String::new() })),
            FollowUp => {
                let request = Request {
                    about: None,
                    text: String::new(),
                    is_revert: false,
                };
                facts.record.add_follow_up(Mark::random(), request);
            }
            EmptyQueue => facts.queue = Some([].into()),
        }
    }
    facts.tips.has_local_branch = facts.tips.branch.is_some();
    facts
}

fn describe(state: &RunState) -> String {
    let json = serde_json::json!(state);
    let mut text = format!("{}:", json["delivery"].as_str().expect("a word"));
    for (index, task) in state.tasks.iter().enumerate() {
        text += " ";
        text += match &task.fate {
            _ if task.is_merged => "merged",
            fate if fate.is_removed() => "removed",
            fate if fate.is_changed_by_hand() => "changed",
            _ => json["tasks"][index]["state"].as_str().expect("a word"),
        };
    }

    if let Some(step) = json["next"]["step"].as_str() {
        let can_also_land = step != "land" && state.land_command.is_some();
        text = format!("{text}, {step}{}", if can_also_land { " or land" } else { "" });
    }
    if state.is_superseded && state.tip.is_some() {
        text += ", superseded";
    }
    text
}
