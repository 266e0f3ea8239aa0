//! PowerShell's values, expressed as `sh` words.

use crate::syntax::word::Word;

/// One argument or value, which may consist of several comma-separated items.
pub(super) type List = Vec<Word>;

/// A word that consists of nothing but [`UNKNOWN`](crate::syntax::word::UNKNOWN).
pub(super) const UNKNOWN_WORD: &str = "\0";

/// Joins items into a word that brace expansion will split again: `a, b` becomes `{a,b}`.
pub(super) fn join_items(items: &[Word]) -> Word {
    match items {
        [] => UNKNOWN_WORD.to_owned(),
        [item] => item.clone(),
        _ => format!("{{{}}}", items.join(",")),
    }
}
