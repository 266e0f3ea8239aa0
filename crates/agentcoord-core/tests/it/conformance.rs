//! Runs the conformance suite against the in-memory backend.

use agentcoord_testkit::harness::MemoryHarness;

agentcoord_testkit::conformance!(MemoryHarness);
