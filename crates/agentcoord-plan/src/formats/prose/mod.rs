//! Reads the order that people state in words, as in `Phase 2` or `(depends on T001-T003)`.

mod label;
mod phase;
mod reference;
mod statement;

pub(crate) use self::label::{Label, find_labels, parse_label, parse_title_label};
pub(crate) use self::phase::find_phase;
pub(crate) use self::reference::{Reference, parse_references};
pub(crate) use self::statement::{Line, Relation, Statement, find_statements, join_lines, strip_list_marker};
