//! How coding agents hear each other, and how their hooks and their MCP server work together.

mod fixture;
mod instructions;
mod mcp_calls;
mod messages;
mod setup;
mod waking;
