//! Collects the uncommitted files beside a plan, such as the `design.md` that a tool has written with a `tasks.md`.

use agentcoord_git::{Checkout, RepoPath};

use crate::error::Result;

/// Every turn gets its own copies, so they have to be small.
const MAX_FILES: usize = 100;
const MAX_TOTAL_BYTES: u64 = 10 << 20;
const DOCUMENT_EXTENSIONS: [&str; 7] = ["md", "markdown", "mdx", "txt", "rst", "adoc", "org"];

/// A file in the person's checkout that no commit has, or not in this version.
#[derive(Debug)]
pub(crate) struct Sibling {
    pub(crate) path: RepoPath,
    pub(crate) content: Vec<u8>,
}

/// Includes the plan itself, if that's untracked.
pub(crate) fn read_siblings(checkout: &Checkout, plan: &RepoPath) -> Result<Vec<Sibling>> {
    let dir = plan.parents().last();
    let status = match &dir {
        Some(dir) => checkout
            .git
            .status(&["--untracked-files=all"], std::slice::from_ref(dir))?,
        None => checkout.git.status(&[], &[])?,
    };

    let mut siblings = Vec::new();
    let mut room = MAX_TOTAL_BYTES;
    for entry in status {
        if siblings.len() == MAX_FILES {
            break;
        }
        let is_edited_plan = entry.path == *plan && !entry.is_untracked();
        if is_edited_plan || !belongs_to_plan(&entry.path, dir.as_ref()) {
            continue;
        }

        // The preview names whatever is passed over here, as a change that agents won't see.
        let file = entry.path.under(&checkout.root);
        let fits = file
            .symlink_metadata()
            .is_ok_and(|metadata| metadata.is_file() && metadata.len() <= room);
        if fits && let Ok(content) = std::fs::read(&file) {
            room = room.saturating_sub(content.len() as u64);
            let path = entry.path;
            siblings.push(Sibling { path, content });
        }
    }
    Ok(siblings)
}

fn belongs_to_plan(path: &RepoPath, dir: Option<&RepoPath>) -> bool {
    let relative = dir.and_then(|dir| path.strip_prefix(dir)).unwrap_or(path.clone());
    let relative = relative.to_string();

    // Hidden files configure tools, and may hold secrets.
    if relative.split('/').any(|name| name.starts_with('.')) {
        return false;
    }
    // A plan's own directory is all about the plan.
    if dir.is_some() {
        return true;
    }

    // The root has the whole project, so only the documents right beside the plan count.
    let extension = relative.rsplit_once('.').map(|(_, extension)| extension.to_lowercase());
    let is_document = extension.is_some_and(|extension| DOCUMENT_EXTENSIONS.contains(&extension.as_str()));
    is_document && !relative.contains('/')
}
