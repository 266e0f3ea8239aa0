//! A human-readable page: the content of a result, independent of where it's displayed.
//!
//! [`Page::lines`] renders it for a terminal of a given width.

use std::path::Path;

use agentcoord_system::quote::shell_quote;
use agentcoord_util::escape::{escape_block, escape_line};

use super::grid::{Grid, Row, Total};
use super::label::Label;
use super::text;
use super::tone::{Line, Tone};
use super::wrapping::wrap;

/// The height to assume if the terminal's is unknown.
const DEFAULT_HEIGHT: usize = 40;

/// One element of a page. Its text may be untrusted, and is escaped when it's displayed.
#[derive(Debug)]
pub enum Part {
    Line(Tone, String),
    Gap,
    Fields(Vec<(Label, String)>),
    /// Several lines, indented.
    Block(usize, String),
    /// The same, for text that's written for people.
    Prose(usize, String),
    /// The same, for text that people vote on. It's wrapped, but never formatted or cut short.
    Draft(usize, String),
    /// A unified diff, indented.
    Diff(usize, String),
    /// A table, and how many of its rows to show.
    Table(Grid, usize),
    /// Rows that the dashboard can expand. A terminal only shows the summary.
    Folded {
        summary: String,
        grid: Grid,
    },
}

#[derive(Debug)]
pub struct Page {
    parts: Vec<Part>,
    width: usize,
    /// The screen's height in rows, or `None` if there's no screen.
    height: Option<usize>,
    colour: bool,
    is_terminal: bool,
    /// Maps a command to the key or link that does the same thing. This is `None` on the command line.
    translate_command: Option<fn(&str) -> String>,
    /// The caller's `-C`, quoted for a shell.
    directory: Option<String>,
    /// The state of the page's subject, if it has just one. This determines what a person can do with it.
    state: Option<&'static str>,
}

impl Page {
    /// Creates a page of the given size. Without a height, lists are shown in full.
    pub fn new(width: usize, height: Option<usize>) -> Self {
        Self {
            parts: Vec::new(),
            width: width.max(20),
            height,
            colour: false,
            is_terminal: false,
            translate_command: None,
            directory: None,
            state: None,
        }
    }

    /// Replaces suggested commands with keys or links. A command's replacement may be empty.
    pub fn with_command_hints(self, translate_command: fn(&str) -> String) -> Self {
        Self {
            translate_command: Some(translate_command),
            ..self
        }
    }

    /// Repeats the caller's `-C` in suggested commands, so that they work from the same shell.
    pub fn with_directory(self, directory: Option<&Path>) -> Self {
        Self {
            directory: directory.map(|directory| shell_quote(&directory.to_string_lossy()).to_string()),
            ..self
        }
    }

    /// Says whether the page is shown on a terminal, and in color.
    pub fn with_terminal(self, is_terminal: bool, colour: bool) -> Self {
        Self {
            colour,
            is_terminal,
            ..self
        }
    }

    /// Returns whether a person reads the page on a terminal. Such a page leaves out AgentCoord's own bookkeeping.
    pub fn is_terminal(&self) -> bool {
        self.is_terminal
    }

    /// Returns how many rows of a list fit on the screen. Without a screen, there's no limit.
    pub fn rows(&self) -> usize {
        self.height.map_or(usize::MAX, |height| height.saturating_sub(3).max(5))
    }

    /// Returns how many rows a full-screen view can use. Without a screen, this assumes a default height.
    pub fn screen(&self) -> usize {
        self.height.unwrap_or(DEFAULT_HEIGHT).saturating_sub(3).max(10)
    }

    pub fn line(&mut self, line: impl Into<String>) {
        self.toned(Tone::Plain, line);
    }

    /// Returns what to call a payload. That word only makes sense to those who know the flag.
    pub(crate) fn payload_heading(&self) -> &'static str {
        if self.is_command_line() { "payload" } else { "details" }
    }

    pub(crate) fn is_command_line(&self) -> bool {
        self.translate_command.is_none()
    }

    /// Adds a styled line. A faint line that starts with `agentcoord` is treated as a suggested command.
    pub fn toned(&mut self, tone: Tone, line: impl Into<String>) {
        let line = line.into();
        if tone == Tone::Faint && line.starts_with("agentcoord ") {
            self.suggest_command("", &line);
        } else {
            self.parts.push(Part::Line(tone, line));
        }
    }

    /// Adds a line after `prefix`, and breaks it between words if it's too long. A prefix with a `|` marks a quotation,
    /// so every row repeats it. Any other prefix only appears on the first row, and the rest are indented to match.
    pub fn wrapped(&mut self, tone: Tone, prefix: &str, line: &str) {
        let indent = if prefix.contains('|') {
            prefix.to_owned()
        } else {
            " ".repeat(prefix.chars().count())
        };
        let options = textwrap::Options::new(self.width)
            .initial_indent(prefix)
            .subsequent_indent(&indent);

        for part in textwrap::wrap(&escape_line(line), options.break_words(false)) {
            self.parts.push(Part::Line(tone, part.into_owned()));
        }
    }

    /// Adds a hint about what to do. In a terminal, its label says which rows it's for.
    pub fn hint(&mut self, label: &str, hint: &str) {
        match self.translate_command {
            Some(_) => self.toned(Tone::Faint, hint),
            None => self.toned(Tone::Faint, format!("{label}: {}", self.add_directory(hint))),
        }
    }

    /// Like [`Self::hint`], for a command that other interfaces have a link for, or do without.
    pub(crate) fn command_hint(&mut self, label: &str, command: &str) {
        if self.is_command_line() {
            self.hint(label, command);
        }
    }

    /// Adds a statement followed by a suggested command, or by its equivalent in this interface.
    pub(super) fn suggest_command(&mut self, fact: &str, command: &str) {
        let action = self
            .translate_command
            .map_or_else(|| self.add_directory(command), |translate| translate(command));
        let words: Vec<&str> = [fact, &action].into_iter().filter(|words| !words.is_empty()).collect();
        if !words.is_empty() {
            self.parts.push(Part::Line(Tone::Faint, words.join("   ")));
        }
    }

    fn add_directory(&self, command: &str) -> String {
        match (&self.directory, command.strip_prefix("agentcoord ")) {
            (Some(directory), Some(arguments)) => format!("agentcoord -C {directory} {arguments}"),
            _ => command.to_owned(),
        }
    }

    /// Adds several lines, indented.
    pub fn block(&mut self, lines: impl Into<String>, indent: usize) {
        self.parts.push(Part::Block(indent, lines.into()));
    }

    /// Like [`Self::block`], for text that's written for people.
    pub fn prose(&mut self, lines: impl Into<String>, indent: usize) {
        self.parts.push(Part::Prose(indent, lines.into()));
    }

    /// Adds indented text. A diff is colored, and anything else is added as a block.
    pub fn text(&mut self, text: &str, indent: usize) {
        if text::is_diff(text) {
            self.diff(text, indent);
        } else {
            self.block(text, indent);
        }
    }

    /// Like [`Self::text`], but breaks long lines between words.
    pub fn draft(&mut self, text: &str, indent: usize) {
        if text::is_diff(text) {
            self.diff(text, indent);
        } else {
            self.parts.push(Part::Draft(indent, text.to_owned()));
        }
    }

    /// Adds a diff, indented, with colors for added and removed lines.
    pub fn diff(&mut self, diff: &str, indent: usize) {
        self.parts.push(Part::Diff(indent, diff.to_owned()));
    }

    /// Adds an empty line, unless the page is empty or ends with one.
    pub fn gap(&mut self) {
        if !matches!(self.parts.last(), None | Some(Part::Gap)) {
            self.parts.push(Part::Gap);
        }
    }

    /// Adds names and values, one pair per line. Fields without a value are left out.
    pub fn fields(&mut self, fields: impl IntoIterator<Item = (impl Into<Label>, Option<String>)>) {
        let fields = fields
            .into_iter()
            .filter_map(|(label, value)| Some((label.into(), value?)));
        let fields = fields.filter(|(label, _)| self.is_command_line() || !matches!(label, Label::Argument(_)));
        self.parts.push(Part::Fields(fields.collect()));
    }

    /// Adds one page of a list. If there are more rows, it also says how many are shown and how to see the rest, using
    /// `command`.
    pub fn list(&mut self, grid: Grid, total: Total, command: &str, cursor: Option<&str>) {
        let loaded = grid.len();
        let shown = self.rows().min(loaded);
        self.table(grid, shown);

        if total.is(shown) {
            return;
        }

        // Rows that are already loaded don't need another request, just more room.
        let next = match cursor {
            _ if shown < loaded => format!("{command} | less"),
            Some(cursor) => format!("next page: --cursor {cursor}"),
            None => format!("{command} --limit {}", total.number()),
        };
        self.suggest_command(&format!("{shown} of {total}"), &next);
    }

    /// Adds a table with at most `max_rows` rows, followed by the number of hidden rows and the command that shows them.
    pub fn grid(&mut self, grid: Grid, max_rows: usize, more: &str) {
        self.partial_grid(grid, max_rows, 0, more);
    }

    /// Like [`Self::grid`], for a table that lacks another `unread` rows.
    pub(crate) fn partial_grid(&mut self, grid: Grid, max_rows: usize, unread: usize, more: &str) {
        let hidden = grid.len().saturating_sub(max_rows) + unread;
        self.table(grid, max_rows);
        if hidden > 0 {
            self.suggest_command(&format!("{hidden} more"), more);
        }
    }

    /// Adds a table with at most `max_rows` rows, followed by how many more there are.
    pub fn excerpt(&mut self, grid: Grid, max_rows: usize) {
        let hidden = grid.len().saturating_sub(max_rows);
        self.table(grid, max_rows);
        if hidden > 0 {
            self.toned(Tone::Faint, format!("and {hidden} more"));
        }
    }

    /// Adds a line that stands for some rows, if there are any, with the command that shows them.
    pub fn fold(&mut self, grid: Grid, noun: &str, command: &str) {
        if grid.rows().is_empty() {
            return;
        }

        let mut summary = text::count(grid.len() as u64, noun);
        if self.is_command_line() {
            summary += &format!("   {command}");
        }
        self.parts.push(Part::Folded { summary, grid });
    }

    fn table(&mut self, grid: Grid, max_rows: usize) {
        if grid.rows().is_empty()
            && let Some(empty_message) = &grid.empty_message
        {
            self.line(empty_message);
        }
        self.parts.push(Part::Table(grid, max_rows));
    }

    /// Sets the state of the page's subject.
    pub fn set_state(&mut self, state: &'static str) {
        self.state = Some(state);
    }

    pub fn state(&self) -> Option<&'static str> {
        self.state
    }

    pub fn parts(&self) -> &[Part] {
        &self.parts
    }

    pub fn len(&self) -> usize {
        self.lines().len()
    }

    /// Returns the page as lines for a terminal of its width.
    pub fn lines(&self) -> Vec<Line> {
        self.lines_and_rows().map(|(line, _)| line).collect()
    }

    /// Returns the page's lines, each with the table row that it displays, if any.
    pub fn lines_and_rows(&self) -> impl Iterator<Item = (Line, Option<&Row>)> {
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

    pub fn finish(self) -> String {
        let painted = |(tone, line): Line| match tone.code() {
            Some(code) if self.colour => format!("\u{1b}[{code}m{line}\u{1b}[0m\n"),
            _ => line + "\n",
        };

        let mut text = String::new();
        for part in &self.parts {
            // Tables have been fitted already, and a block or a diff has to stay as it is.
            let is_wrapped = self.is_terminal && matches!(part, Part::Line(..) | Part::Prose(..));
            for (tone, line) in part.lines(self.width) {
                let rows = if is_wrapped {
                    wrap(&line, self.width)
                } else {
                    vec![line]
                };
                text.extend(rows.into_iter().map(|row| painted((tone, row))));
            }
        }
        text
    }
}

impl Part {
    fn lines(&self, width: usize) -> Vec<Line> {
        let indented = |indent: usize, line: &str| format!("{}{line}", " ".repeat(indent));
        match self {
            Self::Line(tone, line) => vec![(*tone, escape_line(line))],
            Self::Gap => vec![(Tone::Plain, String::new())],
            Self::Fields(fields) => {
                let width = fields.iter().map(|(label, _)| label.name().len()).max().unwrap_or(0);
                let line =
                    |(label, value): &(Label, String)| format!("{:width$}  {}", label.name(), escape_line(value));
                fields.iter().map(|field| (Tone::Plain, line(field))).collect()
            }
            Self::Block(indent, lines) | Self::Prose(indent, lines) => escape_block(lines)
                .lines()
                .map(|line| (Tone::Plain, indented(*indent, line)))
                .collect(),
            Self::Draft(indent, text) => {
                // A path or a URL has to stay in one piece.
                let options = textwrap::Options::new(width.saturating_sub(*indent))
                    .word_separator(textwrap::WordSeparator::AsciiSpace)
                    .word_splitter(textwrap::WordSplitter::NoHyphenation)
                    .break_words(false);
                escape_block(text)
                    .lines()
                    .flat_map(|line| textwrap::wrap(line, &options))
                    .map(|row| (Tone::Plain, indented(*indent, &row)))
                    .collect()
            }
            Self::Folded { summary, .. } => vec![(Tone::Faint, escape_line(summary))],
            Self::Diff(indent, diff) => escape_block(diff)
                .lines()
                .map(|line| (Tone::for_diff_line(line), indented(*indent, line)))
                .collect(),
            Self::Table(grid, max_rows) => grid.lines(*max_rows, width),
        }
    }
}
