//! Arguments that are declared only when the command line names their command.

use clap::builder::Resettable;
use clap::{ArgMatches, Args, Command, Error, FromArgMatches};

/// A command's arguments. Declaring them for every command would take longer than running a short command.
#[derive(Debug)]
pub(crate) struct Named<A>(pub(crate) A);

impl<A: Args> Args for Named<A> {
    fn augment_args(command: Command) -> Command {
        command.defer(|command| {
            // The description comes from the command table, so don't let the doc comment on the arguments replace it.
            let about = command.get_about().cloned();
            let long = command.get_long_about().cloned();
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
