//! Requests for tasks whose replies also say which tasks have no history.

use agentcoord_core::Result;
use agentcoord_core::ids::{Csn, Token};
use agentcoord_core::op::{Blob, Verb};
use agentcoord_core::task::ClaimedTask;
use serde::{Deserialize, Serialize};

/// A request that may claim tasks. The backend gets the same bytes as for the request itself.
#[derive(Clone, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Claiming<V>(pub(super) V);

#[derive(Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct ClaimReply<R> {
    pub(super) reply: R,
    /// The claims whose tasks have nothing to replay. The reply to a repeated request doesn't list any.
    #[serde(skip)]
    pub(super) new_claims: NewClaims,
}

#[derive(Default)]
pub(super) struct NewClaims {
    tokens: Vec<Token>,
    csn: Csn,
}

impl NewClaims {
    /// Returns the change that made a claim, if it's one of these.
    pub(super) fn find(&self, token: Token) -> Option<Csn> {
        self.tokens.contains(&token).then_some(self.csn)
    }
}

impl<V: Verb> Verb for Claiming<V> {
    const NAME: &'static str = V::NAME;
    type Reply = ClaimReply<V::Reply>;

    fn validate(&self) -> Result<()> {
        self.0.validate()
    }

    fn blobs(&self) -> Vec<Blob> {
        self.0.blobs()
    }

    fn attach(claimed: &mut Self::Reply, more: &[u8]) -> Result<()> {
        claimed.new_claims.tokens = ClaimedTask::read_new_claims(more)?;
        V::attach(&mut claimed.reply, more)
    }

    fn attach_csn(claimed: &mut Self::Reply, csn: Csn) {
        claimed.new_claims.csn = csn;
    }
}
