//! The page for people: what an answer shows, independent of where it is shown.
//!
//! [`Page::lines`] is its form on a terminal, cut to a width.

use std::io::IsTerminal;

use agentcoord::environment::Environment;
use agentcoord::escape::{escape_block, escape_line};
use terminal_size::{Height, Width, terminal_size_of};

use super::grid::{Grid, Row, Total};
use super::text;
use super::tone::{Colour, Line, Tone};

/// The width when that of the terminal is unknown.
const WIDTH: usize = 120;
/// The width without a terminal: nothing is cut, because the reader may be a program or an agent.
const WHOLE: usize = 1 << 16;
/// The rows of a screen when the height of the terminal is unknown.
const HEIGHT: usize = 40;
/// Names that only the command line needs, and what pages show instead.
const NAMES: [(&str, Option<&str>); 4] = [
    ("digest", None),
    ("token", None),
    ("session", None),
    ("payload", Some("details")),
];

/// A part of a page. Its texts may be foreign and are escaped when they are shown.
#[derive(Debug)]
pub(crate) enum Part {
    Line(Tone, String),
    Gap,
    /// Names and values.
    Fields(Vec<(String, String)>),
    /// Several lines, indented.
    Block(usize, String),
    /// A unified diff, indented.
    Diff(usize, String),
    /// A table, and the number of its rows that are shown.
    Table(Grid, usize),
}

#[derive(Debug)]
pub(crate) struct Page {
    parts: Vec<Part>,
    width: usize,
    /// Rows of the screen; none without a screen.
    height: Option<usize>,
    colour: bool,
    /// Returns the key or link that does what a command does; none where people type commands.
    way: Option<fn(&str) -> String>,
    /// The state of what the page is about, if it is about one thing. It says what a person can do with it.
    state: Option<&'static str>,
}

impl Page {
    /// Creates a page of a size. Without a height, lists are shown whole.
    pub(crate) fn new(width: usize, height: Option<usize>) -> Self {
        Self {
            parts: Vec::new(),
            width: width.max(20),
            height,
            colour: false,
            way: None,
            state: None,
        }
    }

    /// Sets that keys or links do what commands do elsewhere. `way` returns how to get to a command, or nothing.
    pub(crate) fn with_ways(self, way: fn(&str) -> String) -> Self {
        Self { way: Some(way), ..self }
    }

    /// Creates a page for stdout. `COLUMNS` and `LINES` override the size of the terminal.
    pub(crate) fn of_terminal(colour: Colour) -> Self {
        let is_terminal = std::io::stdout().is_terminal();
        let size = terminal_size_of(std::io::stdout());
        let number = |name: &str| {
            Environment::process()
                .variable(name)
                .and_then(|v| v.parse::<usize>().ok())
                .filter(|n| *n > 0)
        };
        let dumb = Environment::process()
            .variable("TERM")
            .is_some_and(|term| term == "dumb");
        // A terminal that does not know its size says 0.
        let width = number("COLUMNS").or(size.map(|(Width(columns), _)| columns.into()).filter(|n| *n > 0));
        let width = width.unwrap_or(if is_terminal { WIDTH } else { WHOLE });
        let height = number("LINES").or(size.map(|(_, Height(rows))| rows.into()).filter(|n| *n > 0));
        let colour = match colour {
            Colour::Always => true,
            Colour::Never => false,
            Colour::Auto => is_terminal && !dumb,
        };
        Self {
            colour,
            ..Self::new(width, height)
        }
    }

    /// Returns the number of rows for a list on a screen. Without a screen there is no limit.
    pub(crate) fn rows(&self) -> usize {
        self.height.map_or(usize::MAX, |height| height.saturating_sub(3).max(5))
    }

    /// Returns the number of rows for a whole screen. Without a screen it uses a default height.
    pub(crate) fn screen(&self) -> usize {
        self.height.unwrap_or(HEIGHT).saturating_sub(3).max(10)
    }

    /// Adds a line. It may be the name of a text that follows, as in `payload, NAME`.
    pub(crate) fn line(&mut self, line: impl Into<String>) {
        let line = line.into();
        let (name, part) = line.split_at(line.find(',').unwrap_or(line.len()));
        let line = self.word(name).map_or(line.clone(), |word| format!("{word}{part}"));
        self.toned(Tone::Plain, line);
    }

    /// Returns a name as the reader knows it; none for what the reader does not need.
    fn word<'a>(&self, name: &'a str) -> Option<&'a str> {
        let known = NAMES.iter().find(|(known, _)| self.way.is_some() && *known == name);
        known.map_or(Some(name), |(_, word)| *word)
    }

    /// Adds a line in a tone. A faint line that is a command advises it.
    pub(crate) fn toned(&mut self, tone: Tone, line: impl Into<String>) {
        let line = line.into();
        if tone == Tone::Faint && line.starts_with("agentcoord ") {
            self.advise("", &line);
        } else {
            self.parts.push(Part::Line(tone, line));
        }
    }

    /// Adds a hint about what to do. In a terminal, its label says which rows it's for.
    pub(crate) fn hint(&mut self, label: &str, hint: &str) {
        match self.way {
            Some(_) => self.toned(Tone::Faint, hint),
            None => self.toned(Tone::Faint, format!("{label}: {hint}")),
        }
    }

    /// Adds a fact, and the command that leads on, or what does the same here.
    fn advise(&mut self, fact: &str, command: &str) {
        let way = self.way.map_or_else(|| command.to_owned(), |way| way(command));
        let words: Vec<&str> = [fact, &way].into_iter().filter(|words| !words.is_empty()).collect();
        if !words.is_empty() {
            self.parts.push(Part::Line(Tone::Faint, words.join("   ")));
        }
    }

    /// Adds several lines, indented.
    pub(crate) fn block(&mut self, lines: impl Into<String>, indent: usize) {
        self.parts.push(Part::Block(indent, lines.into()));
    }

    /// Adds text, indented: a diff with colours, all other text as a block.
    pub(crate) fn text(&mut self, text: &str, indent: usize) {
        if text::is_diff(text) {
            self.diff(text, indent);
        } else {
            self.block(text, indent);
        }
    }

    /// Adds a diff, indented, with colours for added and removed lines.
    pub(crate) fn diff(&mut self, diff: &str, indent: usize) {
        self.parts.push(Part::Diff(indent, diff.to_owned()));
    }

    /// Adds an empty line, unless the page is empty or ends with one.
    pub(crate) fn gap(&mut self) {
        if !matches!(self.parts.last(), None | Some(Part::Gap)) {
            self.parts.push(Part::Gap);
        }
    }

    /// Adds names and values, one pair a line. Empty values are left out.
    pub(crate) fn fields<'a>(&mut self, fields: impl IntoIterator<Item = (&'a str, Option<String>)>) {
        let known = |(name, value): (&str, Option<String>)| Some((self.word(name)?.to_owned(), value?));
        let fields = fields.into_iter().filter_map(known).collect();
        self.parts.push(Part::Fields(fields));
    }

    /// Adds a page of a list and, if there is more, how many of all matching rows it shows. `command` lists them.
    pub(crate) fn list(&mut self, grid: Grid, total: Total, command: &str, cursor: Option<&str>) {
        let (loaded, shown) = (grid.len(), self.rows().min(grid.len()));
        self.table(grid, shown);
        if total.is(shown) {
            return;
        }
        // Rows that are loaded need no other request, only more room.
        let next = match cursor {
            _ if shown < loaded => format!("{command} | less"),
            Some(cursor) => format!("next page: --cursor {cursor}"),
            None => format!("{command} --limit {}", total.number()),
        };
        self.advise(&format!("{shown} of {total}"), &next);
    }

    /// Adds a table with at most `most` rows, then the number of further rows and the command that shows them.
    pub(crate) fn grid(&mut self, grid: Grid, most: usize, more: &str) {
        let hidden = grid.len().saturating_sub(most);
        self.table(grid, most);
        if hidden > 0 {
            self.advise(&format!("{hidden} more"), more);
        }
    }

    fn table(&mut self, grid: Grid, most: usize) {
        if let Some(none) = grid.none.as_ref().filter(|_| grid.rows().is_empty()) {
            self.line(none);
        }
        self.parts.push(Part::Table(grid, most));
    }

    /// Says which state the thing has that the page is about.
    pub(crate) fn set_state(&mut self, state: &'static str) {
        self.state = Some(state);
    }

    pub(crate) fn state(&self) -> Option<&'static str> {
        self.state
    }

    pub(crate) fn parts(&self) -> &[Part] {
        &self.parts
    }

    pub(crate) fn len(&self) -> usize {
        self.lines().len()
    }

    /// Returns the page as lines for a terminal of its width.
    pub(crate) fn lines(&self) -> Vec<Line> {
        self.lines_and_rows().map(|(line, _)| line).collect()
    }

    /// Returns the lines of the page, each with the row of a table that it shows.
    pub(crate) fn lines_and_rows(&self) -> impl Iterator<Item = (Line, Option<&Row>)> {
        self.parts.iter().flat_map(|part| {
            let rows = if let Part::Table(grid, _) = part {
                grid.rows()
            } else {
                &[]
            };
            // A table begins with its header.
            let rows = std::iter::once(None)
                .chain(rows.iter().map(Some))
                .chain(std::iter::repeat(None));
            part.lines(self.width).into_iter().zip(rows)
        })
    }

    pub(crate) fn finish(self) -> String {
        let painted = |(tone, line): Line| match tone.code().filter(|_| self.colour) {
            Some(code) => format!("\u{1b}[{code}m{line}\u{1b}[0m\n"),
            None => line + "\n",
        };
        self.lines().into_iter().map(painted).collect()
    }
}

impl Part {
    fn lines(&self, width: usize) -> Vec<Line> {
        let indented = |indent: usize, line: &str| format!("{}{line}", " ".repeat(indent));
        match self {
            Self::Line(tone, line) => vec![(*tone, escape_line(line))],
            Self::Gap => vec![(Tone::Plain, String::new())],
            Self::Fields(fields) => {
                let width = fields.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
                let line = |(name, value): &(String, String)| format!("{name:width$}  {}", escape_line(value));
                fields.iter().map(|field| (Tone::Plain, line(field))).collect()
            }
            Self::Block(indent, lines) => escape_block(lines)
                .lines()
                .map(|line| (Tone::Plain, indented(*indent, line)))
                .collect(),
            Self::Diff(indent, diff) => escape_block(diff)
                .lines()
                .map(|line| (Tone::of_diff(line), indented(*indent, line)))
                .collect(),
            Self::Table(grid, most) => grid.lines(*most, width),
        }
    }
}
