//! How slots are named: `@machine/NAME` is the queue, and `@machine/NAME/1` is its first slot.

/// The prefix that marks the machine's slots, in arguments that otherwise name files.
pub const SLOT_PREFIX: &str = "@machine/";

/// The name of the slots for builds and tests.
pub const BUILD: &str = "build";

/// Why a list of lock arguments isn't a valid request for a slot.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum SlotNameError {
    /// The name is empty, or has characters that aren't allowed.
    #[error(
        "`{SLOT_PREFIX}{0}` is not a valid slot name: expected letters, digits, dots and dashes after @machine/, such \
         as @machine/build"
    )]
    Invalid(String),

    /// There are other arguments too. Files and slots live in different workspaces, so one request can't lock both.
    #[error("{SLOT_PREFIX}{0} is machine-wide, so it can't be locked together with this repository's files")]
    NotAlone(String),
}

/// Returns `NAME` if the lock arguments ask for `@machine/NAME`, or `None` if they only name files.
pub fn find_slot_name(arguments: &[String]) -> Result<Option<&str>, SlotNameError> {
    let Some(name) = arguments.iter().find_map(|argument| argument.strip_prefix(SLOT_PREFIX)) else {
        return Ok(None);
    };

    let is_allowed = |c: char| c.is_alphanumeric() || matches!(c, '-' | '_' | '.');
    if name.is_empty() || !name.chars().all(is_allowed) {
        return Err(SlotNameError::Invalid(name.to_owned()));
    }
    if arguments.len() > 1 {
        return Err(SlotNameError::NotAlone(name.to_owned()));
    }
    Ok(Some(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slot_name_has_to_be_valid_and_alone() {
        let invalid = |name: &str| Err(SlotNameError::Invalid(name.to_owned()));
        let not_alone = |name: &str| Err(SlotNameError::NotAlone(name.to_owned()));
        let cases = [
            ("src/main.rs @database", Ok(None)),
            ("@machine/build", Ok(Some("build"))),
            ("@machine/gpu_0.a-b", Ok(Some("gpu_0.a-b"))),
            ("@machine/", invalid("")),
            ("@machine/build/1", invalid("build/1")),
            ("src/main.rs @machine/build", not_alone("build")),
            ("@machine/build @machine/gpu", not_alone("build")),
        ];

        for (line, expected) in cases {
            let arguments: Vec<String> = line.split(' ').map(str::to_owned).collect();
            assert_eq!(find_slot_name(&arguments), expected, "{line}");
        }
    }
}
