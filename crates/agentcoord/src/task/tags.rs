//! Tag filters for claiming tasks.

/// The tags to claim tasks by. You can pass one (`"backend"`), several (`["backend", "docs"]`) or none (`[]`).
// A second implementation for a reference, such as `&String`, would make `claim_task(tag.as_ref())` ambiguous.
#[diagnostic::on_unimplemented(note = "for a `&String`, pass `tag.as_str()`; for a slice, pass `tags.to_vec()`")]
pub trait Tags {
    /// Returns the tags as a list.
    #[doc(hidden)]
    fn into_list(self) -> Vec<String>;
}

impl Tags for &str {
    fn into_list(self) -> Vec<String> {
        vec![self.to_owned()]
    }
}

impl<const N: usize> Tags for [&str; N] {
    fn into_list(self) -> Vec<String> {
        self.map(str::to_owned).into()
    }
}

impl Tags for String {
    fn into_list(self) -> Vec<String> {
        vec![self]
    }
}

impl Tags for Vec<String> {
    fn into_list(self) -> Vec<String> {
        self
    }
}

impl Tags for Vec<&str> {
    fn into_list(self) -> Vec<String> {
        self.into_iter().map(str::to_owned).collect()
    }
}
