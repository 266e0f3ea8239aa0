//! The syntax of each language, as far as it's needed to find comments, strings and definitions.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Language {
    C,
    CSharp,
    Go,
    Java,
    JavaScript,
    Json,
    Kotlin,
    Make,
    Php,
    Python,
    Ruby,
    Rust,
    Shell,
    Sql,
    Toml,
}

/// The delimiters of a string or a block comment.
#[derive(Clone, Copy)]
pub(super) struct Quote {
    pub(super) open: &'static str,
    pub(super) close: &'static str,
    pub(super) has_escapes: bool,
    pub(super) spans_lines: bool,
}

impl Quote {
    const fn short(mark: &'static str) -> Self {
        Self {
            open: mark,
            close: mark,
            has_escapes: true,
            spans_lines: false,
        }
    }

    const fn long(mark: &'static str) -> Self {
        Self {
            open: mark,
            close: mark,
            has_escapes: true,
            spans_lines: true,
        }
    }

    const fn raw(open: &'static str, close: &'static str) -> Self {
        Self {
            open,
            close,
            has_escapes: false,
            spans_lines: true,
        }
    }
}

const DOUBLE: Quote = Quote::short("\"");
const SINGLE: Quote = Quote::short("'");
const LONG_DOUBLE: Quote = Quote::long("\"");
const TRIPLE: Quote = Quote::long("\"\"\"");
const RUST_STRINGS: [Quote; 4] = [
    Quote::raw("r##\"", "\"##"),
    Quote::raw("r#\"", "\"#"),
    Quote::raw("r\"", "\""),
    LONG_DOUBLE,
];

impl Language {
    pub(super) fn from_extension(extension: &str) -> Option<Self> {
        Some(match extension {
            "c" | "h" | "cc" | "cpp" | "cxx" | "hh" | "hpp" => Self::C,
            "cs" => Self::CSharp,
            "go" => Self::Go,
            "java" => Self::Java,
            "js" | "jsx" | "mjs" | "cjs" | "ts" | "tsx" | "mts" | "cts" => Self::JavaScript,
            "json" | "jsonc" | "json5" => Self::Json,
            "kt" | "kts" => Self::Kotlin,
            "mk" => Self::Make,
            "php" => Self::Php,
            "py" | "pyi" => Self::Python,
            "rb" => Self::Ruby,
            "rs" => Self::Rust,
            "sh" | "bash" | "zsh" => Self::Shell,
            "sql" => Self::Sql,
            "toml" => Self::Toml,
            _ => return None,
        })
    }

    pub(super) fn line_comments(self) -> &'static [&'static str] {
        match self {
            Self::Make | Self::Python | Self::Ruby | Self::Shell | Self::Toml => &["#"],
            Self::Php => &["//", "# "],
            Self::Sql => &["--"],
            _ => &["//"],
        }
    }

    pub(super) fn block_comment(self) -> Option<Quote> {
        match self {
            Self::Make | Self::Python | Self::Shell | Self::Toml => None,
            Self::Ruby => Some(Quote::raw("=begin", "=end")),
            _ => Some(Quote::raw("/*", "*/")),
        }
    }

    /// Returns the kinds of strings, with longer opening delimiters first.
    pub(super) fn strings(self) -> &'static [Quote] {
        match self {
            Self::C => const { &[Quote::raw("R\"(", ")\""), DOUBLE, SINGLE] },
            Self::CSharp => const { &[TRIPLE, Quote::raw("@\"", "\""), DOUBLE, SINGLE] },
            Self::Go => const { &[Quote::raw("`", "`"), DOUBLE, SINGLE] },
            Self::Java | Self::Kotlin => const { &[TRIPLE, DOUBLE, SINGLE, Quote::short("`")] },
            Self::JavaScript | Self::Json => const { &[Quote::long("`"), DOUBLE, SINGLE] },
            Self::Make => const { &[Quote::raw("define ", "endef")] },
            Self::Php | Self::Ruby => const { &[LONG_DOUBLE, Quote::long("'")] },
            Self::Python => const { &[TRIPLE, Quote::long("'''"), DOUBLE, SINGLE] },
            Self::Rust => &RUST_STRINGS,
            Self::Shell => const { &[LONG_DOUBLE, Quote::raw("'", "'")] },
            Self::Sql => const { &[Quote::raw("$$", "$$"), Quote::raw("'", "'"), DOUBLE, Quote::short("`")] },
            Self::Toml => const { &[TRIPLE, Quote::raw("'''", "'''"), DOUBLE, Quote::raw("'", "'")] },
        }
    }

    /// Returns the opening and the closing brackets that always come in pairs.
    pub(super) fn brackets(self) -> [&'static str; 2] {
        match self {
            Self::Make => ["", ""],
            // The patterns of a `case` end with a lone parenthesis.
            Self::Shell => ["{", "}"],
            _ => ["([{", ")]}"],
        }
    }

    pub(super) fn is_word_char(self, letter: char) -> bool {
        let extra = match self {
            Self::JavaScript | Self::Php => "_$",
            Self::Make => "_-./%$(){}",
            Self::Shell => "_-:.",
            Self::Toml => "_-",
            _ => "_",
        };
        letter.is_alphanumeric() || extra.contains(letter)
    }

    /// Returns the words that may begin a definition, and the keywords that its name follows, separated by spaces.
    pub(super) fn definition_words(self) -> (&'static str, &'static str) {
        match self {
            Self::CSharp | Self::Java | Self::Kotlin | Self::Php => (
                "public private protected internal static final abstract sealed partial readonly open data value \
                 annotation inline suspend operator infix const",
                "class interface enum record struct trait object typealias fun function val",
            ),
            Self::Go => ("", "func type const var"),
            Self::JavaScript => (
                "export default declare abstract async",
                "function class interface type enum const",
            ),
            Self::Python => ("async", "def class"),
            Self::Ruby => ("", "def class module"),
            Self::Rust => (
                "pub async unsafe extern mut",
                "fn struct enum union trait type const static mod macro_rules",
            ),
            Self::C | Self::Json | Self::Make | Self::Shell | Self::Sql | Self::Toml => ("", ""),
        }
    }
}
