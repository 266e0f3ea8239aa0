//! The name under which a process reports a Redis outage in the mode row. It includes the process's identity.

use agentcoord_core::agent::ProcessIdentity;
use agentcoord_core::ids::Id;
use agentcoord_fs::process;

pub(super) fn new_reporter_name() -> String {
    let ProcessIdentity {
        pid,
        started,
        boot_id,
        pid_namespace,
    } = process::own_identity();
    format!("process {pid} {started} {boot_id} {pid_namespace} {}", Id::random())
}

/// Returns the process that a reporter name refers to, or `None` if the reporter is a person.
pub(crate) fn reporting_process(reporter: &str) -> Option<ProcessIdentity> {
    let words: Vec<&str> = reporter.split(' ').collect();
    let ["process", pid, started, boot_id, namespace, ..] = words[..] else {
        return None;
    };

    Some(ProcessIdentity {
        pid: pid.parse().ok()?,
        started: started.parse().ok()?,
        boot_id: boot_id.to_owned(),
        pid_namespace: namespace.parse().ok()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outage_report_names_its_process() {
        assert_eq!(reporting_process(&new_reporter_name()), Some(process::own_identity()));
        assert_eq!(reporting_process("human:eve"), None);
    }
}
