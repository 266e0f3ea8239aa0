//! The agent, the person or the owner of locks that a command acts for.

#[path = "mcp_client.rs"]
pub(crate) mod client;
#[path = "conversation.rs"]
pub(crate) mod conversation;
#[path = "human_only.rs"]
pub(crate) mod fence;
#[path = "agent.rs"]
pub(crate) mod identity;
#[path = "mail.rs"]
pub(crate) mod mail;
#[path = "lock_owner.rs"]
pub(crate) mod owner;
#[path = "../../agentcoord/src/location.rs"]
pub(crate) mod place;
#[path = "principal.rs"]
pub(crate) mod principal;
#[path = "identity_cache.rs"]
pub(crate) mod recall;
