//! Translates the cmdlets that change files into the `sh` commands that do the same.

use std::collections::{HashMap, VecDeque};

use super::list::{List, UNKNOWN_WORD, join_items};
use crate::syntax::word::Word;

/// A parameter that takes a value. Parameters that play the same role share a variant.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Parameter {
    Path,
    Destination,
    Name,
    ItemType,
    Filter,
    OutFile,
    /// One that only matters because its value mustn't be mistaken for a path.
    Other,
}

/// The names of the parameters that take a value. All others are switches.
const PARAMETER_NAMES: &[(Parameter, &[&str])] = &[
    (Parameter::Path, &["path", "literalpath", "filepath", "lp"]),
    (Parameter::Destination, &["destination", "newname"]),
    (Parameter::Name, &["name", "childpath"]),
    (Parameter::ItemType, &["itemtype", "type"]),
    (Parameter::Filter, &["filter", "include", "exclude"]),
    (Parameter::OutFile, &["outfile"]),
    (
        Parameter::Other,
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
    ),
];

impl Parameter {
    /// Looks up a lowercase name. PowerShell accepts any prefix, but a very short one is more likely to mean a switch.
    fn from_name(given: &str) -> Option<Self> {
        let matches = |name: &&str| *name == given || (given.len() > 2 && name.starts_with(given));

        PARAMETER_NAMES
            .iter()
            .find(|(_, names)| names.iter().any(matches))
            .map(|(parameter, _)| *parameter)
    }
}

/// A call to a cmdlet, with its arguments bound to parameters.
#[derive(Default)]
struct Cmdlet {
    /// In lowercase.
    name: String,
    named: HashMap<Parameter, Word>,
    positional: VecDeque<Word>,
    is_dry_run: bool,
}

impl Cmdlet {
    fn parse(arguments: &[List]) -> Self {
        let mut words = arguments.iter().map(|list| join_items(list));
        let mut cmdlet = Self {
            name: words.next().unwrap_or_default().to_lowercase(),
            ..Self::default()
        };

        while let Some(word) = words.next() {
            let Some(option) = word.strip_prefix('-') else {
                cmdlet.positional.push_back(word);
                continue;
            };

            let (name, inline_value) = option.split_once(':').unwrap_or((option, ""));
            let name = name.to_lowercase();
            cmdlet.is_dry_run |= name == "whatif" && inline_value.is_empty();

            let Some(parameter) = Parameter::from_name(&name) else {
                continue;
            };
            if !inline_value.is_empty() {
                cmdlet.named.insert(parameter, inline_value.to_owned());
            } else if let Some(value) = words.next() {
                cmdlet.named.insert(parameter, value);
            }
        }
        cmdlet
    }

    /// Takes the value of `-Path`, or else the next positional argument.
    fn take_path(&mut self) -> Option<Word> {
        self.named
            .remove(&Parameter::Path)
            .or_else(|| self.positional.pop_front())
    }

    /// Returns the value of `-Destination`, or else the next positional argument, or else the working directory.
    fn destination(&self) -> Word {
        let given = self.named.get(&Parameter::Destination).or(self.positional.front());
        given.map_or(".", String::as_str).to_owned()
    }

    /// Returns the file that `New-Item` creates in or at `path`, or `None` if it creates a directory.
    fn new_file(&self, path: Option<Word>) -> Option<Word> {
        let item_type = self.named.get(&Parameter::ItemType);
        if item_type.is_some_and(|item_type| item_type.starts_with(['d', 'D'])) {
            return None;
        }

        Some(match (path, self.named.get(&Parameter::Name)) {
            (Some(dir), Some(name)) => format!("{dir}/{name}"),
            (None, Some(name)) => name.clone(),
            (path, None) => or_unknown(path),
        })
    }
}

/// Translates a command into `sh` words. Anything but a known cmdlet keeps its words.
pub(super) fn translate_to_sh(arguments: &[List]) -> Vec<Word> {
    let mut cmdlet = Cmdlet::parse(arguments);
    let given_path = cmdlet.take_path();
    let path = or_unknown(given_path.clone());
    let destination = cmdlet.destination();

    let (program, operands) = match cmdlet.name.as_str() {
        "set-content" | "clear-content" | "clc" => ("tee", vec![path]),
        // These may only append.
        "add-content" | "ac" | "out-file" | "tee-object" | "tee" | "export-csv" => ("touch", vec![path]),
        "invoke-webrequest" | "iwr" => ("tee", Vec::from_iter(cmdlet.named.remove(&Parameter::OutFile))),
        "remove-item" | "ri" | "rm" | "del" | "erase" | "rd" | "rmdir" => {
            ("rm", cmdlet.positional.drain(..).chain([path]).collect())
        }
        "copy-item" | "cpi" | "cp" | "copy" => ("cp", vec![path, destination]),
        "move-item" | "mi" | "mv" | "move" => ("mv", vec![path, destination]),
        "rename-item" | "rni" | "ren" => {
            let new_name = destination.rsplit('/').next().unwrap_or_default();
            let new_path = format!("{path}/../{new_name}");
            ("mv", vec![path, new_path])
        }
        "new-item" | "ni" => match cmdlet.new_file(given_path) {
            Some(file) => ("touch", vec![file]),
            None => return Vec::new(),
        },
        "set-location" | "sl" | "cd" | "chdir" => ("cd", vec![path]),
        "cd.." => ("cd", vec!["..".to_owned()]),
        "push-location" => ("pushd", vec![path]),
        "pop-location" => ("popd", Vec::new()),
        _ => return arguments.concat(),
    };

    if cmdlet.is_dry_run {
        return Vec::new();
    }

    let mut words = vec![program.to_owned(), "--".to_owned()];
    if cmdlet.named.contains_key(&Parameter::Filter) {
        // The path covers more than what actually changes.
        words.extend(operands.iter().map(|_| UNKNOWN_WORD.to_owned()));
    } else {
        words.extend(operands);
    }
    words
}

/// Returns the file that a command such as `Get-Content` sends down a pipeline.
pub(super) fn piped_file(arguments: &[List]) -> Option<Word> {
    let mut cmdlet = Cmdlet::parse(arguments);

    match cmdlet.name.as_str() {
        "get-content" | "gc" | "cat" | "type" => Some(or_unknown(cmdlet.take_path())),
        _ => None,
    }
}

/// Returns the path that a command such as `Join-Path` evaluates to.
pub(super) fn evaluate_path(arguments: &[List]) -> Option<Word> {
    let mut cmdlet = Cmdlet::parse(arguments);
    let path = or_unknown(cmdlet.take_path());

    match cmdlet.name.as_str() {
        "get-location" | "pwd" => Some("${PWD}".to_owned()),
        "resolve-path" | "convert-path" => Some(path),
        "join-path" => {
            let mut components = vec![path];
            components.extend(cmdlet.named.remove(&Parameter::Name));
            components.extend(cmdlet.positional);
            Some(components.join("/"))
        }
        _ => None,
    }
}

fn or_unknown(word: Option<Word>) -> Word {
    word.unwrap_or_else(|| UNKNOWN_WORD.to_owned())
}
