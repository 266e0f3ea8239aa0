//! The types that a task's result can be read as.

use serde::de::DeserializeOwned;

/// Stands for the result type of a task that has no definition. You choose the type when you read the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Untyped {}

/// Says that a result of this type can be read as a `T`. That's any type for [`Untyped`], and otherwise only itself.
#[diagnostic::on_unimplemented(message = "this task's result is a `{Self}`, which can't be read as a `{T}`")]
pub trait DecodesAs<T> {}

impl<T> DecodesAs<T> for Untyped {}

impl<R: DeserializeOwned> DecodesAs<R> for R {}
