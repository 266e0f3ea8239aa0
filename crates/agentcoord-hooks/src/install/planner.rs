//! Works out which files have to change to install or remove AgentCoord's configuration.

use std::fs;
use std::path::{MAIN_SEPARATOR, Path};

use agentcoord::internal::Workspace;
use agentcoord::settings::REPOSITORY_FILE;
use agentcoord_git::Git;

use super::edit::{
    AllowRules, CommandSetting, Edit, ExcludeLines, JsonHooks, JsonServer, PreCommitLines, TomlServer, WholeFile,
};
use super::error::ConfigError;
use super::file_change::{ChangeKind, Consumer, Edited, FileChange, Skipped, read_config};
use super::git_hook::GitHook;
use super::plan::Plan;
use super::project_commands::{ProjectCommand, find_installed_commands};
use super::worktree_base::advise_on_new_worktrees;
use crate::integrations::{HookConfig, Integration, JsonHookConfig, McpConfig};

/// Claude Code's settings for one person in one repository.
const LOCAL_SETTINGS_FILE: &str = ".claude/settings.local.json";

/// Plans to set up these coding agents and the git hook, and to add `commands` to the repository's settings.
pub fn plan_install(workspace: &Workspace, integrations: &[&'static Integration], commands: &[ProjectCommand]) -> Plan {
    let mut plan = Planner::new(workspace, Action::Install).plan_all(integrations, commands);
    plan.new_commands = commands.to_vec();
    plan
}

/// Plans to write what the hooks and the MCP server need. Unlike [`plan_install`], this grants no permissions.
pub fn plan_repair(workspace: &Workspace, integrations: &[&'static Integration]) -> Plan {
    let mut planner = Planner::new(workspace, Action::Install);
    planner.plan_essentials(integrations);
    planner.plan
}

/// Adds the lock check to the hooks in the git directory. Hooks elsewhere may be tracked, so they're left to `init`.
pub(crate) fn restore_git_hooks(workspace: &Workspace) {
    let Some(git_dir) = &workspace.git_dir else { return };

    let mut planner = Planner::new(workspace, Action::Install);
    planner.plan_git_hook();
    planner.plan.files.retain(|change| change.path.starts_with(git_dir));
    planner.plan.write_files();
}

/// Plans to remove what was installed for these coding agents, along with the git hook and the detected commands.
pub fn plan_removal(workspace: &Workspace, integrations: &[&'static Integration]) -> Plan {
    let commands = find_installed_commands(&workspace.root);

    let mut plan = Planner::new(workspace, Action::Remove).plan_all(integrations, &commands);
    plan.files.retain(FileChange::is_changed);
    plan
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Install,
    Remove,
}

/// Builds a [`Plan`]. Several edits can go to the same file, each starting from the result of the last.
struct Planner<'a> {
    root: &'a Path,
    action: Action,
    plan: Plan,
}

impl<'a> Planner<'a> {
    fn new(workspace: &'a Workspace, action: Action) -> Self {
        let plan = Plan {
            workspace: workspace.clone(),
            files: Vec::new(),
            skipped: Vec::new(),
            edited: Vec::new(),
            new_commands: Vec::new(),
        };
        Self {
            root: &workspace.root,
            action,
            plan,
        }
    }

    fn plan_all(mut self, integrations: &[&'static Integration], commands: &[ProjectCommand]) -> Plan {
        self.plan_essentials(integrations);
        if integrations.iter().any(|integration| integration.name == "claude-code") {
            self.plan_allow_rules();
        }
        for command in commands {
            self.plan_setting(command);
        }
        self.plan
    }

    fn plan_essentials(&mut self, integrations: &[&'static Integration]) {
        for integration in integrations {
            self.plan_hooks(integration);
            self.plan_mcp_server(integration);
        }
        self.plan_git_hook();
    }

    fn plan_allow_rules(&mut self) {
        let Some(change) = self.plan_edit(LOCAL_SETTINGS_FILE, Consumer::Permissions, &AllowRules) else {
            return;
        };
        let is_deleted = change.is_deleted();

        let changes_exclusion = match self.action {
            // If git fails, there are no commits to keep the file out of.
            Action::Install => {
                let check = Git::at(self.root).command(["check-ignore", LOCAL_SETTINGS_FILE]);
                matches!(check.run_optional(), Ok(None))
            }
            // A file that still has the person's own settings must stay ignored.
            Action::Remove => is_deleted,
        };
        if changes_exclusion && let Some(git_dir) = &self.plan.workspace.git_dir {
            let file = self.display_path(&git_dir.join("info/exclude"));
            self.plan_edit(&file, Consumer::Permissions, &ExcludeLines);
        }
    }

    fn plan_setting(&mut self, command: &ProjectCommand) {
        let edit = CommandSetting::new(command.key, &command.line);
        let is_present = || read_config(&self.root.join(REPOSITORY_FILE)).is_ok_and(|text| edit.is_present_in(&text));

        match self.action {
            // The user has added this setting on their own.
            Action::Remove if !is_present() => {}
            Action::Remove if !command.is_generated(self.root) => {
                self.note_edited(REPOSITORY_FILE, Consumer::Try, &edit);
            }
            _ => {
                self.plan_edit(REPOSITORY_FILE, Consumer::Try, &edit);
            }
        }
    }

    fn plan_hooks(&mut self, integration: &'static Integration) {
        match &integration.hooks {
            HookConfig::Json(config) => match self.check_for_competing_hooks(integration, config) {
                Ok(()) => self.plan_hook_file(config.file, integration, &JsonHooks::new(integration, config)),
                Err(reason) => self.skip(config.file, Consumer::CodingAgent(integration), reason),
            },
            HookConfig::Files(files) => {
                for file in *files {
                    let edit = WholeFile::new(integration, file);
                    self.plan_hook_file(file.path, integration, &edit);

                    let text = read_config(&self.root.join(file.path));
                    if self.action == Action::Install && text.is_ok_and(|text| edit.is_edited_plugin(&text)) {
                        self.note_edited(file.path, Consumer::CodingAgent(integration), &edit);
                    }
                }
            }
        }
    }

    /// Fails if the user has hooks in another file, so that either theirs or ours would be ignored.
    fn check_for_competing_hooks(&self, integration: &Integration, config: &JsonHookConfig) -> Result<(), ConfigError> {
        // A file that can't be read or parsed doesn't define any hooks.
        if self.action == Action::Install
            && let Some(other) = &config.competing_file
            && let Ok(text) = read_config(&self.root.join(other.path))
            && let Ok(table) = text.parse::<toml::Table>()
            && table.contains_key(other.key)
        {
            return Err(ConfigError::CompetingHooks {
                other_file: other.path,
                coding_agent: integration.title,
            });
        }
        Ok(())
    }

    fn plan_hook_file(&mut self, file: &str, integration: &'static Integration, edit: &dyn Edit) {
        let is_install = self.action == Action::Install;
        let root = self.root;

        if let Some(change) = self.plan_edit(file, Consumer::CodingAgent(integration), edit)
            && is_install
        {
            if let Some(advice) = integration.advice {
                change.next_steps.push(format!("{}: {advice}", integration.title));
            }
            change
                .next_steps
                .extend(advise_on_new_worktrees(root, integration).map(str::to_owned));
        }
    }

    fn plan_mcp_server(&mut self, integration: &'static Integration) {
        let consumer = Consumer::CodingAgent(integration);

        match integration.mcp {
            Some(McpConfig::Json { files, key, server }) => {
                let files = match self.action {
                    Action::Install => &[self.choose_file(files)],
                    Action::Remove => files,
                };
                for file in files {
                    self.plan_edit(file, consumer, &JsonServer::new(key, server));
                }
            }
            Some(McpConfig::Toml { file }) => {
                self.plan_edit(file, consumer, &TomlServer);
            }
            None => {}
        }
    }

    /// Chooses among the names that a file can have. The coding agent merges them all, so an existing one is best.
    fn choose_file(&self, names: &[&'static str]) -> &'static str {
        let read = |name: &str| read_config(&self.root.join(name));

        names
            .iter()
            .find(|name| read(name).is_ok_and(|text| text.contains("agentcoord")))
            .or_else(|| names.iter().find(|name| read(name).is_ok()))
            .unwrap_or(&names[0])
    }

    fn plan_git_hook(&mut self) {
        let Some(hook) = GitHook::locate(&self.plan.workspace) else {
            return;
        };

        let files = match self.action {
            Action::Install => match hook.check_usable() {
                Ok(()) => hook.files_to_install(),
                Err(reason) => return self.skip(&self.display_path(&hook.script), Consumer::Git, reason),
            },
            Action::Remove => hook.installed_files(),
        };
        for file in files {
            self.plan_edit(&self.display_path(&file), Consumer::Git, &PreCommitLines);
        }
    }

    /// Formats a path like the other files in a plan: relative to the root, with forward slashes.
    fn display_path(&self, path: &Path) -> String {
        let relative = path.strip_prefix(self.root).unwrap_or(path);
        relative.to_string_lossy().replace(MAIN_SEPARATOR, "/")
    }

    /// Adds an edit to the plan. Returns `None` if there's nothing to remove, or the file had to be skipped.
    fn plan_edit(&mut self, file: &str, consumer: Consumer, edit: &dyn Edit) -> Option<&mut FileChange> {
        // A file without our part has nothing to remove, so it doesn't even have to be valid.
        let is_relevant = |text: String| text.contains("agentcoord") || edit.is_present_in(&text);
        if self.action == Action::Remove && !fs::read_to_string(self.root.join(file)).is_ok_and(is_relevant) {
            return None;
        }

        match self.try_edit(file, edit) {
            Ok(index) => {
                let rest = self.plan.files[index].new_text.as_deref();
                if self.action == Action::Remove && rest.is_some_and(|text| edit.is_present_in(text)) {
                    self.note_edited(file, consumer, edit);
                }

                let change = &mut self.plan.files[index];
                change.add_consumer(consumer, edit.command());
                if self.action == Action::Install {
                    change.lines.extend(edit.line());
                }
                Some(change)
            }
            Err(reason) => {
                self.skip(file, consumer, reason);
                None
            }
        }
    }

    /// Edits a file's planned text, and returns its index in the plan. If that fails, the plan stays as it was.
    fn try_edit(&mut self, file: &str, edit: &dyn Edit) -> Result<usize, ConfigError> {
        // A link could lead out of the repository.
        let path = self.plan.workspace.within(&self.root.join(file));
        let path = path.ok_or(ConfigError::OutsideRepository)?;

        let files = &mut self.plan.files;
        if let Some(index) = files.iter().position(|change| change.path == path) {
            edit_planned_text(&mut files[index], self.action, edit)?;
            return Ok(index);
        }

        let mut change = FileChange::read(file, path)?;
        edit_planned_text(&mut change, self.action, edit)?;
        files.push(change);
        Ok(files.len() - 1)
    }

    fn note_edited(&mut self, file: &str, consumer: Consumer, edit: &dyn Edit) {
        self.plan.edited.push(Edited {
            file: file.to_owned(),
            consumer,
            command: edit.command(),
        });
    }

    fn skip(&mut self, file: &str, consumer: Consumer, reason: ConfigError) {
        self.plan.skip(Skipped {
            file: file.to_owned(),
            consumer,
            reason,
        });
    }
}

fn edit_planned_text(change: &mut FileChange, action: Action, edit: &dyn Edit) -> Result<(), ConfigError> {
    change.new_text = match (action, change.new_text.as_deref()) {
        (Action::Install, text) => Some(edit.add_to(text)?),
        (Action::Remove, Some(text)) => edit.remove_from(text)?,
        (Action::Remove, None) => None,
    };

    change.kind = match action {
        _ if change.new_text == change.old_text => ChangeKind::None,
        Action::Remove => ChangeKind::Remove,
        Action::Install if change.old_text.is_none() => ChangeKind::Create,
        Action::Install => ChangeKind::Extend,
    };
    Ok(())
}

#[cfg(test)]
mod tests {
    use agentcoord::settings::Settings;
    use agentcoord_system::files::real;
    use agentcoord_util::environment::Environment;
    use tempfile::TempDir;

    use super::*;
    use crate::integrations::INTEGRATIONS;

    fn empty_workspace() -> (TempDir, Workspace) {
        let dir = tempfile::tempdir().expect("a directory");
        let root = real(dir.path()).expect("a real path");
        // Removal also deletes the directories that it leaves empty.
        fs::write(root.join("README"), "").expect("a file");

        let workspace = Workspace::new(&root, None, root.join("state"));
        (dir, workspace)
    }

    fn apply(plan: Plan) -> crate::install::Report {
        plan.apply(&Settings::without_workspace(&Environment::default()))
    }

    #[test]
    fn only_applying_writes_and_removal_leaves_nothing_behind() {
        let (_dir, workspace) = empty_workspace();
        let all: Vec<_> = INTEGRATIONS.iter().collect();
        let count_entries = || fs::read_dir(&workspace.root).expect("a directory").count();

        assert!(plan_install(&workspace, &all, &[]).has_changes());
        assert_eq!(count_entries(), 1);

        assert!(apply(plan_install(&workspace, &all, &[])).written);
        assert!(!plan_install(&workspace, &all, &[]).has_changes());

        assert!(apply(plan_removal(&workspace, &all)).written);
        assert_eq!(count_entries(), 1);
    }

    #[test]
    fn setup_is_removed_whatever_has_become_of_the_lockfiles() {
        let (_dir, workspace) = empty_workspace();
        let setup = ProjectCommand {
            key: agentcoord::settings::keys::SETUP,
            line: "npm ci && uv sync --locked".to_owned(),
        };
        apply(plan_install(&workspace, &[], &[setup]));
        assert!(workspace.root.join(REPOSITORY_FILE).exists());

        let report = apply(plan_removal(&workspace, &[]));

        assert!(!workspace.root.join(REPOSITORY_FILE).exists());
        assert_eq!(report.edited, []);
    }

    #[test]
    fn file_saved_after_planning_is_skipped_and_the_rest_are_written() {
        let (_dir, workspace) = empty_workspace();
        let claude = Integration::find("claude-code").expect("an integration");
        let plan = plan_install(&workspace, &[claude], &[]);
        fs::write(workspace.root.join(".mcp.json"), "{}").expect("a file");

        let report = apply(plan);

        let expected = Skipped {
            file: ".mcp.json".to_owned(),
            consumer: Consumer::CodingAgent(claude),
            reason: ConfigError::ChangedSincePlanned,
        };
        assert!(report.skipped.contains(&expected), "{report:?}");
        assert!(workspace.root.join(".claude/settings.json").exists());
    }
}
