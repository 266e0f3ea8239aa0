//! The calls that are known to change no file, apart from those that they're redirected to.

use super::wrappers::Call;
use crate::syntax::word::UNKNOWN;

/// Programs that can't write, whatever their arguments.
const PROGRAMS: &str = ": [ [[ basename cat cmp cut date df diff dirname du echo egrep exit false fgrep grep head id jq ls \
                        md5sum nl printenv printf ps pwd readlink realpath set sha256sum sleep stat tail test tr true \
                        type uname wc which whoami";

const GIT_SUBCOMMANDS: &str = "blame cat-file describe diff grep log ls-files ls-tree merge-base rev-list rev-parse \
                               shortlog show status";

pub(crate) fn is_read_only(call: &Call) -> bool {
    let arguments = call.arguments.as_slice();
    let is_among = |word: &str, list: &str| list.split(' ').any(|known| known == word);
    let lacks = |options: &[&str]| {
        let may_be_option =
            |word: &String| word.contains(UNKNOWN) || options.iter().any(|start| word.starts_with(start));
        !arguments.iter().any(may_be_option)
    };

    match (call.program.as_str(), arguments) {
        ("git", [subcommand, ..]) => is_among(subcommand, GIT_SUBCOMMANDS) && lacks(&["--output", "-O", "--open"]),
        ("find", _) => lacks(&["-delete", "-exec", "-ok", "-fprint", "-fls"]),
        ("rg", _) => lacks(&["--pre"]),
        // This is how some agents read a file: `sed -n 10,20p FILE`.
        ("sed", [option, script, files @ ..]) => {
            let lines = script.strip_suffix('p');
            option == "-n"
                && lines.is_some_and(|lines| lines.chars().all(|c| c.is_ascii_digit() || ",$".contains(c)))
                && !files.iter().any(|file| file.starts_with('-') || file.contains(UNKNOWN))
        }
        (program, _) => is_among(program, PROGRAMS),
    }
}
