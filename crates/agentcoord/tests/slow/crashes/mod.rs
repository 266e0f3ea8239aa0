//! Processes are killed with `kill -9`, or suspended, at every failpoint of a request or a switch. No acknowledged
//! change is lost, nothing happens twice, no lock has two holders, and the other processes recover on their own.

mod late;
mod matrix;
mod process;
mod scenario;
mod stopped;
mod worker;
