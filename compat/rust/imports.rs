//! Names that programs import from the crate root. They're re-exports, which cargo-semver-checks only knows by their
//! original paths.
#![allow(unused_imports, reason = "they only have to compile")]

use agentcoord::{
    Agent, AgentRegistry, AgentState, ApprovalDetail, ApprovalInfo, ApprovalStatus, ApprovalWorkflow, AuditEntry,
    AuditLog, Backend, Backoff, Board, CreatedTask, Csn, Dependency, EngineKind, Event, FileLock, FileLocks, IdPrefix,
    Inbox, LockMode, LockPath, Mail, Message, Owner, Page, PathState, Search, Suspect, Suspicion, TaskDetail,
    TaskFilter, TaskInfo, TaskQueue, TaskStatus, Thread, ThreadFilter, ThreadPriority, ThreadStatus, Token,
};
use agentcoord::{Awaited, SavedStep, StepKind, Wait};
use agentcoord::{
    Disposition, Durability, Error, NewTask, Noun, Result, Risk, Store, accept_caller, addresses_by_system, core,
    is_disk_full, notes, process,
};
use agentcoord::{Hold, Pause, Schedule, StepWait, TaskFacts, TaskScope, TaskSpec, WaitCause};
