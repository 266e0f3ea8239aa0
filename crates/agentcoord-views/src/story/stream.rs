//! Shows what a task's steps emit.

use agentcoord::task::{Chunk, ChunkKind};
use agentcoord_util::escape::{escape_block, escape_line};

/// Returns a value as people see it. Strings run together, and anything else gets a line of JSON.
pub fn format_value(chunk: &Chunk) -> String {
    match chunk.value::<String>() {
        Ok(text) => escape_block(&text),
        Err(_) => escape_line(chunk.json.as_deref().unwrap_or_default().trim()) + "\n",
    }
}

/// Turns chunks into running text, with the step's name above each part.
#[derive(Default)]
pub struct StreamPrinter {
    /// The step whose value was printed last.
    step: Option<String>,
    is_mid_line: bool,
    has_printed: bool,
}

impl StreamPrinter {
    pub fn has_printed(&self) -> bool {
        self.has_printed
    }

    pub fn print(&mut self, chunk: &Chunk) -> String {
        self.has_printed = true;
        let name = escape_line(chunk.step.as_deref().unwrap_or("earlier steps"));
        let remark = match chunk.kind {
            ChunkKind::Value => return self.print_value(chunk, &name),
            ChunkKind::Reset => "output discarded",
            _ => "some output is missing",
        };
        format!("{}[{name}: {remark}]\n", self.interrupt())
    }

    fn print_value(&mut self, chunk: &Chunk, name: &str) -> String {
        let mut text = String::new();
        if self.step != chunk.step {
            text = format!("{}[{name}]\n", self.interrupt());
            self.step.clone_from(&chunk.step);
        }

        text += &format_value(chunk);
        if !text.is_empty() {
            self.is_mid_line = !text.ends_with('\n');
        }
        text
    }

    /// Returns what has to be printed before any other output.
    pub fn interrupt(&mut self) -> &'static str {
        self.step = None;
        if std::mem::take(&mut self.is_mid_line) {
            "\n"
        } else {
            ""
        }
    }
}
