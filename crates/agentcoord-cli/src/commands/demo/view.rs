//! The demo's output.

use std::path::PathBuf;

use agentcoord_views::exit::Exit;
use agentcoord_views::output::{Page, Render, Tone};
use serde::Serialize;

/// What the agents did, and whether anything was lost.
#[derive(Debug, Serialize)]
pub(crate) struct View {
    /// The first one is the agent that crashed.
    pub(super) agents: Vec<Agent>,
    pub(super) tasks: usize,
    pub(super) files: usize,
    pub(super) seconds: f64,
    /// The time from the crash until the agent's lock and task were free.
    pub(super) recovered_after_ms: u64,
    pub(super) story: Vec<Scene>,
    pub(super) checks: Vec<Check>,
    pub(super) directory: PathBuf,
    /// Shell commands that show the workspace.
    pub(super) explore: Vec<String>,
    /// The command that serves its dashboard, if this build has one.
    pub(super) dashboard: Option<String>,
}

#[derive(Debug, Serialize)]
pub(super) struct Agent {
    pub(super) name: String,
    pub(super) edits: usize,
}

/// One line of the story.
#[derive(Debug, Serialize)]
pub(super) struct Scene {
    pub(super) step: &'static str,
    pub(super) text: String,
}

/// A guarantee, and whether it held.
#[derive(Debug, Serialize)]
pub(super) struct Check {
    pub(super) what: &'static str,
    pub(super) ok: bool,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        page.fields(self.story.iter().map(|scene| (scene.step, Some(scene.text.clone()))));

        page.gap();
        for Check { what, ok } in &self.checks {
            if *ok {
                page.toned(Tone::Added, format!("passed   {what}"));
            } else {
                page.toned(Tone::Bad, format!("FAILED   {what}"));
            }
        }

        if let Some(command) = &self.dashboard {
            page.gap();
            page.line("To see the result in the dashboard:");
            page.block(command, 2);
        }

        page.gap();
        page.line("The workspace is kept in a temporary directory until you delete it. To explore it:");
        page.block(self.explore.join("\n"), 2);
    }

    fn ids(&self) -> Vec<String> {
        vec![self.directory.display().to_string()]
    }

    fn exit(&self) -> Exit {
        if self.checks.iter().all(|check| check.ok) {
            Exit::Done
        } else {
            Exit::CheckFailed
        }
    }
}
