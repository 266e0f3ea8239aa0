//! `tasks`: the task queue. Agents claim tasks, work on them, and report the outcome.

mod add;
mod assign;
mod cancel;
mod claim;
mod done;
mod edit;
mod extend;
mod fail;
mod fields;
mod find;
mod follow;
mod graph;
mod import;
pub(crate) mod limiters;
mod list;
mod pause;
mod progress;
mod release;
mod resume;
mod retry;
mod schedule;
pub(crate) mod schedules;
mod send;
pub(crate) mod show;
mod start;
mod tick;
mod unschedule;
pub(crate) mod view;
mod wait;
mod work;

super::noun! {
    /// The `tasks` subcommands.
    enum Verb {
        /// List tasks by state, then in the order they'll be claimed
        #[command(visible_alias = "ls")]
        List(list),
        /// Add a task to the queue
        Add(add),
        /// Import tasks from a Markdown plan, GitHub issues or JSON
        Import(import),
        /// Check off completed tasks in the plan they came from
        Tick(tick),
        /// Show task dependencies and overall progress
        Graph(graph),
        /// Claim the next task, or a specific one
        Claim(claim),
        /// Mark a claimed task as started
        Start(start),
        /// Report progress on a task
        Progress(progress),
        /// Extend a claim before it expires
        Extend(extend),
        /// Complete a task
        Done(done),
        /// Report that an attempt has failed
        Fail(fail),
        /// Return a claimed task to the queue, or snooze it. A person can do this for any agent's task
        Release(release),
        /// Assign a task to an agent, even if another agent has claimed it (people only)
        Assign(assign),
        /// Change a task's title, description, priority or tags
        Edit(edit),
        /// Cancel a task, even if it's claimed or has failed
        Cancel(cancel),
        /// Requeue tasks that failed, were cancelled or ran out of attempts, and reset their attempt counts
        Retry(retry),
        /// Keep tasks from starting: all of them, or those with a tag or in a group. Running tasks finish
        Pause(pause),
        /// Let paused tasks start again, in their old order
        Resume(resume),
        /// Send a message to a workflow, for its handler to receive
        Send(send),
        /// Show a task, or watch what its agent is doing
        Show(show),
        /// Find the newest task that was added with a key
        Find(find),
        /// Wait for tasks to finish, and print their results
        Wait(wait),
        /// Run a command for each task in the queue, until stopped
        Work(work),
        /// Add a task whenever a cron expression matches, until stopped
        Schedule(schedule),
        /// List schedules, with their last and next runs
        Schedules(schedules),
        /// Stop a schedule in every process that runs it
        Unschedule(unschedule),
        /// List the rate limiters that are in use, and whether calls are waiting for them
        Limiters(limiters),
    }
}
