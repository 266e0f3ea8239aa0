//! The HTTP side of the dashboard: routes, authentication and compression.

mod auth;
mod compression;
mod host_name;
mod routes;

pub(super) use self::auth::{Authenticator, TOKEN_VARIABLE};
pub(super) use self::host_name::HostName;
pub(super) use self::routes::build_router;
