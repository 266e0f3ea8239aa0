//! Selects tasks by a tag or a group.

use agentcoord::flow::TaskScope;

#[derive(Debug, clap::Args)]
pub(crate) struct ScopeArgs {
    /// Only the tasks with this tag
    #[arg(long, value_name = "TAG", conflicts_with = "group")]
    tag: Option<String>,
    /// Only the tasks in this group
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
}

impl From<ScopeArgs> for TaskScope {
    fn from(args: ScopeArgs) -> Self {
        match (args.tag, args.group) {
            (Some(tag), _) => Self::Tag(tag),
            (None, Some(group)) => Self::Group(group),
            (None, None) => Self::All,
        }
    }
}
