//! Renders the pieces that the timeline, the merge queue and the task graph share.

use agentcoord_util::escape::escape_line;
use agentcoord_util::text::truncate;
use maud::{Html, html};

use super::style::label_class;
use crate::range::TimeRange;
use crate::timeline::Kind;
use crate::view::{View, ViewParams};

/// These pages repeat an agent's text many times, and never have room for more of it than this.
const MAX_TEXT_CHARS: usize = 120;

/// Shortens and escapes an agent's text.
pub(super) fn clip(text: &str) -> String {
    escape_line(&truncate(text, MAX_TEXT_CHARS))
}

/// The class that gives a kind its color, pattern and symbol.
pub(super) fn kind_class(kind: Kind) -> String {
    format!("is-{}", label_class(kind.name()))
}

pub(super) fn render_range_picker(view: &View, params: &ViewParams, ranges: &[TimeRange], current: TimeRange) -> Html {
    html! {
        div.ranges role="group" aria-label="Range" {
            @for &range in ranges {
                @let url = view.url_with(&ViewParams { range, ..params.clone() });
                a href=(url) aria-current=[(range == current).then_some("true")] { (range.name()) }
            }
        }
    }
}

/// Says that there's nothing to show, and what would change that.
pub(super) fn render_empty_state(headline: &str, hint: &Html) -> Html {
    html! { div.empty { strong { (headline) } p { (hint) } } }
}
