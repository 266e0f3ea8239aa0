//! Keeps a replay from using an approval for anything but what people saw.

use std::collections::HashSet;
use std::sync::LazyLock;

use agentcoord_core::approval::{ApprovalDetail, RequestApproval};
use agentcoord_core::time::WallMs;
use agentcoord_core::workflow::SavedStep;
use agentcoord_core::{Error, json};
use agentcoord_util::duration::now_millis;
use regex_lite::Regex;

use super::WorkflowError;
use crate::run::Call;

/// A number counts as a Unix time if it's at most this long before the request, or after the present.
const UNIX_TIME_MARGIN: u64 = 366 * 24 * 3_600;

/// Matches a date, a time or a number. Only a number is captured.
static FIGURES: LazyLock<Regex> = LazyLock::new(|| {
    let month = r"\b(?:jan(?:uary)?|feb(?:ruary)?|mar(?:ch)?|apr(?:il)?|may|june?|july?|aug(?:ust)?|sep(?:t|tember)?|oct(?:ober)?|nov(?:ember)?|dec(?:ember)?)\b\.?";
    let (day, year) = (r"\b(?:[12]\d|3[01]|0?[1-9])(?:st|nd|rd|th)?\b", r"\b20\d\d\b");
    let time = r"(?:[01]?\d|2[0-3]):[0-5]\d(?::[0-5]\d(?:\.\d+)?)?(?: ?[+-]\d\d:?\d\d\b)?";
    let forms = [
        format!(r"{year}[-/][01]?\d[-/][0-3]?\d(?:T{time}|\b)"),
        format!(r"{day}[-/.]{day}[-/.]{year}|{day}/{day}/\d\d\b"),
        format!(r"{day}(?: of)?[ -]{month}(?:,?[ -]{year})?"),
        format!(r"{month} +(?:{day}(?:,? (?:{time} )?{year})?|{year})"),
        format!(r"\b{time}\b|\b{time}[ap]m\b|\b(?:1[0-2]|[1-9]) ?[ap]\.?m\b"),
        r"\b\d+(?:\.\d+)? ?(?:seconds?|minutes?|hours?|days?|weeks?|[smhd]) ago\b".to_owned(),
        r"((?:\B[-−]\W?)?\d+(?:[.,]\d+)*)".to_owned(),
    ];
    Regex::new(&format!("(?i){}", forms.join("|"))).expect("a valid pattern")
});

/// Fails unless a request is the one that people were asked about.
pub(super) fn require_same_request(
    call: &Call,
    saved: &SavedStep,
    stored: &ApprovalDetail,
    request: &RequestApproval,
    defaults: &[String],
) -> Result<(), WorkflowError> {
    if let Some(difference) = find_difference(stored, request, defaults) {
        return Err(refuse_changed_request(call, saved, &difference).into());
    }

    let approval = &stored.approval;
    if request.description == approval.description {
        return Ok(());
    }
    // Without a payload or a diff, the description is all that people saw.
    if request.payload.is_none() && request.diff.is_none() {
        return Err(call.fail_task(format!(
            "its description differs from the one that people saw in approval {}; make the details in a step, and pass \
             them as the payload. To ask again, run {}",
            approval.key,
            call.redo_command()
        )));
    }

    // A deploy may reword it, but the handler may be about to act on its numbers. After a question, it acts on the reply.
    let list = |text| list_numbers(text, approval.requested_at, now_millis());
    if request.question.is_none() && list(&request.description) != list(&approval.description) {
        let difference = format!(
            "the numbers in its description differ from those that people saw in approval {}; get them in a step, so that \
             they're the same on every run",
            approval.key
        );
        return Err(refuse_changed_request(call, saved, &difference).into());
    }
    Ok(())
}

/// Lists the numbers in a text, apart from dates and times.
fn list_numbers(text: &str, requested_at: WallMs, now: WallMs) -> Vec<&str> {
    let seconds = (requested_at / 1_000).saturating_sub(UNIX_TIME_MARGIN)..=now / 1_000 + UNIX_TIME_MARGIN;
    let is_unix_time = |number: &str| {
        let whole = number.split('.').next().and_then(|whole| whole.parse::<u64>().ok());
        // It may count seconds, or their thousandths, millionths or billionths.
        whole.is_some_and(|whole| (0..4).any(|power| seconds.contains(&(whole / 1_000_u64.pow(power)))))
    };

    let numbers = FIGURES.captures_iter(text).filter_map(|found| found.get(1));
    let numbers = numbers.filter(|number| {
        let is_money = text[..number.start()].ends_with(['$', '€', '£', '¥', '₹', '₩']);
        is_money || !is_unix_time(number.as_str())
    });
    numbers.map(|number| number.as_str()).collect()
}

fn refuse_changed_request(call: &Call, saved: &SavedStep, difference: &str) -> Error {
    // An ordinary retry doesn't reopen a wait that the handler has been past.
    let reason = match saved.value {
        None => format!("{difference}. A retry will ask again"),
        Some(_) => format!(
            "{difference}. If a deploy has changed it, undo that. To ask again, and repeat everything after it, run {}",
            call.redo_command()
        ),
    };
    Error::Refused {
        policy: "digest_mismatch",
        reason,
    }
}

/// Says how a request differs from what people were asked. A deploy may change the expiry, or a reply's type.
fn find_difference(stored: &ApprovalDetail, request: &RequestApproval, defaults: &[String]) -> Option<String> {
    let approval = &stored.approval;
    let additions = match (&stored.payload, &request.payload) {
        (Some(shown), Some(given)) => json::list_additions(shown, given),
        (None, None) => Some(Vec::new()),
        _ => None,
    };
    let has_same_policy = approval.quorum == request.quorum
        && approval.question.is_some() == request.question.is_some()
        && approval.rejections == request.rejections
        && approval.eligible == request.eligible;

    // Even a new null can be another action, since it deletes something in a patch. JSON alone can't rule that out.
    let defaults: HashSet<&String> = defaults.iter().collect();
    if let Some(field) = additions.iter().flatten().find(|field| !defaults.contains(field)) {
        return Some(format!(
            "its payload differs from the one in approval {}, which doesn't have `{field}`; leave a new field unset \
             in Python, or give it `skip_serializing_if` in Rust",
            approval.key
        ));
    }

    let difference = if additions.is_none() {
        "payload"
    } else if stored.diff != request.diff {
        "diff"
    } else if !has_same_policy {
        "voting policy"
    } else {
        return None;
    };
    Some(format!(
        "its {difference} differs from the one in approval {}; make it in a step so that it's the same on every run, \
         and sort any set in it",
        approval.key
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_dates_and_times_are_left_out_of_the_numbers() {
        let now = 1_800_000_000_000;
        for (text, numbers) in [
            ("Refund $40", "40"),
            ("Refund $4,000.50 for order A-17", "4,000.50 17"),
            ("Adjust by -40, or by -$5", "-40 -$5"),
            ("Pay 40 (asked 2027-01-15T08:00:01.250+01:00)", "40"),
            ("Pay 40 at 2027-01-15 08:00:01.250123", "40"),
            ("Pay 40 on 15/01/2027, 1/15/27 or 15.01.2027", "40"),
            ("Pay 40 by Jan 15, 2027 at 9:30pm, or 3rd of March at 4 pm", "40"),
            ("Fri Jan 15 08:00:01 2027: pay 40, asked 3 hours ago", "40"),
            ("Pay 40 at 1800000000, 1800000000.25 or 1800000000123", "40"),
            ("Pay $1800000000 or 2500000000", "1800000000 2500000000"),
            ("Ban for 3 days, and market 12 decks", "3 12"),
            ("Deploy 1.2.3 to 10.0.0.1", "1.2.3 10.0.0.1"),
            ("Pay 2027 to account 12-34-56", "2027 12 34 56"),
        ] {
            assert_eq!(list_numbers(text, now, now).join(" "), numbers, "{text}");
        }
    }
}
