//! Which failures hold back which tasks.

use std::time::Duration;

use agentcoord_core::task::NewTask;

use super::*;

fn words(text: &str) -> Vec<String> {
    text.split_whitespace().map(str::to_owned).collect()
}

fn new_task(tag: &str) -> TaskRecord {
    NewTask::titled("Work").tag(tag).into()
}

/// Fails one task for each of the tags in `failures`.
fn after_failures(tags: &str, failures: &str, now: Instant) -> TagBackoffs {
    let mut backoffs = TagBackoffs::new(words(tags), PauseLimits::BATCH);
    for tag in words(failures) {
        backoffs.record_failure(&new_task(&tag), &RunSummary::default(), Some(now), now);
    }
    backoffs
}

#[test]
fn failures_pause_their_own_tag_or_else_the_whole_worker() {
    // The worker's tags, the failures, the tags that are still healthy, and whether the whole worker pauses.
    let rows = [
        ("a b", "a a a a", Some("a b"), false),
        ("a b", "a a a a a", Some("b"), false),
        ("a b c", "a b c a b", Some("a b c"), true),
        ("a b c", "a a a a a b a a a", Some("b c"), false),
        ("a", "a a a a a", None, false),
        ("", "a b c d e", None, false),
    ];

    for (tags, failures, healthy, pauses_all) in rows {
        let backoffs = after_failures(tags, failures, Instant::now());
        assert_eq!(backoffs.healthy_tags(), healthy.map(words), "{failures}");
        assert_eq!(backoffs.overall.resume_at().is_some(), pauses_all, "{failures}");
    }
}

#[test]
fn one_claim_at_a_time_probes_a_tag_after_its_pause() {
    let now = Instant::now();
    let mut backoffs = after_failures("a b", "a a a a a", now);
    backoffs.record_success(&new_task("b"));
    let early = backoffs.select(now);
    assert_eq!(backoffs.selected_tags(&early), ["b"]);

    let later = now + Duration::from_secs(1);
    assert_eq!(backoffs.next_resume_at(now), Some(later));
    let mut probe = backoffs.select(later);
    assert_eq!(backoffs.selected_tags(&probe), ["a", "b"]);
    assert!(!backoffs.can_widen(&early, later));

    // The probe has been given a task of the other tag.
    backoffs.release(&mut probe);
    backoffs.record_start(&new_task("b"), later);
    assert!(backoffs.can_widen(&early, later));
}

#[test]
fn a_queue_of_bad_tasks_drains_whatever_their_tags() {
    let backoffs = after_failures("a b", &"a b ".repeat(100), Instant::now());
    assert!(!backoffs.is_backing_off());
}

/// Fails one task for each of the `TAG:GROUP` pairs in `failures`.
fn fail_groups(backoffs: &mut TagBackoffs, failures: &str, now: Instant) {
    for failure in words(failures) {
        backoffs.record_failure(&grouped_task(&failure), &RunSummary::default(), Some(now), now);
    }
}

fn grouped_task(pair: &str) -> TaskRecord {
    let (tag, group) = pair.split_once(':').expect("a tag and a group");
    let mut task = new_task(tag);
    task.tags.push(format!("in-group:{group}"));
    task
}

#[test]
fn a_group_backs_off_alone_until_five_groups_have_failed() {
    let now = Instant::now();
    let mut backoffs = TagBackoffs::new(words("a b"), PauseLimits::BATCH);
    fail_groups(&mut backoffs, "a:1 a:1 a:1 a:1 b:1 a:2", now);
    assert!(!backoffs.is_backing_off());

    fail_groups(&mut backoffs, "a:1 a:1 a:3 a:4", now);
    assert_eq!(backoffs.paused_groups(now), [SkippedGroup::new("a", "1")]);
    assert_eq!(backoffs.healthy_tags(), Some(words("a b")));

    fail_groups(&mut backoffs, "a:5", now);
    assert_eq!(backoffs.healthy_tags(), Some(words("b")));

    // Another group's success only speaks for the tag.
    backoffs.record_success(&grouped_task("a:2"));
    assert_eq!(backoffs.healthy_tags(), Some(words("a b")));
    assert_eq!(backoffs.report(now)[0].tag, "in-group:1");

    backoffs.record_success(&grouped_task("a:1"));
    assert!(!backoffs.is_backing_off());
}

#[test]
fn groups_that_have_broken_one_by_one_never_add_up_to_an_outage() {
    let now = Instant::now();
    let mut backoffs = TagBackoffs::new(words("a b"), PauseLimits::BATCH);
    for group in 1..=6 {
        fail_groups(&mut backoffs, &format!("a:{group} ").repeat(5), now);
        backoffs.record_success(&grouped_task("a:healthy"));
    }

    fail_groups(&mut backoffs, "a:1 a:2 a:3 a:4 a:5 a:6", now);
    assert_eq!(backoffs.healthy_tags(), Some(words("a b")));
    assert_eq!(
        (backoffs.overall.resume_at(), backoffs.paused_groups(now).len()),
        (None, 6)
    );
}

#[test]
fn a_failing_group_is_remembered_among_many_but_not_once_it_has_no_tasks() {
    let now = Instant::now();
    let mut backoffs = TagBackoffs::new(words("a"), PauseLimits::BATCH);
    fail_groups(&mut backoffs, &"a:bad ".repeat(5), now);
    for chat in 0..1_000 {
        fail_groups(&mut backoffs, &format!("a:{chat}"), now);
        backoffs.record_success(&new_task("a"));
    }
    assert_eq!(backoffs.unhealthy_groups(), [SkippedGroup::new("a", "bad")]);

    backoffs.record_start(&new_task("a"), now + Duration::from_secs(60));
    assert!(!backoffs.is_backing_off());
}

#[test]
fn a_queue_of_bad_tasks_drains_whatever_their_groups() {
    for groups in [1, 4, 10] {
        let mut backoffs = TagBackoffs::new(words("a"), PauseLimits::BATCH);
        let failures = String::from_iter((0..200).map(|task| format!("a:{} ", task % groups)));
        fail_groups(&mut backoffs, &failures, Instant::now());
        assert!(!backoffs.is_backing_off(), "{groups} groups");
    }
}
