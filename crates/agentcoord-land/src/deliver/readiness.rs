//! Tells a pull request that only has to wait for its CI from one that can be merged, or needs a person.

use agentcoord_git::CommitId;
use serde::Deserialize;
use serde_json::Value;

pub(super) const QUERY: &str = "query($owner: String!, $repo: String!, $pr_number: Int!) {
  repository(owner: $owner, name: $repo) {
    pullRequest(number: $pr_number) {
      state mergeStateStatus reviewDecision
      commits(last: 1) { nodes { commit { oid statusCheckRollup { state contexts(first: 100) {
        nodes { ... on CheckRun { status } ... on StatusContext { state } }
      } } } } }
    }
  }
}";

/// GitHub's response to [`QUERY`].
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Status {
    pull_request: Value,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Readiness {
    /// Waiting would change nothing. GitHub will either merge it or say why not.
    Decided,
    /// It can't be merged until someone approves it.
    NeedsReview,
    /// It can't be merged, and some of its checks haven't finished.
    ChecksPending,
    /// It can't be merged, and has no checks. They take a moment to appear after a push.
    NoChecksYet,
    Merged,
    Closed,
}

impl Status {
    /// `head` is the commit that we've pushed.
    pub(super) fn judge(&self, head: &CommitId) -> Readiness {
        let request = &self.pull_request;
        match request["state"].as_str() {
            Some("MERGED") => return Readiness::Merged,
            Some("CLOSED") => return Readiness::Closed,
            _ => {}
        }

        // Checks that aren't required don't block a merge, and a review can take days.
        let may_be_blocked = is_one_of(&request["mergeStateStatus"], &["BLOCKED", "UNKNOWN"]);
        if !may_be_blocked || request["reviewDecision"] == "CHANGES_REQUESTED" {
            return Readiness::Decided;
        }
        if request["reviewDecision"] == "REVIEW_REQUIRED" {
            return Readiness::NeedsReview;
        }

        let commit = &request["commits"]["nodes"][0]["commit"];
        let rollup = &commit["statusCheckRollup"];
        if commit["oid"] != head.as_str() || rollup.is_null() {
            return Readiness::NoChecksYet;
        }

        // The rollup fails as soon as any check does, even an optional one.
        let mut checks = rollup["contexts"]["nodes"].as_array().into_iter().flatten();
        if is_pending(rollup) || checks.any(is_pending) {
            Readiness::ChecksPending
        } else {
            Readiness::Decided
        }
    }
}

/// A check run has a `status`. A commit status and the rollup have a `state`.
fn is_pending(check: &Value) -> bool {
    match check["status"].as_str() {
        Some(status) => status != "COMPLETED",
        None => is_one_of(&check["state"], &["PENDING", "EXPECTED"]),
    }
}

fn is_one_of(value: &Value, words: &[&str]) -> bool {
    value.as_str().is_some_and(|word| words.contains(&word))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_merge_that_unfinished_checks_may_be_blocking_is_worth_waiting_for() {
        use Readiness::{ChecksPending, Decided, NeedsReview, NoChecksYet};

        let head = CommitId::parse("a".repeat(40)).expect("a commit ID");
        let failed_with = |check: Value| json!({"state": "FAILURE", "contexts": {"nodes": [check]}});

        for (merge_state, review, rollup, expected) in [
            ("BLOCKED", None, json!({"state": "PENDING"}), ChecksPending),
            ("BLOCKED", Some("APPROVED"), json!({"state": "EXPECTED"}), ChecksPending),
            ("BLOCKED", None, failed_with(json!({"status": "QUEUED"})), ChecksPending),
            ("BLOCKED", None, failed_with(json!({"status": "COMPLETED"})), Decided),
            (
                "BLOCKED",
                Some("REVIEW_REQUIRED"),
                json!({"state": "PENDING"}),
                NeedsReview,
            ),
            ("BLOCKED", Some("CHANGES_REQUESTED"), Value::Null, Decided),
            ("UNSTABLE", None, json!({"state": "PENDING"}), Decided),
            ("UNKNOWN", None, Value::Null, NoChecksYet),
            ("CLEAN", None, Value::Null, Decided),
        ] {
            let pull_request = json!({
                "mergeStateStatus": merge_state,
                "reviewDecision": review,
                "commits": {"nodes": [{"commit": {"oid": head, "statusCheckRollup": rollup}}]},
            });
            let status = Status { pull_request };
            assert_eq!(status.judge(&head), expected, "{status:?}");
        }
    }
}
