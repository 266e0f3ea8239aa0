//! `tasks`: the queue. Agents claim tasks, work on them, and report the outcome.

mod add;
mod assign;
mod cancel;
mod claim;
mod done;
mod edit;
mod extend;
mod fail;
mod import;
mod list;
pub(crate) mod listing;
mod outcome_view;
mod progress;
mod release;
mod retry;
mod show;
mod start;
pub(crate) mod view;
mod wait;
mod work;

super::noun! {
    /// What to do with tasks.
    enum Verb {
        /// List tasks by state, then in the order in which they are claimed
        List(list),
        /// Add a task to the queue
        Add(add),
        /// Add the tasks of a plan: Markdown, issues of GitHub, or JSON
        Import(import),
        /// Claim the next task, or a given one
        Claim(claim),
        /// Mark a claimed task as started
        Start(start),
        /// Report progress on a task
        Progress(progress),
        /// Extend the lease of a claim
        Extend(extend),
        /// Complete a task
        #[command(aliases = ["complete", "finish"])]
        Done(done),
        /// Report that an attempt has failed
        Fail(fail),
        /// Return a claimed task to the queue, or snooze it; people can release any agent's task
        Release(release),
        /// Give a task to an agent, also when another one has claimed it; for people only
        Assign(assign),
        /// Change a task's title, description, priority or tags
        Edit(edit),
        /// Cancel a task, even a claimed one, or give up one that has failed
        #[command(aliases = ["delete", "remove", "rm"])]
        Cancel(cancel),
        /// Queue a failed, cancelled or dead task again, with a fresh attempt count
        #[command(aliases = ["redrive"])]
        Retry(retry),
        /// Show a task with its long texts
        Show(show),
        /// Wait for tasks to end, and print their results
        Wait(wait),
        /// Run a command for each task, until stopped
        Work(work),
    }
}
