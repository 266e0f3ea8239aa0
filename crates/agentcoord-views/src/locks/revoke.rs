//! Takes a lock away from its holder.

use agentcoord::audit::Entry;
use agentcoord::core::ids::Token;
use agentcoord::core::lock::{RevokeLock, RevokedGrant};
use agentcoord::core::op::Actor;
use agentcoord::core::principal::Principal;
use agentcoord_build_queue::SLOT_PREFIX;
use agentcoord_caller::{login_name, require_person};
use serde::Serialize;

use crate::context::{Context, Options};
use crate::error::CliError;
use crate::output::{Page, Render};

#[derive(Debug, Serialize)]
pub struct View {
    revoked: Vec<Item>,
}

#[derive(Debug, Serialize)]
struct Item {
    token: u64,
    holder: Holder,
    paths: Vec<String>,
}

#[derive(Debug, Serialize)]
struct Holder {
    id: String,
    name: String,
}

impl From<RevokedGrant> for Item {
    fn from(grant: RevokedGrant) -> Self {
        Self {
            token: grant.token.0,
            holder: Holder {
                id: grant.agent,
                name: grant.name,
            },
            paths: grant.paths.iter().map(ToString::to_string).collect(),
        }
    }
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        for item in &self.revoked {
            page.line(format!(
                "revoked {} from {} (token {})",
                item.paths.join(", "),
                item.holder.name,
                item.token
            ));
        }
    }

    fn ids(&self) -> Vec<String> {
        self.revoked.iter().map(|item| item.token.to_string()).collect()
    }
}

/// Revokes every lock on a path, or only the one that has this `number`.
///
/// # Errors
/// `HUMANS_ONLY` in an agent's shell, or `NOT_FOUND` if the path isn't locked.
pub async fn revoke_lock(
    context: &Context,
    path: &str,
    number: Option<Token>,
    reason: String,
    by: Option<String>,
) -> Result<View, CliError> {
    require_person(context.settings(), "locks revoke")?;

    let machine = context.silent(context.settings().for_machine(), Options::default());
    // Build slots are locks in the machine's workspace.
    let context = if path.starts_with(SLOT_PREFIX) {
        &machine
    } else {
        context
    };

    let path = context.locked_path(path).await?;
    let by = by.unwrap_or_else(|| login_name(context.environment()));
    // The audit entry is part of the request, so a revocation can't go unrecorded.
    let entry = Entry::new(
        Principal::Person(&by).to_string(),
        "revocation",
        format!("lock on {path}"),
        &reason,
    );
    let body = RevokeLock {
        path,
        number,
        reason,
        audit: entry.encode()?,
    };

    let revoked = context.connection().await?.run(&Actor::Human(by), body).await?;
    Ok(View {
        revoked: revoked.grants.into_iter().map(Item::from).collect(),
    })
}
