//! Turns plans, issue exports and JSON lines into tasks.
