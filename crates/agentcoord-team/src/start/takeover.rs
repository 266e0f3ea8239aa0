//! Keeps a new plan out of the last plan's pull request. Plans in the same file share a branch, which a push would change.

use std::path::{Path, PathBuf};

use agentcoord_land::LandContext;
use agentcoord_system::quote::shell_quote;

use super::survey::Survey;
use crate::error::{Result, TeamError};
use crate::plan::measure_turnover;
use crate::state::{Delivery, find_upstream};
use crate::team::Team;

impl Team {
    /// Fails if the plan is new, and the target has an open pull request. Returns a warning if it may have one.
    pub(super) fn guard_pull_request(&self, context: LandContext<'_>, survey: &Survey) -> Result<Option<String>> {
        let Survey { record, state, .. } = survey;
        let branch = &self.target;
        let (Some(file), Some(plan)) = (self.work.file(), &self.options.plan) else {
            return Ok(None);
        };
        let wants_to_join = self.options.onto.is_some() && !self.options.starts_over;
        let is_merged = matches!(state.delivery, Delivery::Merged | Delivery::Unpulled) && state.pull_request.is_none();
        if wants_to_join || is_merged || !measure_turnover(record, survey.saved_plan(), file).is_new_plan() {
            return Ok(None);
        }

        if let Some(link) = context.confirm_open_pull_request(branch)? {
            let path = self.settings.root.join(plan);
            let quote =
                |path: &Path| shell_quote(&path.strip_prefix(&self.settings.cwd).unwrap_or(path).to_string_lossy());
            let spare = quote(&find_free_path(&path));
            let path = quote(&path);
            let mut command = format!("mv {path} {spare}");
            // A reviewer may ask for changes, and the last run can only continue with its own plan.
            if let Some(saved) = survey.saved_plan() {
                let text = format!("{}\n", saved.to_text().trim_end());
                let blob = self.refs.git().write_blob(text.as_bytes())?;
                command += &format!(" && git show {} > {path}", blob.short());
            }
            return Err(TeamError::PullRequestTaken {
                branch: branch.clone(),
                link,
                command,
                spare,
            });
        }

        match (find_upstream(&self.refs, branch)?, &survey.base) {
            (Some(pushed), Some(base)) if !self.refs.is_merged(&pushed.commit, &base.commit)? => Ok(Some(format!(
                "{branch} has been pushed for an earlier plan, so this one would take over any pull request that's \
                 open for it; to keep them apart, give this plan another file name"
            ))),
            _ => Ok(None),
        }
    }
}

/// Numbers a file, as in `PLAN-2.md`.
fn find_free_path(path: &Path) -> PathBuf {
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    let extension = path.extension().unwrap_or("md".as_ref()).to_string_lossy();
    let mut paths = (2..u32::MAX).map(|number| path.with_file_name(format!("{stem}-{number}.{extension}")));
    paths.find(|path| !path.exists()).unwrap_or_default()
}
