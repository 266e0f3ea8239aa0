//! `agents`, and who a command acts for.

mod evict;
mod hung;
mod identity;
mod impersonation;
mod manage;
