//! Plays out one landing: runs `land`, causes the planned trouble, reacts as an agent would, and consults the oracle.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;

use super::editor;
use super::generator::{Activity, Plan, Reaction, Trouble};
use super::git::Repo;
use super::model::{self, Change};
use super::oracle::{self, Snapshot, Tips, Verdict, require};
use super::sandbox::Exit;
use super::world::World;

/// More runs of `land` than any branch has commits that could conflict.
const MAX_RUNS: usize = 30;

/// The untracked file that an untidy agent leaves behind.
const STRAY_FILE: &str = "conflict.orig";

/// What a test has seen, to show that it didn't pass by doing nothing.
#[derive(Debug, Default)]
pub(super) struct Tally {
    pub(super) landings: usize,
    pub(super) conflicts: usize,
    pub(super) failed_checks: usize,
    pub(super) kills: usize,
}

pub(super) fn run_landing(world: &mut World, plan: &Plan, tally: &mut Tally) -> Verdict {
    let failed = Landing::prepare(world, plan, tally).run()?;
    if failed.is_empty() || !plan.fixes_failed_check {
        return Ok(());
    }

    world.sandbox.record(&format!("Fix {failed:?} and land again"));
    for agent in &failed {
        world.fix_branch(*agent);
    }
    run_landing(
        world,
        &Plan {
            agents: failed,
            trouble: None,
            fixes_failed_check: false,
            ..plan.clone()
        },
        tally,
    )
}

struct Landing<'a> {
    world: &'a mut World,
    plan: &'a Plan,
    tally: &'a mut Tally,
    args: Vec<&'static str>,
    tips: Tips,
    person_before: Snapshot,
    agents_before: Vec<Snapshot>,
    /// The message of a commit that the first agent made during the check, which this run of `land` leaves behind.
    late_commit: Option<String>,
    /// The agents that have resolved a conflict.
    resolvers: BTreeSet<usize>,
    landed_paths: BTreeSet<OsString>,
}

impl<'a> Landing<'a> {
    fn prepare(world: &'a mut World, plan: &'a Plan, tally: &'a mut Tally) -> Self {
        world.has_squashed |= plan.squash;

        // `rebase.updateRefs` would drag this branch along.
        world
            .person
            .run(&["branch", "--force", "bookmark", &world.agents[plan.agents[0]].branch]);

        // Deleting a file undoes the landing that added it, which an agent has to announce.
        let mut args = Vec::from_iter(plan.squash.then_some("--squash"));
        let mut changes = plan.agents.iter().flat_map(|agent| &world.agents[*agent].pending);
        if changes.any(Change::deletes_file) {
            args.push("--allow-revert");
        }

        Self {
            args,
            tips: Tips::read(world),
            person_before: Snapshot::take(&world.person),
            agents_before: world
                .agents
                .iter()
                .map(|agent| Snapshot::take(&agent.checkout))
                .collect(),
            late_commit: None,
            resolvers: BTreeSet::new(),
            landed_paths: BTreeSet::new(),
            world,
            plan,
            tally,
        }
    }

    /// Returns the agents whose check failed.
    fn run(mut self) -> Result<Vec<usize>, String> {
        let bookmark = self.agents_before[self.plan.agents[0]].commit.clone();

        match self.plan.trouble {
            Some(Trouble::Before(activity)) => self.perform(activity),
            Some(Trouble::Kill { git_call, after_call }) => self.world.sandbox.arm_kill(git_call, after_call),
            Some(Trouble::DuringCheck(_)) | None => {}
        }

        let exits = self.land_together();
        self.judge(&exits)?;

        let mut failed = Vec::new();
        for (agent, exit) in exits {
            let exit = if exit == Exit::Conflict {
                self.handle_conflict(agent)?
            } else {
                exit
            };
            if exit == Exit::CheckFailed {
                failed.push(agent);
            }
        }

        self.tally.kills += usize::from(self.world.sandbox.has_killed());
        self.world.sandbox.disarm_kill();
        if self.world.sandbox.take_ended_merge() {
            self.person_before.operation = None;
        }

        require(self.world.person.resolve("bookmark") == bookmark, || {
            "an unrelated branch was moved".to_owned()
        })?;
        oracle::verify_branches(self.world)?;
        self.verify_person()?;
        self.verify_agents()?;

        self.restart_orphans();
        self.world.tidy_main_checkout();
        Ok(failed)
    }

    fn checkout(&self, agent: usize) -> Repo {
        self.world.agents[agent].checkout.clone()
    }

    fn perform(&mut self, activity: Activity) {
        let person = self.world.person.clone();
        self.world.sandbox.record(&format!("  {activity:?}"));

        match activity {
            Activity::AgentCommits(edit) => {
                let agent = self.plan.agents[0];
                self.world.commit_on_branch(agent, edit);
                self.late_commit = self.world.agents[agent]
                    .pending
                    .last()
                    .map(|change| change.message.clone());
                self.agents_before[agent] = Snapshot::take(&self.checkout(agent));
                return;
            }
            Activity::PersonCommits(edit) => {
                self.world.commit_on_main(edit);
                self.tips = Tips::read(self.world);
            }
            Activity::PersonEdits(file) => {
                self.world.editor.rewrite(&person, file);
                fs::write(person.dir.join("untracked-notes"), "ideas").unwrap();
            }
            Activity::PersonOpensMerge => {
                let side = person.run(&["commit-tree", "-p", "HEAD", "-m", "Side", "HEAD^{tree}"]);
                person.run(&["merge", "--no-ff", "--no-commit", &side]);
            }
        }
        self.person_before = Snapshot::take(&person);
    }

    /// Starts the first landing, queues the others behind its check, and waits for all of them.
    fn land_together(&mut self) -> Vec<(usize, Exit)> {
        let plan = self.plan;
        let sandbox = self.world.sandbox.clone();
        let args = self.args.clone();
        let mut exits: Vec<_> = plan.agents.iter().map(|agent| (*agent, Exit::Waiting)).collect();

        // A killed `land` could leave its check paused, so landings take turns when a kill is planned.
        let first = self.checkout(plan.agents[0]);
        let first_exit = if matches!(plan.trouble, Some(Trouble::Kill { .. })) {
            sandbox.land(&first, &args)
        } else {
            sandbox.land_with_pause(&first, &args, || {
                if let Some(Trouble::DuringCheck(activity)) = plan.trouble {
                    self.perform(activity);
                }
                for (agent, exit) in &mut exits[1..] {
                    let flags = self.choose_queue_flags(*agent);
                    *exit = sandbox.land(&self.checkout(*agent), &[&args[..], flags].concat());
                }
            })
        };
        exits[0].1 = self.recover(plan.agents[0], first_exit);

        for (agent, exit) in &mut exits[1..] {
            *exit = if *exit == Exit::Waiting {
                self.land(*agent)
            } else {
                self.recover(*agent, *exit)
            };
        }
        exits
    }

    /// Every other agent hands its branch off, unless it shares commits with another. The model would expect those to
    /// land with whichever branch gets through.
    fn choose_queue_flags(&self, agent: usize) -> &'static [&'static str] {
        let agents = &self.world.agents;
        let is_own = |change: &Change| agents[agent].pending.iter().any(|own| own.message == change.message);
        let mut others = self.plan.agents.iter().filter(|other| **other != agent);

        if agent % 2 == 1 && !others.any(|other| agents[*other].pending.iter().any(is_own)) {
            &["--no-wait"]
        } else {
            &["--wait", "0s"]
        }
    }

    fn land(&self, agent: usize) -> Exit {
        self.recover(agent, self.world.sandbox.land(&self.checkout(agent), &self.args))
    }

    /// Runs `land` again if it was killed, or if it refused because of something that the agent can clean up.
    fn recover(&self, agent: usize, mut exit: Exit) -> Exit {
        let sandbox = &self.world.sandbox;
        let checkout = self.checkout(agent);
        let stray_file = checkout.dir.join(STRAY_FILE);

        for _ in 0..3 {
            match (exit, checkout.find_open_operation()) {
                (Exit::Died, _) if sandbox.has_killed() => {}
                (Exit::Refused, _) if stray_file.exists() => fs::remove_file(&stray_file).unwrap(),
                (Exit::Refused, Some(operation)) if sandbox.has_killed() => {
                    sandbox.record(&format!("  git {operation} --abort"));
                    checkout.run(&[operation, "--abort"]);
                    checkout.update_submodule();
                }
                _ => break,
            }
            exit = sandbox.land(&checkout, &self.args);
        }
        exit
    }

    /// Resolves or aborts a conflict, and returns how the last run of `land` ended.
    fn handle_conflict(&mut self, agent: usize) -> Result<Exit, String> {
        let checkout = self.checkout(agent);
        let stray_file = checkout.dir.join(STRAY_FILE);
        let reaction = self.plan.on_conflict;

        for run in 0..MAX_RUNS {
            let operation = checkout
                .find_open_operation()
                .ok_or("a conflict left no rebase or merge to resolve")?;

            if reaction == Reaction::Abort {
                checkout.run(&[operation, "--abort"]);
                return Ok(Exit::Conflict);
            }
            if reaction != Reaction::RetryFirst || run > 0 {
                self.world.sandbox.record("  resolve and stage");
                editor::resolve_conflicts(&checkout, &self.world.agents[agent].pending);
                self.resolvers.insert(agent);
            }
            if reaction == Reaction::ResolveUntidily {
                fs::write(&stray_file, "backup").unwrap();
            }

            let exit = self.land(agent);
            self.judge(&[(agent, exit)])?;

            if stray_file.exists() {
                fs::remove_file(&stray_file).unwrap();
            }
            if exit != Exit::Conflict {
                return Ok(exit);
            }
        }
        Err("resolving a conflict makes no progress".to_owned())
    }

    /// Returns the changes that the agent asked to land.
    fn list_queued(&self, agent: usize) -> Vec<Change> {
        let mut changes = self.world.agents[agent].pending.clone();
        changes.retain(|change| Some(&change.message) != self.late_commit.as_ref());
        changes
    }

    /// Returns whether the exit code is justified by the branch and by main as it is now.
    fn is_justified(&self, agent: usize, exit: Exit) -> bool {
        let main = &self.world.main;
        let changes = self.list_queued(agent);

        match exit {
            Exit::Landed => true,
            Exit::CheckFailed => !model::passes_check(&model::apply_changes(main, &changes)),
            Exit::Conflict => {
                let updates = model::squash_changes(&changes);
                let edits_pruned_list = updates
                    .iter()
                    .any(|update| self.world.pruned_lists.contains(update.key.path()));
                edits_pruned_list || !model::find_overlaps(main, &changes).is_empty()
            }
            Exit::Refused => self.person_before.operation.is_some(),
            Exit::Waiting | Exit::Died | Exit::Other(_) => false,
        }
    }

    /// Updates the model with what `land` reported, and checks the reports and main against it.
    fn judge(&mut self, exits: &[(usize, Exit)]) -> Verdict {
        let mut unexplained = exits.to_vec();
        let mut kept_commits = Vec::new();
        let mut missed_conflict = None;

        for (agent, exit) in exits.iter().copied() {
            // A failure may be due to any state that main went through in the meantime.
            unexplained.retain(|(agent, exit)| !self.is_justified(*agent, *exit));
            self.tally.conflicts += usize::from(exit == Exit::Conflict);
            self.tally.failed_checks += usize::from(exit == Exit::CheckFailed);
            if exit != Exit::Landed {
                continue;
            }

            let changes = self.list_queued(agent);
            if !self.resolvers.contains(&agent) {
                missed_conflict = missed_conflict.or(model::find_conflict(&self.world.main, &changes));
            }

            // A commit may be dropped if main already has its effect.
            for change in changes.chunks(1) {
                if model::apply_changes(&self.world.main, change) != self.world.main {
                    kept_commits.extend_from_slice(change);
                }
                self.landed_paths
                    .extend(change[0].updates.iter().map(|update| update.key.path().to_owned()));
                self.world.record_landing(change, &self.tips.local);
            }
            self.tally.landings += usize::from(!changes.is_empty());
        }

        unexplained.retain(|(agent, exit)| !self.is_justified(*agent, *exit));
        require(unexplained.is_empty(), || {
            format!("`land` failed without a reason: {unexplained:?}")
        })?;
        require(missed_conflict.is_none(), || {
            format!("a conflict was decided without the agent: {missed_conflict:?}")
        })?;

        oracle::verify_main(self.world, &self.tips)?;
        oracle::verify_messages(self.world, &kept_commits)?;

        self.tips = Tips::read(self.world);
        self.late_commit = None;
        Ok(())
    }

    fn verify_person(&self) -> Verdict {
        let before = &self.person_before;
        let after = Snapshot::take(&self.world.person);

        let is_in_the_way = !before.unsaved.is_disjoint(&self.landed_paths);
        require(after.branch == before.branch || is_in_the_way, || {
            "the person was taken off main".to_owned()
        })?;
        require(before.operation.is_none() || after.commit == before.commit, || {
            "main moved under a merge".to_owned()
        })?;

        oracle::verify_checkout(&self.world.person, before, &after)
    }

    fn verify_agents(&mut self) -> Verdict {
        for (agent, before) in self.agents_before.iter().enumerate() {
            let checkout = self.checkout(agent);
            let after = Snapshot::take(&checkout);
            let has_moved = after.commit != before.commit;

            require(after.branch == before.branch, || {
                format!("an agent was taken off its branch, agent{agent}")
            })?;
            require(!has_moved || self.plan.agents.contains(&agent), || {
                format!("a bystander moved, agent{agent}")
            })?;
            oracle::verify_checkout(&checkout, before, &after)?;

            if self.plan.agents.contains(&agent) {
                checkout.update_submodule();
            }
            if has_moved {
                self.world.record_new_base(agent);
            }
        }
        Ok(())
    }

    /// A branch that was rebased but didn't land leaves the branches stacked on it with outdated copies of its
    /// commits. Nothing is promised about those, so their agents start again.
    fn restart_orphans(&mut self) {
        for resolver in &self.resolvers {
            let rebased = self.world.agents[*resolver].pending.clone();
            let is_rebased = |change: &Change| rebased.iter().any(|other| other.message == change.message);

            for agent in (0..self.world.agents.len()).filter(|agent| agent != resolver) {
                if self.world.agents[agent].pending.iter().any(is_rebased) {
                    self.world.restart_branch(agent);
                }
            }
        }
    }
}
