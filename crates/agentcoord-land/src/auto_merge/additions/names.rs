//! Recognizes imports and definitions, and returns the names that they bind.
//!
//! The functions here match on the tokens of one statement. For example, `use a::b;` arrives as
//! `["use", "a", "::", "b", ";"]`. A name is only compared with other names, so it doesn't have to be an identifier:
//! any text will do, as long as two statements that conflict get the same one.

use super::entries::SHARED;
use super::language::Language;
use super::scan::{is_string, is_word, outer_tokens, skip_brackets, unquote};

/// The objects that an SQL `CREATE` statement can define.
const SQL_OBJECTS: &str = "table view index function procedure trigger type sequence schema extension domain";
/// How many tokens before a `*` or `_` stand in for the name that it doesn't bind. That's two segments of a path.
const UNNAMED_CONTEXT: usize = 4;

/// Returns the names that an import binds, or its whole text if it binds none.
///
/// Returns `None` for other statements, and for imports whose order matters.
pub(super) fn name_import(language: Language, tokens: &[&str]) -> Option<Vec<String>> {
    use Language::{C, CSharp, Go, Java, JavaScript, Kotlin, Php, Python, Ruby, Rust};

    let tokens = skip_visibility(tokens);
    let tokens = tokens.strip_suffix(&[";"]).unwrap_or(tokens);
    let has_several_statements = outer_tokens(tokens).any(|(_, token)| token == ";");
    if has_several_statements {
        return None;
    }

    let names = match (language, tokens) {
        (Rust, ["mod", name] | ["extern", "crate", .., name]) => vec![(*name).to_owned()],
        (Rust | Php, ["use", rest @ ..]) | (Java | Kotlin, ["import", rest @ ..]) => list_bound_names(rest),
        // A `__future__` import has to come first, and a `*` can override any name that's imported above it.
        (Python, ["from", "__future__", ..] | ["from", .., "*"]) => return None,
        (Python, ["from", rest @ ..]) => list_bound_names(rest),
        (Python, ["import", rest @ ..]) => rest.split(|token| *token == ",").flat_map(name_python_module).collect(),
        (Go, ["import", rest @ ..]) => vec![name_go_import(rest)?],
        (JavaScript, _) => name_javascript_import(tokens)?,
        (CSharp, ["using", alias, "=", ..]) => vec![(*alias).to_owned()],
        (CSharp, ["using", ..] | ["global", "using", ..]) if !tokens.contains(&"=") => vec![tokens.concat()],
        (C, ["#", "include", ..]) => vec![tokens.concat()],
        (Ruby, ["require" | "require_relative", path]) => vec![unquote(path).to_owned()],
        (Php, ["require_once" | "include_once", ..]) => vec![tokens[1..].concat()],
        _ => return None,
    };
    (!names.is_empty()).then_some(names)
}

/// Returns what follows Rust's `pub` or `pub(crate)`.
fn skip_visibility<'t, 'a>(tokens: &'t [&'a str]) -> &'t [&'a str] {
    match tokens {
        ["pub", "(", ..] => skip_brackets(&tokens[1..]),
        ["pub", rest @ ..] => rest,
        _ => tokens,
    }
}

fn name_javascript_import(tokens: &[&str]) -> Option<Vec<String>> {
    match tokens {
        // `import a, { b } from "module"`
        ["import", bindings @ .., "from", _] => Some(list_bound_names(bindings)),
        // `import "module"` and `export * from "module"` bind nothing, so they're known by their module.
        ["import", module] | ["export", .., "*", "from", module] => Some(vec![unquote(module).to_owned()]),
        // `export { a } from "module"` only conflicts with another export of `a`.
        ["export", bindings @ .., "from", _] => {
            let names = list_bound_names(bindings);
            Some(names.iter().map(|name| format!("export {name}")).collect())
        }
        // `const { a } = require("module")`
        ["const" | "let" | "var", bindings @ .., "=", "require", "(", _, ")"] => Some(list_bound_names(bindings)),
        _ => None,
    }
}

/// Returns the last word of each path in a list. For `a::{self, b, c as d}`, those are `a`, `b` and `d`.
pub(super) fn list_bound_names(tokens: &[&str]) -> Vec<String> {
    let mut names = Vec::new();
    // The name before the latest `::{`, which is what `self` refers to.
    let mut parent = "";

    for (at, token) in tokens.iter().enumerate() {
        if let [name, "::", "{", ..] = tokens[at..] {
            parent = name;
        }
        let ends_path = tokens.get(at + 1).is_none_or(|next| matches!(*next, "," | "}" | ")"));
        if !ends_path {
            continue;
        }

        match *token {
            "self" => names.push(parent.to_owned()),
            // These bind no name, so the end of their path stands in for one: `a::b::*`, or `io::Write as _`.
            "*" | "_" => names.push(tokens[at.saturating_sub(UNNAMED_CONTEXT)..=at].concat()),
            name if is_word(name) => names.push(name.to_owned()),
            _ => {}
        }
    }
    names
}

/// Names one module of an `import` statement. `a.b` also binds `a`, which it may share with `a.c`.
fn name_python_module(tokens: &[&str]) -> Vec<String> {
    match tokens {
        [] => Vec::new(),
        [.., "as", alias] => vec![(*alias).to_owned()],
        [package, ..] => vec![format!("import {}", tokens.concat()), format!("{SHARED}{package}")],
    }
}

/// Returns the name that a line such as `"net/http"` or `log "example.com/log"` binds.
pub(super) fn name_go_import(tokens: &[&str]) -> Option<String> {
    let is_version = |part: &str| {
        part.strip_prefix('v')
            .is_some_and(|number| number.parse::<u32>().is_ok())
    };
    match tokens {
        // `"example.com/log/v2"` binds `log`.
        [path] if is_string(path) => unquote(path)
            .rsplit('/')
            .find(|part| !is_version(part))
            .map(str::to_owned),
        // `_ "embed"` binds nothing, so it's known by its path.
        ["_", path] => Some((*path).to_owned()),
        [alias, path] if is_word(alias) && is_string(path) => Some((*alias).to_owned()),
        _ => None,
    }
}

/// Returns the names that a statement defines, or `None` if it isn't a complete definition.
pub(super) fn name_definition(language: Language, tokens: &[&str]) -> Option<Vec<String>> {
    let name = match (language, tokens) {
        (Language::C, _) => name_c_definition(tokens)?,
        (Language::Sql, _) => name_sql_object(tokens)?,
        (Language::Make, _) => return name_make_targets(tokens),
        (Language::Shell, ["function", name, .., "}"] | [name, "(", ")", "{", .., "}"]) => (*name).to_owned(),
        // A constant such as `LIMIT = 3` or `LIMIT: int = 3`.
        (Language::Python, [name, "=" | ":", ..]) if is_literal(read_value(tokens)?) => (*name).to_owned(),
        // A Ruby definition is only complete with its `end`.
        (Language::Ruby, [.., last]) if *last != "end" => return None,
        (Language::Rust, ["impl", ..] | ["unsafe", "impl", ..]) => return name_rust_impl(tokens),
        (Language::Go, ["func", "(", ..]) => name_go_method(&tokens[1..])?,
        (Language::JavaScript, ["test" | "it" | "describe", call @ ..]) => name_javascript_test(call)?,
        _ => return name_by_keyword(language, tokens),
    };
    Some(vec![name])
}

/// Names a method from the tokens after `func`. For example, `(s *Server) Run()` is named `Server.Run`.
fn name_go_method(tokens: &[&str]) -> Option<String> {
    let after_receiver = skip_brackets(tokens);
    let receiver = &tokens[1..tokens.len() - after_receiver.len()];

    let (_, type_name) = outer_tokens(receiver).filter(|(_, token)| is_word(token)).last()?;
    let method = after_receiver.first()?;
    Some(format!("{type_name}.{method}"))
}

/// Names a test by its title, from the tokens after `it` in `it("works", ...)` or `it.skip("works", ...)`.
fn name_javascript_test(call: &[&str]) -> Option<String> {
    match call {
        ["(", title, ",", ..] | [".", _, "(", title, ",", ..] if is_string(title) => {
            Some(format!("test {}", unquote(title)))
        }
        _ => None,
    }
}

/// Returns a name for each decorator or attribute that starts with a path, such as `@app.get("/health")`.
pub(super) fn name_routes(attributes: &[&str]) -> Vec<String> {
    let routes = attributes
        .split(|token| matches!(*token, "@" | "#"))
        .filter_map(|attribute| {
            let open = attribute.iter().position(|token| *token == "(")?;
            let path = unquote(attribute.get(open + 1)?);
            path.starts_with('/')
                .then(|| format!("{} {path}", attribute[..open].concat()))
        });
    routes.collect()
}

/// Reads definitions such as `pub(crate) async fn name` and `export default class Name`.
fn name_by_keyword(language: Language, tokens: &[&str]) -> Option<Vec<String>> {
    let (keyword, rest) = skip_to_name(language, tokens)?;

    // A value that runs code may depend on what comes before it.
    let is_variable = language == Language::JavaScript && keyword == "const" && tokens.first() != Some(&"export");
    if is_variable && !is_constant(read_value(rest)?) {
        return None;
    }

    let mut names = vec![read_path(rest)?];
    // A module can only have one default export, whatever its name.
    if tokens.starts_with(&["export", "default"]) {
        names.push("export default".to_owned());
    }
    Some(names)
}

/// Skips the modifiers and keywords that begin a definition. Returns the last keyword and the tokens from the name
/// onward, so `pub const fn new()` gives `fn` and `new()`. Returns `None` if there's no keyword.
fn skip_to_name<'t, 'a>(language: Language, tokens: &'t [&'a str]) -> Option<(&'a str, &'t [&'a str])> {
    let (modifiers, keywords) = language.definition_words();
    let is_in = |words: &str, token: &str| words.split_whitespace().any(|word| word == token);

    let mut keyword = None;
    let mut rest = tokens;
    loop {
        rest = match rest {
            ["pub", "(", ..] => skip_brackets(&rest[1..]),
            ["extern", abi, after @ ..] if is_string(abi) => after,
            // In `fun open(`, the second word is the name even though it could be a modifier.
            [_, "(" | "=" | ":", ..] if keyword.is_some() => break,
            [word, after @ ..] if is_in(keywords, word) => {
                keyword = Some(*word);
                after
            }
            [word, after @ ..] if is_in(modifiers, word) => after,
            // These are part of the keyword in `function*` and `macro_rules!`.
            ["*" | "!", after @ ..] if keyword.is_some() => after,
            // Type parameters can come before the name, as in Kotlin's `fun <T> first(`.
            ["<", ..] if keyword.is_some() => &rest[rest.iter().position(|token| *token == ">")? + 1..],
            _ => break,
        };
    }

    Some((keyword?, rest))
}

/// Returns the right-hand side of an assignment.
fn read_value<'t, 'a>(tokens: &'t [&'a str]) -> Option<&'t [&'a str]> {
    outer_tokens(tokens)
        .find(|(_, token)| *token == "=")
        .map(|(equals, _)| &tokens[equals + 1..])
}

/// Returns whether a value consists only of strings, numbers and punctuation, so it can't depend on other code.
fn is_literal(value: &[&str]) -> bool {
    let mut words = value.iter().filter(|token| is_word(token));
    words.all(|word| word.starts_with(char::is_numeric) || matches!(*word, "True" | "False" | "None"))
}

/// Returns whether a JavaScript value is a function or a literal. Anything else may have side effects.
fn is_constant(value: &[&str]) -> bool {
    match value {
        ["async" | "function" | "class" | "{" | "[", ..] => true,
        // A single token, such as `null` or another name, runs no code.
        [_] | [_, ";"] => true,
        _ => is_literal(value) || outer_tokens(value).any(|(_, token)| token == "=>"),
    }
}

/// Reads a name such as `a`, `a.b` or `a::b`.
fn read_path(tokens: &[&str]) -> Option<String> {
    let (first, rest) = tokens.split_first()?;
    if !is_word(first) && !is_string(first) {
        return None;
    }

    // Each further segment is a pair of tokens: a separator and a name.
    let mut path = unquote(first).to_owned();
    let (pairs, _) = rest.as_chunks();
    for [_, name] in pairs.iter().take_while(|pair| matches!(pair, ["." | "::", _])) {
        path.push('.');
        path.push_str(unquote(name));
    }
    Some(path)
}

/// Names the implementation of a trait by its header, such as `impl Display for Date`. A type may have several plain
/// `impl` blocks, so those get a name for each function and constant instead, such as `impl Date::new`.
fn name_rust_impl(tokens: &[&str]) -> Option<Vec<String>> {
    let (header, body) = tokens.split_at(tokens.iter().position(|token| *token == "{")?);
    let title = header.join(" ");
    if header.contains(&"for") {
        return Some(vec![title]);
    }

    // In `const fn new`, the name is the word after `fn`.
    let members = body
        .windows(2)
        .filter(|pair| matches!(pair[0], "fn" | "const") && pair[1] != "fn");
    Some(members.map(|pair| format!("{title}::{}", pair[1])).collect())
}

/// Names a macro, a type or a function in C or C++.
fn name_c_definition(tokens: &[&str]) -> Option<String> {
    match tokens {
        ["#", "define", name, ..] => return Some((*name).to_owned()),
        ["#", ..] => return None,
        ["typedef", .., name, ";"] if is_word(name) => return Some((*name).to_owned()),
        ["struct" | "class" | "enum" | "union", name, "{" | ":", ..] | ["enum", "class", name, ..] => {
            return Some((*name).to_owned());
        }
        _ => {}
    }

    // What's left is only a function if a `(` comes before any `=` or `{`.
    let open = tokens.iter().position(|token| matches!(*token, "(" | "=" | "{"))?;
    let has_body = tokens.last() == Some(&"}");
    match &tokens[..=open] {
        // A macro such as `TEST(Suite, Name) { ... }` is known by everything before its body.
        [_, "("] if has_body => {
            let body = skip_brackets(&tokens[open..]);
            Some(tokens[..tokens.len() - body.len()].concat())
        }
        [_, .., name, "("] if is_word(name) && has_body => Some((*name).to_owned()),
        // A prototype gets a different name, because it doesn't clash with its function.
        [_, .., name, "("] if is_word(name) => Some(format!("{name};")),
        _ => None,
    }
}

/// Returns the name in a statement such as `CREATE TABLE IF NOT EXISTS shop.orders (...);`.
fn name_sql_object(tokens: &[&str]) -> Option<String> {
    let lowercase: Vec<_> = tokens.iter().map(|token| token.to_lowercase()).collect();
    let words: Vec<_> = lowercase.iter().map(String::as_str).collect();
    let ["create", rest @ .., ";"] = words.as_slice() else {
        return None;
    };

    // A few words may come before the kind of object, as in `CREATE OR REPLACE TEMPORARY VIEW`.
    let object = rest
        .iter()
        .take(4)
        .position(|word| SQL_OBJECTS.split(' ').any(|object| object == *word))?;
    let rest = &rest[object + 1..];
    let rest = rest.strip_prefix(&["concurrently"]).unwrap_or(rest);
    read_path(rest.strip_prefix(&["if", "not", "exists"]).unwrap_or(rest))
}

/// Returns the targets of a rule such as `a b: c`, or `None` for an assignment such as `A = b` or `A := b`.
fn name_make_targets(tokens: &[&str]) -> Option<Vec<String>> {
    let separator = tokens.iter().position(|token| matches!(*token, ":" | "::" | "="))?;
    let (targets, rest) = tokens.split_at(separator);
    match (targets, rest) {
        ([], _) | (_, ["=", ..] | [_, "=", ..]) => None,
        // Repeating this target is harmless.
        ([".PHONY"], _) => Some(Vec::new()),
        _ => Some(targets.iter().map(|target| (*target).to_owned()).collect()),
    }
}
