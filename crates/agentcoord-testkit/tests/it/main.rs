//! Tests for the test kit's own tools.

mod cases;
mod decisions;
mod fault_proxy;
mod history;
mod redis_server;
