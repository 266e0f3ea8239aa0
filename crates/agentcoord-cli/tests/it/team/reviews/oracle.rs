//! Judges the report by the files, and by what people have done. Where git leaves room for doubt, there's more than one
//! right answer.

use super::files::{Files, Work};
use super::report::{Advice, Delivery, Fate, Report};
use super::run::Run;
use super::step::Task;

/// Lists whatever the report gets wrong.
pub(super) fn judge_report(report: &Report, run: &Run, files: &Files) -> Vec<String> {
    let mut faults = Vec::from_iter(judge_other_work(report, run, files));
    let delivery = report.delivery;

    let right = list_right_deliveries(run, files);
    if !right.contains(&delivery) {
        faults.push(format!("the report calls the run {delivery:?}, instead of {right:?}"));
    }

    let advice = report.advice();
    let right = list_right_advice(delivery, run, files);
    if !right.contains(&advice) {
        faults.push(format!("the report advises {advice:?}, instead of {right:?}"));
    }

    let is_open = run.has_pull_request && delivery == Delivery::Unmerged;
    if delivery != Delivery::Unclear && report.pull_request.is_some() != is_open {
        faults.push(format!("the report's pull request is {:?}", report.pull_request));
    }

    for &task in &run.tasks {
        let rows = Vec::from_iter(report.tasks.iter().filter(|row| row.task() == task));
        let [row] = rows[..] else {
            faults.push(format!("the report lists {task:?} {} times", rows.len()));
            continue;
        };

        let fate = row.fate();
        if delivery == Delivery::Unpulled && fate == Fate::OnBranch {
            match (files.upstream.contains_key(&task), row.left_behind) {
                (false, false) => faults.push(format!("false success: the merge on the remote lacks {task:?}")),
                (true, true) if !run.is_changed_by_hand(task) => faults.push(format!("{task:?} wasn't left behind")),
                _ => {}
            }
        }
        let right = list_right_fates(task, delivery, run, files);
        if row.merged && !files.base.contains_key(&task) {
            faults.push(format!("false success: the report calls {task:?} merged"));
        } else if !right.contains(&fate) {
            faults.push(format!("the report calls {task:?} {fate:?}, instead of {right:?}"));
        }
    }
    faults
}

/// Checks what the report says about work on the branch that belongs to none of the run's tasks.
fn judge_other_work(report: &Report, run: &Run, files: &Files) -> Option<String> {
    if report.delivery == Delivery::Merged {
        let commits = &report.unmerged_commits;
        // If a reviewer has edited the person's own commit, that may be named too.
        let is_right = if files.lacks_notes {
            commits.iter().any(|commit| commit.contains("notes"))
        } else {
            commits.is_empty() || !run.changed.is_empty()
        };
        return (!is_right).then(|| format!("the report says that the merge has left out {commits:?}"));
    }

    let mut extra = Vec::from_iter(files.branch.as_ref()?.keys().copied());
    extra.retain(|task| {
        !run.tasks.contains(task) && !files.base.contains_key(task) && !files.upstream.contains_key(task)
    });
    let named = Vec::from_iter(report.unplanned.iter().map(|name| Task::parse(&name.title)));
    (named != extra).then(|| format!("the report says that {named:?} would land too, instead of {extra:?}"))
}

fn list_right_deliveries(run: &Run, files: &Files) -> &'static [Delivery] {
    use Delivery::{Deleted, Merged, Unclear, Unmerged, Unpulled};

    let has_some = |work: &Work| run.tasks.iter().any(|task| work.contains_key(task));
    let is_left_behind = |task| !files.base.contains_key(task) && !run.changed.contains(task);
    let is_changed = !run.changed.is_empty();
    let is_unrecognizable = run.has_lost_trailers && files.base.keys().all(|task| run.is_changed_by_hand(*task));

    match (&files.branch, has_some(&files.base), has_some(&files.upstream)) {
        (Some(branch), true, _) if branch.keys().any(is_left_behind) => &[Unclear],
        (Some(_), true, _) if is_changed && !run.is_landed => &[Merged, Unclear],
        // Without the branch, a trailer or any task's own lines, nothing ties the base to the run.
        (None, true, _) if is_unrecognizable && !run.is_landed => &[Merged, Unclear],
        (_, true, _) => &[Merged],
        (Some(_), false, true) if is_changed => &[Unpulled, Unclear],
        (_, false, true) => &[Unpulled],
        (Some(_), false, false) => &[Unmerged],
        (None, false, false) => &[Deleted],
    }
}

fn list_right_advice(delivery: Delivery, run: &Run, files: &Files) -> &'static [Option<Advice>] {
    use Advice::{AwaitPullRequest, Continue, Land, Pull, Settle, TakeCommits};

    let is_told = run.unfinished.contains(&Task::Follow);
    let is_unfinished = !run.unfinished.is_empty();

    match delivery {
        Delivery::Unpulled => &[Some(Pull)],
        Delivery::Unclear if files.branch.is_some() => &[Some(Settle)],
        Delivery::Unclear => &[None],
        Delivery::Unmerged => match (files.lacks_review, run.has_pull_request) {
            (true, _) if is_told => &[Some(TakeCommits), Some(Continue)],
            (true, true) => &[Some(TakeCommits), Some(AwaitPullRequest)],
            (true, false) => &[Some(TakeCommits)],
            _ if is_told => &[Some(Continue)],
            _ if is_unfinished => &[Some(Continue), Some(Land)],
            // Waiting would get the pull request merged without the latest work.
            (false, true) if files.branch != files.pushed => &[Some(Land)],
            (false, true) => &[Some(AwaitPullRequest)],
            (false, false) => &[Some(Land)],
        },
        Delivery::Merged if !is_unfinished => &[None],
        _ => &[None, Some(Continue)],
    }
}

fn list_right_fates(task: Task, delivery: Delivery, run: &Run, files: &Files) -> Vec<Fate> {
    if run.unfinished.contains(&task) {
        return vec![Fate::Unfinished];
    }
    if run.dropped.contains(&task) {
        return vec![Fate::Dropped];
    }

    let is_on_base = files.base.contains_key(&task);
    let is_on_its_way = files.branch.as_ref().unwrap_or(&files.upstream).contains_key(&task);
    let is_changed = run.is_changed_by_hand(task);

    let mut fates = match delivery {
        // The base has one version of its work, and the branch may have another.
        Delivery::Unclear if is_on_base && is_changed => vec![Fate::OnBase, Fate::OnBranch],
        _ if is_on_base => vec![Fate::OnBase],
        // A reviewer has rejected it, but the local branch still has it.
        Delivery::Unpulled | Delivery::Unclear
            if is_on_its_way && is_changed && !files.upstream.contains_key(&task) =>
        {
            vec![Fate::OnBranch, Fate::Removed]
        }
        Delivery::Unmerged | Delivery::Unpulled | Delivery::Unclear if is_on_its_way => vec![Fate::OnBranch],
        _ if run.is_landed => vec![Fate::Removed, Fate::Dropped],
        _ => vec![Fate::Removed],
    };
    if is_changed {
        fates.push(Fate::ChangedByHand);
    }
    fates
}

/// Lists whatever a successful `land` got wrong, given the report from before it, and what it printed.
pub(super) fn judge_landing(report: &Report, before: &Files, after: &Files, printed: &str) -> Vec<String> {
    let mut faults = Vec::new();

    let mut wanted = before.base.clone();
    wanted.extend(before.branch.clone().unwrap_or_default());
    if after.base != wanted {
        faults.push(format!(
            "false success: the base has {:?}, instead of {wanted:?}",
            after.base
        ));
    }
    if after.checked_out != before.checked_out {
        faults.push("`land` left the person on another branch".to_owned());
    }
    if before.lacks_review {
        faults.push("false success: `land` left out the reviewer's commit".to_owned());
    }

    for row in report
        .tasks
        .iter()
        .filter(|row| before.open_items.contains(&row.task()))
    {
        let task = row.task();
        let fate = row.fate();

        let is_done = after.base.contains_key(&task) && fate != Fate::ChangedByHand;
        match (is_done, after.open_items.contains(&task)) {
            (true, true) => faults.push(format!("`land` left {task:?} open")),
            (false, false) => faults.push(format!("false success: `land` ticked {task:?}, which was {fate:?}")),
            _ => {}
        }
        if matches!(fate, Fate::ChangedByHand | Fate::Removed) && !printed.contains(&task.name()) {
            faults.push(format!("`land` didn't name {task:?}, which was {fate:?}"));
        }
    }
    faults
}
