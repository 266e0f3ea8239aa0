//! Arguments that are declared only when the command line names their command.

use clap::builder::Resettable;
use clap::{ArgMatches, Args, Command, Error, FromArgMatches};

/// The arguments of a command. To declare those of all commands would take longer than a short command does.
#[derive(Debug)]
pub(crate) struct Named<A>(pub(crate) A);

impl<A: Args> Args for Named<A> {
    fn augment_args(command: Command) -> Command {
        command.defer(|command| {
            // The list of commands describes a command, and its arguments must not replace that.
            let (about, long) = (command.get_about().cloned(), command.get_long_about().cloned());
            A::augment_args(command)
                .about(Resettable::from(about))
                .long_about(Resettable::from(long))
        })
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl<A: Args> FromArgMatches for Named<A> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        A::from_arg_matches(matches).map(Self)
    }

    fn from_arg_matches_mut(matches: &mut ArgMatches) -> Result<Self, Error> {
        A::from_arg_matches_mut(matches).map(Self)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        self.0.update_from_arg_matches(matches)
    }
}
