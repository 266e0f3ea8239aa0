//! Records when hooks were last called and what went wrong, for `doctor`. A hook never fails, so it has no other way to
//! report a problem.

use std::path::Path;

use agentcoord::backend::state_file::CacheFile;
use serde::{Deserialize, Serialize};

use super::file_times::file_clock_now;
use crate::integrations::{HookCall, Integration};

/// Who called a hook. Each source has its own log.
#[derive(Clone, Copy, Debug)]
pub enum CallSource {
    /// A coding agent.
    CodingAgent(&'static Integration),
    /// `doctor`, whose calls mustn't count as a coding agent's.
    Doctor,
    /// A configuration that names a coding agent we don't know.
    Unknown,
}

impl CallSource {
    /// Works out who is behind a call of an integration's hook.
    #[must_use]
    pub fn from_call(call: HookCall, integration: &'static Integration) -> Self {
        match call {
            HookCall::Standard | HookCall::BeforeShell | HookCall::Wake => Self::CodingAgent(integration),
            HookCall::SelfTest => Self::Doctor,
        }
    }
}

/// The latest call from one source, and the latest problem.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CallLog {
    /// The time of the last call in milliseconds since the Unix epoch, or 0 if there hasn't been one.
    #[serde(rename = "last")]
    pub last_call_at: u64,
    /// The last problem. It's kept even if later calls succeed, because `doctor` shows it for a day.
    pub problem: Option<CallProblem>,
}

/// Why a hook couldn't do its job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallProblem {
    /// When it happened, in milliseconds since the Unix epoch.
    pub at: u64,
    /// What went wrong.
    #[serde(rename = "what")]
    pub message: String,
}

impl CallLog {
    /// Reads the log of one source.
    #[must_use]
    pub fn read(state_dir: &Path, source: CallSource) -> Self {
        log_file(state_dir, source).read()
    }

    /// Records a call, and the problem that it ran into, if any.
    pub fn record(state_dir: &Path, source: CallSource, problem: Option<String>) {
        log_file(state_dir, source).update(|log| {
            let at = file_clock_now();
            log.last_call_at = at;

            if let Some(message) = problem {
                log.problem = Some(CallProblem { at, message });
            }
        });
    }

    /// Forgets all calls from one source.
    pub fn clear(state_dir: &Path, source: CallSource) {
        log_file(state_dir, source).update(|log| *log = Self::default());
    }
}

fn log_file(state_dir: &Path, source: CallSource) -> CacheFile<CallLog> {
    let name = match source {
        CallSource::CodingAgent(integration) => integration.name,
        CallSource::Doctor => "checked",
        CallSource::Unknown => "unknown",
    };
    CacheFile::new(state_dir.join("hook-calls").join(name))
}
