//! Tests for the test kit's own tools, and the model checks of the lock rules and of failover.

mod cases;
mod decisions;
mod differential;
mod failover_model;
mod fault_proxy;
mod history;
mod hosts_model;
mod lock_model;
mod redis_server;
