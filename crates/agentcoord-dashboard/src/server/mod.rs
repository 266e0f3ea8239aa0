//! The HTTP side of the dashboard: routes, authentication and compression.

mod auth;
mod compression;
mod host_name;
mod routes;

pub(crate) use self::auth::{Authenticator, TOKEN_VARIABLE};
pub use self::host_name::HostName;
pub(crate) use self::routes::build_router;
