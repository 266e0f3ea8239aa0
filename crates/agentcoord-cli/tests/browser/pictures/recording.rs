//! Records commands and their output as an animated SVG, which plays wherever Markdown shows images.

use std::path::Path;

use maud::{Html, html};
use vt100::{Cell, Color};

use crate::terminal::Terminal;

const COLUMNS: u16 = 100;
const MAX_ROWS: u16 = 60;

// In pixels.
const CELL_WIDTH: f64 = 8.4;
const ROW_HEIGHT: f64 = 19.0;
const PADDING: f64 = 16.0;

// In seconds.
const KEYSTROKE: f64 = 0.025;
const LINE_PAUSE: f64 = 0.4;
const READING_PAUSE: f64 = 1.2;
const FINAL_PAUSE: f64 = 6.0;

const BACKGROUND: &str = "#16161a";
const FOREGROUND: &str = "#e6e6ea";
const FAINT: &str = "#9b9ba6";
/// The terminal's eight basic colours.
const PALETTE: [&str; 8] = [
    FAINT, "#ff8a80", "#6fd08c", "#eeb055", "#93a8ff", "#d7a0ff", "#6fd0d0", FOREGROUND,
];

pub(super) struct Recording {
    terminal: Terminal,
    emulator: vt100::Parser,
    /// When each row starts and finishes appearing.
    times: Vec<[f64; 2]>,
    clock: f64,
}

impl Recording {
    pub(super) fn new(terminal: Terminal) -> Self {
        let bin = Path::new(env!("CARGO_BIN_EXE_agentcoord")).parent().unwrap();
        let path = format!("{}:{}", bin.display(), std::env::var("PATH").unwrap());
        let terminal = terminal.variable("PATH", &path).variable("AGENTCOORD_COLOR", "always");

        Self {
            terminal: terminal.variable("COLUMNS", &COLUMNS.to_string()),
            emulator: vt100::Parser::new(MAX_ROWS.try_into().unwrap(), COLUMNS.try_into().unwrap(), 0),
            times: Vec::new(),
            clock: 0.5,
        }
    }

    /// Types a command, runs it, and asserts that it succeeds.
    pub(super) fn run(&mut self, command: &str) {
        let output = self
            .terminal
            .program("sh")
            .args(["-c", &format!("{command} 2>&1")])
            .output()
            .unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.success(), "{text}");

        let keystrokes = f64::from(u16::try_from(command.len()).unwrap());
        self.print(
            &format!("\x1b[32m$\x1b[0m \x1b[1m{command}\x1b[0m\n"),
            keystrokes * KEYSTROKE,
        );
        self.clock += 10.0 * KEYSTROKE;
        for line in text.lines().chain([""]) {
            self.print(&format!("{line}\n"), 0.0);
            self.clock += LINE_PAUSE;
        }
        self.clock += READING_PAUSE;
    }

    /// Prints one line. It has to fit in a row, because the emulator would wrap it in the middle of a word.
    fn print(&mut self, text: &str, seconds: f64) {
        self.emulator.process(text.replace('\n', "\r\n").as_bytes());

        let (row, _) = self.emulator.screen().cursor_position();
        assert_eq!(usize::from(row), self.times.len() + 1, "too wide: {text}");
        self.times.resize(row.into(), [self.clock, self.clock + seconds]);
        self.clock += seconds;
    }

    /// Draws the final screen, with a cover over each row that slides away. Without animation, the covers are gone.
    pub(super) fn to_svg(&self) -> String {
        let rows = u16::try_from(self.times.len() - 1).unwrap();
        let width = (f64::from(COLUMNS) * CELL_WIDTH + 2.0 * PADDING).round();
        let height = f64::from(rows) * ROW_HEIGHT + 2.0 * PADDING;
        let keyframes: String = (0..rows).map(|row| self.animate_cover(row)).collect();

        let svg = html! {
            svg xmlns="http://www.w3.org/2000/svg" width=(width) height=(height) viewBox=(format!("0 0 {width} {height}")) {
                style {
                    "text{font:14px ui-monospace,Menlo,Consolas,monospace;white-space:pre}"
                    ".cover{transform:translateX(100%);fill:" (BACKGROUND) "}"
                    "@media(prefers-reduced-motion:no-preference){" (Html::from_already_escaped(keyframes)) "}"
                }
                rect width="100%" height="100%" rx="8" fill=(BACKGROUND) {}
                @for row in 0..rows { (self.draw_row(row)) "\n" }
            }
        };
        svg.into_string() + "\n"
    }

    fn animate_cover(&self, row: u16) -> String {
        // The loop starts with the finished screen, which is all that a quick glance or a preview will catch.
        let clock = self.clock;
        let total = clock + FINAL_PAUSE;
        let [start, end] = self.times[usize::from(row)].map(|time| 100.0 * time / total);
        let end = end + 0.01;
        let steps = self.list_cells(row).len().max(1);
        let distance = f64::from(u16::try_from(steps).unwrap()) * CELL_WIDTH;

        format!(
            "\n#row{row}{{animation:row{row} {total:.1}s steps({steps}) -{clock:.1}s infinite}}\
             @keyframes row{row}{{0%,{start:.2}%{{transform:none}}{end:.2}%,100%{{transform:translateX({distance:.0}px)}}}}"
        )
    }

    fn draw_row(&self, row: u16) -> Html {
        let top = PADDING + f64::from(row) * ROW_HEIGHT;
        let cells = self.list_cells(row);
        let length = f64::from(u16::try_from(cells.len()).unwrap()) * CELL_WIDTH;

        html! {
            @if !cells.is_empty() {
                // The length is fixed, so that columns line up in whichever font the reader has.
                text x=(PADDING) y=(top + 14.0) textLength=(format!("{length:.0}")) xml:space="preserve" {
                    @for run in cells.chunk_by(|one, next| describe_style(one) == describe_style(next)) {
                        tspan style=(describe_style(run[0])) {
                            @for cell in run { @if cell.has_contents() { (cell.contents()) } @else { " " } }
                        }
                    }
                }
                rect.cover id=(format!("row{row}")) x=(PADDING) y=(top) width="100%" height=(ROW_HEIGHT) {}
            }
        }
    }

    /// Returns a row's cells, without the blank ones at its end.
    fn list_cells(&self, row: u16) -> Vec<&Cell> {
        let mut cells: Vec<_> = (0..COLUMNS)
            .filter_map(|column| self.emulator.screen().cell(row, column))
            .collect();
        while cells.pop_if(|cell| cell.contents().trim().is_empty()).is_some() {}
        cells
    }
}

fn describe_style(cell: &Cell) -> String {
    let colour = match cell.fgcolor() {
        Color::Idx(index) => PALETTE[usize::from(index) % PALETTE.len()],
        _ if cell.dim() => FAINT,
        _ => FOREGROUND,
    };
    format!("fill:{colour}{}", if cell.bold() { ";font-weight:bold" } else { "" })
}
