//! This library is empty: the package's product is the `agentcoord` binary.
//!
//! The Python wheel depends on this package to share its build, and cargo warns about a dependency that has no library.
