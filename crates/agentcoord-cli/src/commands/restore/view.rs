//! How `restore` shows what has vanished, and what it has done.

use agentcoord::settings::Settings;
use agentcoord_commit::to_argument;
use agentcoord_git::RepoPath;
use agentcoord_snapshots::{Outcome, Restoration, RestoreRequest, RestoredFile};
use agentcoord_util::escape::quote_path;
use agentcoord_views::clock::ago;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::losses::LossView;
use agentcoord_views::output::text::count;
use agentcoord_views::output::{Grid, Page, Render, Tone, items};
use serde::Serialize;

const MAX_ROWS: usize = 50;
const MAX_OTHER_ROWS: usize = 15;

#[derive(Debug, Serialize)]
pub(super) struct Listing {
    pub(super) items: Vec<LossView>,
    /// The calls that have removed or replaced files, but don't seem to have lost any work.
    pub(super) other_calls: Vec<LossView>,
    /// The argument of `--history`.
    #[serde(skip)]
    pub(super) history_of: Option<String>,
    #[serde(skip)]
    pub(super) has_legacy_copies: bool,
}

impl Render for Listing {
    fn table(&self, page: &mut Page) {
        if self.items.is_empty() && self.history_of.is_some() {
            page.line("No earlier versions have been saved.");
        } else if self.items.is_empty() {
            page.line("No uncommitted work is known to have vanished.");
        } else {
            page.grid(tabulate(&self.items), MAX_ROWS, "add --json to see them all");
        }

        if !self.other_calls.is_empty() {
            page.gap();
            page.line("These calls changed files without any known loss, and can be reverted too:");
            page.grid(
                tabulate(&self.other_calls),
                MAX_OTHER_ROWS,
                "add --json to see them all",
            );
        }

        if !self.items.is_empty() || !self.other_calls.is_empty() {
            page.gap();
            // An ID may stand for other files too, which a file's history doesn't show.
            let command = format!(
                "agentcoord restore ID {}",
                self.history_of.as_deref().unwrap_or("[PATH...]")
            );
            page.hint("see what would change", &format!("{command} --diff"));
            page.hint("bring it back", &command);
            page.hint("bring it back without merging", &format!("{command} --overwrite"));
        }

        if self.history_of.is_none() {
            page.hint("list every version of a file", "agentcoord restore --history PATH");
        }
        if self.has_legacy_copies {
            page.hint(
                "list an earlier release's copies, for `git restore --source COPY FILE`",
                "git for-each-ref refs/agentcoord/discarded",
            );
        }
    }

    items!(|item| item.id.clone());
}

fn tabulate(items: &[LossView]) -> Grid {
    let mut grid = Grid::new(["ID", "WHEN", "FILES", "WHOSE", "RUNNING"]).prose(["FILES", "RUNNING"]);
    for item in items {
        let cells = [
            item.id.clone(),
            ago(item.at),
            item.summarize_files(),
            item.summarize_owners(),
            item.summarize_running(),
        ];
        grid.row(Tone::Plain, cells);
    }
    grid
}

#[derive(Debug, Serialize)]
pub(super) struct Deleted {
    /// The file or directory whose copies have been deleted, or `null` for all of them.
    path: Option<String>,
    #[serde(skip)]
    are_snapshots_on: bool,
}

impl Deleted {
    pub(super) fn new(path: Option<&RepoPath>, are_snapshots_on: bool) -> Self {
        Self {
            path: path.map(ToString::to_string),
            are_snapshots_on,
        }
    }
}

impl Render for Deleted {
    fn table(&self, page: &mut Page) {
        match self.path.as_deref() {
            None | Some("") => page.line("All copies have been deleted."),
            Some(path) => page.line(format!("No copies of {path} are left.")),
        }
        if self.are_snapshots_on {
            page.line("If a file is still here, it's saved again before a call that would destroy it.");
        }
    }
}

#[derive(Debug, Serialize)]
pub(super) struct Dismissed {
    id: String,
    dismissed: Vec<String>,
}

impl Dismissed {
    pub(super) fn new(id: String, files: &[RepoPath]) -> Self {
        let dismissed = files.iter().map(ToString::to_string).collect();
        Self { id, dismissed }
    }
}

impl Render for Dismissed {
    fn table(&self, page: &mut Page) {
        page.line(format!("Dismissed {}.", count(self.dismissed.len() as u64, "file")));
        page.hint("if you change your mind", &format!("agentcoord restore {}", self.id));
    }
}

#[derive(Debug, Serialize)]
pub(super) struct Restored {
    id: String,
    checkout: String,
    files: Vec<FileView>,
    /// The ID that undoes it.
    undo: Option<String>,
    #[serde(skip)]
    is_dry_run: bool,
    #[serde(skip)]
    overwrites: bool,
    #[serde(skip)]
    is_elsewhere: bool,
    #[serde(skip)]
    missing_submodules: Vec<String>,
}

#[derive(Debug, Serialize)]
struct FileView {
    path: String,
    outcome: &'static str,
    /// How many lines have gone that were neither in the saved version nor in its commit.
    removed_lines: usize,
    /// Where the saved version has gone after a conflict.
    #[serde(skip_serializing_if = "Option::is_none")]
    copy: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    diff: Option<String>,
    #[serde(skip)]
    result: Outcome,
    /// The path under which it was saved, as that would be typed.
    #[serde(skip)]
    argument: String,
}

impl Restored {
    pub(super) fn new(id: String, restoration: Restoration, request: &RestoreRequest, settings: &Settings) -> Self {
        let Restoration {
            root,
            files,
            missing_submodules,
            undo_id,
        } = restoration;
        let is_elsewhere = root != settings.root;
        let view = |file: RestoredFile| {
            let argument = if is_elsewhere {
                quote_path(file.saved_path.under(&root).as_os_str().as_encoded_bytes())
            } else {
                to_argument(&root, &settings.cwd, &file.saved_path)
            };
            FileView::new(file, argument)
        };

        Self {
            id,
            checkout: root.display().to_string(),
            files: files.into_iter().map(view).collect(),
            undo: undo_id,
            is_dry_run: request.is_dry_run,
            overwrites: request.overwrites,
            is_elsewhere,
            missing_submodules: missing_submodules.iter().map(ToString::to_string).collect(),
        }
    }

    fn list_arguments(&self, is_wanted: fn(&FileView) -> bool) -> Vec<&str> {
        let files = self.files.iter().filter(|file| is_wanted(file));
        files.map(|file| file.argument.as_str()).collect()
    }
}

impl FileView {
    fn new(file: RestoredFile, argument: String) -> Self {
        let (outcome, copy, error) = match &file.outcome {
            Outcome::Restored => ("restored", None, None),
            Outcome::Replaced => ("replaced", None, None),
            Outcome::Merged => ("merged", None, None),
            Outcome::Removed => ("removed", None, None),
            Outcome::Unchanged | Outcome::Included => ("unchanged", None, None),
            Outcome::Beside(copy) => ("conflict", Some(copy.to_string()), None),
            Outcome::Kept => ("kept", None, None),
            Outcome::Failed(error) => ("failed", None, Some(error.clone())),
        };

        Self {
            path: file.path.to_string(),
            outcome,
            removed_lines: file.removed_lines,
            copy,
            error,
            diff: file.diff,
            result: file.outcome,
            argument,
        }
    }

    fn is_conflict(&self) -> bool {
        matches!(self.result, Outcome::Beside(_))
    }

    fn describe(&self, is_dry_run: bool) -> (Tone, String) {
        let path = &self.path;
        let verb = |done: &'static str, planned: &'static str| if is_dry_run { planned } else { done };
        let restored = verb("Restored", "Would restore");

        match &self.result {
            Outcome::Restored => (Tone::Plain, format!("{restored} {path}")),
            Outcome::Replaced => (Tone::Plain, format!("{restored} {path}, in place of a newer version")),
            Outcome::Merged => (
                Tone::Plain,
                format!("{restored} {path} by merging it with newer changes"),
            ),
            Outcome::Removed => (Tone::Plain, format!("{} {path}", verb("Removed", "Would remove"))),
            Outcome::Unchanged => (Tone::Plain, format!("Nothing to restore in {path}")),
            Outcome::Included => (
                Tone::Plain,
                format!("{path} already has that work, as well as newer changes"),
            ),
            Outcome::Beside(copy) => {
                let goes = verb("is in", "would go in");
                let line = format!("{path} conflicts with what's there now, so the saved version {goes} {copy}");
                (Tone::Warn, line)
            }
            Outcome::Kept => (Tone::Plain, format!("{path} stays, so that its content isn't lost")),
            Outcome::Failed(error) => (Tone::Bad, format!("Could not restore {path}: {error}")),
        }
    }
}

impl Render for Restored {
    fn table(&self, page: &mut Page) {
        if self.is_elsewhere {
            page.line(format!("In {}:", self.checkout));
        }
        for file in &self.files {
            let (tone, line) = file.describe(self.is_dry_run);
            page.toned(tone, line);
            if file.removed_lines > 0 {
                let lines = count(file.removed_lines as u64, "newer line");
                let verb = if self.is_dry_run {
                    "would also take"
                } else {
                    "also took"
                };
                page.toned(Tone::Warn, format!("  That {verb} back {lines}."));
            }
            if let Some(diff) = file.diff.as_ref().filter(|diff| !diff.is_empty()) {
                page.diff(diff, 0);
                page.gap();
            }
        }

        for dir in &self.missing_submodules {
            let warning = format!(
                "The submodule {dir} isn't checked out. `git submodule update --init` overwrites its files, so run this \
                 command again afterward."
            );
            page.toned(Tone::Warn, warning);
        }
        let combined =
            self.list_arguments(|file| matches!(file.result, Outcome::Merged | Outcome::Included | Outcome::Kept));
        if !combined.is_empty() && !self.overwrites {
            let command = format!("agentcoord restore {} {} --overwrite", self.id, combined.join(" "));
            page.hint("drop the newer changes", &command);
        }

        let conflicts = self.list_arguments(FileView::is_conflict);
        if !conflicts.is_empty() {
            let command = format!("agentcoord restore {} {}", self.id, conflicts.join(" "));
            page.hint("once you've merged by hand", &format!("{command} --dismiss"));
            if !self.overwrites {
                page.hint("replace the later edits instead", &format!("{command} --overwrite"));
            }
        }
        if let Some(undo) = &self.undo {
            if self.files.iter().any(|file| file.removed_lines > 0) {
                page.hint("see those lines", &format!("agentcoord restore {undo} --diff"));
            }
            page.hint("undo", &format!("agentcoord restore {undo}"));
        }
    }

    fn ids(&self) -> Vec<String> {
        self.undo.iter().cloned().collect()
    }

    fn exit(&self) -> Exit {
        if self.files.iter().any(|file| file.error.is_some()) {
            Exit::Failed
        } else if !self.is_dry_run && self.files.iter().any(FileView::is_conflict) {
            Exit::Conflict
        } else {
            Exit::Done
        }
    }
}
