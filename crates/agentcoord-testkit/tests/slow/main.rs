//! The model checks of the lock rules and of failover, and the tests of the differential test itself.

mod differential;
mod failover_model;
mod hosts_model;
mod lock_model;
