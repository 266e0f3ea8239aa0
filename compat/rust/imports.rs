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
// The docs have always hidden these, so cargo-semver-checks doesn't look at them.
use agentcoord::{
    Advisory, ClaimLost, Fate, HandlerResult, ReopeningClient, Scheduler, StepReplay, TestDriver, WorkflowCall,
    WorkflowCaller, activity, attention, expired, is_out_of_memory, location, outage, outcome, settings, state_file,
    task_state,
};
