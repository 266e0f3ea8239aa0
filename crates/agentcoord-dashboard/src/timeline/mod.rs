//! Lays out a timeline for drawing: which part of it is shown, and the marks in each agent's lane.

mod caption;
mod chart;
mod kind;
mod marks;
mod window;

pub(crate) use self::caption::{Caption, caption_landing_result, format_length};
pub(crate) use self::chart::{Chart, ChartLane};
pub(crate) use self::kind::Kind;
pub(crate) use self::marks::{Mark, Row};
pub(crate) use self::window::Window;
