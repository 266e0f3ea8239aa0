//! Reads here-documents, whose bodies only start on the line after their `<<`.

use std::mem;
use std::rc::Rc;

use super::{Parser, PendingDocument};
use crate::syntax::tree::Input;
use crate::syntax::word::{Word, escape, unescape};

impl Parser<'_> {
    /// Reads what follows `<<`.
    pub(super) fn start_here_document(&mut self) -> Input {
        let strips_tabs = self.eat("-");

        let before = self.rest;
        let delimiter = unescape(&self.read_operand().unwrap_or_default());
        let as_written = &before[..before.len() - self.rest.len()];

        let body = Rc::default();
        self.pending_documents.push(PendingDocument {
            delimiter,
            strips_tabs,
            is_literal: as_written.contains(['\'', '"', '\\']),
            body: Rc::clone(&body),
        });
        Input::HereDocument(body)
    }

    /// Reads the bodies of the here-documents that were started on the previous line.
    pub(super) fn read_here_documents(&mut self) {
        for document in mem::take(&mut self.pending_documents) {
            let text = self.read_body(&document);

            let mut body = Word::new();
            if document.is_literal {
                body = escape(&text);
            } else {
                self.parse_excerpt(&text, |parser| parser.read_interpolated(None, &mut body));
            }
            document.body.get_or_init(|| body);
        }
    }

    /// Reads past the delimiter, and returns the lines before it.
    fn read_body(&mut self, document: &PendingDocument) -> String {
        let mut body = String::new();

        while !self.rest.is_empty() {
            if document.strips_tabs {
                self.eat_while(|c| c == '\t');
            }
            if self.eat_delimiter(&document.delimiter) {
                break;
            }

            body.push_str(self.eat_while(|c| c != '\n'));
            body.extend(self.next_char());
        }
        body
    }

    /// Skips the line that ends a here-document, if it comes next.
    fn eat_delimiter(&mut self, delimiter: &str) -> bool {
        let Some(after) = self.rest.strip_prefix(delimiter) else {
            return false;
        };

        let ends_line = after.is_empty() || after.starts_with('\n') || after.starts_with("\r\n");
        // Bash also accepts the end of a substitution directly after the delimiter, as in `EOF)`.
        let ends_substitution = self.substitutions > 0 && after.starts_with(')');
        if !ends_line && !ends_substitution {
            return false;
        }

        self.rest = after;
        self.eat("\r");
        self.eat("\n");
        true
    }
}
