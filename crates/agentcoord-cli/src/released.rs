//! Tests that no released command or option disappears. When one is renamed, the old name stays as an alias.

use agentcoord_testkit::released;
use clap::{Arg, Command, CommandFactory};

use crate::cli::Cli;

/// Lists a command, its options and its subcommands, under all of their names. `parents` has every way to write the
/// command above it, such as `agentcoord locks` and `agentcoord lock`, and is empty for the program itself.
fn list_command_forms(command: &Command, parents: &[String]) -> Vec<String> {
    let is_root = parents.is_empty();
    let mut names = Vec::new();
    for name in std::iter::once(command.get_name()).chain(command.get_all_aliases()) {
        if is_root {
            names.push(name.to_owned());
        } else {
            names.extend(parents.iter().map(|parent| format!("{parent} {name}")));
        }
    }

    // Clap copies the global options and `--help` into every command, so those are only listed for the program itself.
    let is_inherited = |argument: &Arg| argument.is_global_set() || argument.get_id() == "help";
    let arguments: Vec<String> = command
        .get_arguments()
        .filter(|argument| is_root || !is_inherited(argument))
        .flat_map(list_argument_forms)
        .collect();

    let mut forms = Vec::new();
    for name in &names {
        forms.extend(arguments.iter().map(|argument| format!("{name} {argument}")));
    }
    for subcommand in command.get_subcommands() {
        forms.extend(list_command_forms(subcommand, &names));
    }
    forms.extend(names);
    forms
}

/// Lists each name of an argument, both alone and with each value that it accepts, as in `-o` and `-o json`.
fn list_argument_forms(argument: &Arg) -> Vec<String> {
    let values = list_values(argument);

    let mut forms = Vec::new();
    for name in list_names(argument) {
        forms.push(name.clone());
        forms.extend(values.iter().map(|value| format!("{name} {value}")));
    }
    forms
}

/// Lists an option's long and short names, including aliases. A positional argument is named by its index.
fn list_names(argument: &Arg) -> Vec<String> {
    let long_aliases = argument.get_all_aliases().unwrap_or_default();
    let short_aliases = argument.get_all_short_aliases().unwrap_or_default();
    let long_names = argument.get_long().into_iter().chain(long_aliases);
    let short_names = argument.get_short().into_iter().chain(short_aliases);

    let mut names = Vec::new();
    names.extend(long_names.map(|name| format!("--{name}")));
    names.extend(short_names.map(|name| format!("-{name}")));
    names.extend(argument.get_index().map(|index| format!("argument {index}")));
    names
}

/// Lists the values that an argument accepts. `VALUE` stands for any value.
fn list_values(argument: &Arg) -> Vec<String> {
    if !argument.get_action().takes_values() {
        return Vec::new();
    }

    let choices = argument.get_possible_values();
    if choices.is_empty() {
        return vec!["VALUE".to_owned()];
    }
    choices.iter().map(|choice| choice.get_name().to_owned()).collect()
}

#[test]
fn commands_and_options_stay() {
    let mut command = Cli::command();
    command.build();
    released::check("commands", list_command_forms(&command, &[]));
}
