//! The commands of PowerShell that change files, as the programs that do the same in `sh`.

use std::collections::{HashMap, VecDeque};

use crate::commands::hook::shell::words::Word;

/// One argument: its words, which commas separate.
pub(super) type List = Vec<Word>;

/// A word with a value that the text does not show.
pub(super) const UNKNOWN: &str = "`";

/// Options that have a value, with their other names. All others are switches.
const OPTIONS: [&[&str]; 7] = [
    &["path", "literalpath", "filepath", "lp"],
    &["destination", "newname"],
    &["name", "childpath"],
    &["itemtype", "type"],
    &["filter", "include", "exclude"],
    &["outfile"],
    &[
        "value",
        "inputobject",
        "encoding",
        "erroraction",
        "ea",
        "variable",
        "width",
        "target",
        "delimiter",
        "stream",
    ],
];

/// Returns a list as alternatives in braces.
pub(super) fn one_word(list: &[Word]) -> Word {
    match list {
        [] => UNKNOWN.to_owned(),
        [one] => one.clone(),
        _ => format!("{{{}}}", list.join(",")),
    }
}

/// A call of a cmdlet.
#[derive(Default)]
struct Call {
    name: String,
    /// By the first name of each option.
    named: HashMap<&'static str, Word>,
    unnamed: VecDeque<Word>,
    is_dry: bool,
}

impl Call {
    fn of(arguments: &[List]) -> Self {
        let mut words = arguments.iter().map(|list| one_word(list));
        let mut call = Self {
            name: words.next().unwrap_or_default().to_lowercase(),
            ..Self::default()
        };
        while let Some(word) = words.next() {
            let Some(option) = word.strip_prefix('-') else {
                call.unnamed.push_back(word);
                continue;
            };
            let (given, value) = option.split_once(':').unwrap_or((option, ""));
            let given = given.to_lowercase();
            call.is_dry |= given == "whatif" && value.is_empty();
            // PowerShell accepts the beginning of a name. A very short one is more likely that of a switch.
            let is_it = |name: &&str| *name == given || given.len() > 2 && name.starts_with(&given);
            if let Some(names) = OPTIONS.iter().find(|names| names.iter().any(is_it)) {
                let value = if value.is_empty() {
                    words.next()
                } else {
                    Some(value.to_owned())
                };
                call.named.extend(value.map(|value| (names[0], value)));
            }
        }
        call
    }

    /// Returns the value of an option, or else the next argument without a name.
    fn take(&mut self, option: &str) -> Word {
        self.named
            .remove(option)
            .or_else(|| self.unnamed.pop_front())
            .unwrap_or_else(|| UNKNOWN.to_owned())
    }
}

/// Returns the words of `sh` for a command. Those of a program stay as they are.
pub(super) fn in_sh(arguments: &[List]) -> Vec<Word> {
    let mut call = Call::of(arguments);
    let has_path = call.named.contains_key("path") || !call.unnamed.is_empty();
    let path = call.take("path");
    let destination = call
        .named
        .get("destination")
        .or(call.unnamed.front())
        .map_or(".", String::as_str)
        .to_owned();
    let (program, operands) = match call.name.as_str() {
        "set-content" | "add-content" | "ac" | "clear-content" | "clc" | "out-file" | "tee-object" | "tee"
        | "export-csv" => ("tee", vec![path]),
        "invoke-webrequest" | "iwr" => ("tee", call.named.remove("outfile").into_iter().collect()),
        "remove-item" | "ri" | "rm" | "del" | "erase" | "rd" | "rmdir" => {
            ("rm", call.unnamed.drain(..).chain([path]).collect())
        }
        "copy-item" | "cpi" | "cp" | "copy" => ("cp", vec![path, destination]),
        "move-item" | "mi" | "mv" | "move" => ("mv", vec![path, destination]),
        "rename-item" | "rni" | "ren" => {
            let new = format!("{path}/../{}", destination.rsplit('/').next().unwrap_or_default());
            ("mv", vec![path, new])
        }
        "new-item" | "ni" => match (call.named.get("itemtype"), call.named.get("name")) {
            (Some(kind), _) if kind.starts_with(['d', 'D']) => return Vec::new(),
            (_, Some(name)) => (
                "touch",
                vec![if has_path {
                    format!("{path}/{name}")
                } else {
                    name.clone()
                }],
            ),
            (_, None) => ("touch", vec![path]),
        },
        "set-location" | "sl" | "cd" | "chdir" => ("cd", vec![path]),
        "cd.." => ("cd", vec!["..".to_owned()]),
        "push-location" => ("pushd", vec![path]),
        "pop-location" => ("popd", Vec::new()),
        _ => return arguments.concat(),
    };
    // With a filter, the path names more than what changes.
    if call.is_dry || call.named.contains_key("filter") {
        return Vec::new();
    }
    [program.to_owned()].into_iter().chain(operands).collect()
}

/// Returns the file that a command reads into a pipe.
pub(super) fn source(arguments: &[List]) -> Option<Word> {
    let mut call = Call::of(arguments);
    ["get-content", "gc", "cat", "type"]
        .contains(&call.name.as_str())
        .then(|| call.take("path"))
}

/// Returns the path that a command yields; nothing when the text does not show it.
pub(super) fn value(arguments: &[List]) -> List {
    let mut call = Call::of(arguments);
    let mut parts = vec![call.take("path")];
    match call.name.as_str() {
        "get-location" | "pwd" => return vec!["${PWD}".to_owned()],
        "resolve-path" | "convert-path" => {}
        "join-path" => parts.extend(call.named.remove("name").into_iter().chain(call.unnamed)),
        _ => return Vec::new(),
    }
    vec![parts.join("/")]
}
