//! Recognizes imports and definitions, and returns the names that they bind.

use super::entries::SHARED;
use super::language::Language;
use super::scan::{is_string, is_word, outer_tokens, skip_brackets, unquote};

/// The objects that an SQL `CREATE` statement can define.
const SQL_OBJECTS: &str = "table view index function procedure trigger type sequence schema extension domain";

/// Returns the names that an import binds, or its whole text if it binds none.
///
/// Returns `None` for other statements, and for imports whose order matters.
pub(super) fn name_import(language: Language, tokens: &[&str]) -> Option<Vec<String>> {
    use Language::{C, CSharp, Go, Java, JavaScript, Kotlin, Php, Python, Ruby, Rust};

    let tokens = match tokens {
        ["pub", "(", ..] => skip_brackets(&tokens[1..]),
        ["pub", rest @ ..] => rest,
        _ => tokens,
    };
    let tokens = tokens.strip_suffix(&[";"]).unwrap_or(tokens);
    if outer_tokens(tokens).any(|(_, token)| token == ";") {
        return None;
    }

    let names = match (language, tokens) {
        (Rust, ["mod", name] | ["extern", "crate", .., name]) => vec![(*name).to_owned()],
        (Rust | Php, ["use", rest @ ..]) | (Java | Kotlin, ["import", rest @ ..]) => list_bound_names(rest),
        (Python, ["from", "__future__", ..] | ["from", .., "*"]) => return None,
        (Python, ["from", rest @ ..]) => list_bound_names(rest),
        (Python, ["import", rest @ ..]) => rest.split(|token| *token == ",").flat_map(name_python_module).collect(),
        (Go, ["import", rest @ ..]) => vec![name_go_import(rest)?],
        (JavaScript, ["import", rest @ .., "from", _]) => list_bound_names(rest),
        (JavaScript, ["import", module]) | (JavaScript, ["export", .., "*", "from", module]) => {
            vec![unquote(module).into()]
        }
        (JavaScript, ["export", rest @ .., "from", _]) => list_bound_names(rest)
            .iter()
            .map(|name| format!("export {name}"))
            .collect(),
        (JavaScript, ["const" | "let" | "var", rest @ .., "=", "require", "(", _, ")"]) => list_bound_names(rest),
        (CSharp, ["using", alias, "=", ..]) => vec![(*alias).to_owned()],
        (CSharp, ["using", ..] | ["global", "using", ..]) if !tokens.contains(&"=") => vec![tokens.concat()],
        (C, ["#", "include", ..]) => vec![tokens.concat()],
        (Ruby, ["require" | "require_relative", path]) => vec![unquote(path).to_owned()],
        (Php, ["require_once" | "include_once", ..]) => vec![tokens[1..].concat()],
        _ => return None,
    };
    (!names.is_empty()).then_some(names)
}

/// Returns the last word of each path in a list such as `a::{self, b, c as d}`.
pub(super) fn list_bound_names(tokens: &[&str]) -> Vec<String> {
    let mut names = Vec::new();
    let mut parent = "";
    for (at, token) in tokens.iter().enumerate() {
        if let [name, "::", "{", ..] = tokens[at..] {
            parent = name;
        }
        if !tokens.get(at + 1).is_none_or(|next| matches!(*next, "," | "}" | ")")) {
            continue;
        }
        match *token {
            "self" => names.push(parent.to_owned()),
            // These bind no name, so the end of their path stands in for one: `a::b::*`, or `io::Write as _`.
            "*" | "_" => names.push(tokens[at.saturating_sub(4)..=at].concat()),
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
        [path] if is_string(path) => unquote(path)
            .rsplit('/')
            .find(|part| !is_version(part))
            .map(str::to_owned),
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
        (Language::Python, [name, "=" | ":", ..]) if is_literal(read_value(tokens)?) => (*name).to_owned(),
        (Language::Ruby, [.., last]) if *last != "end" => return None,
        (Language::Rust, ["impl", ..] | ["unsafe", "impl", ..]) => return name_rust_impl(tokens),
        // The method `func (s *Server) Run()` is named `Server.Run`.
        (Language::Go, ["func", "(", ..]) => {
            let rest = skip_brackets(&tokens[1..]);
            let receiver = outer_tokens(&tokens[2..tokens.len() - rest.len()]).filter(|(_, token)| is_word(token));
            format!("{}.{}", receiver.last()?.1, rest.first()?)
        }
        // A test such as `it("works", ...)` or `it.skip("works", ...)` is known by its title.
        (Language::JavaScript, ["test" | "it" | "describe", rest @ ..]) => match rest {
            ["(", title, ",", ..] | [".", _, "(", title, ",", ..] if is_string(title) => {
                format!("test {}", unquote(title))
            }
            _ => return None,
        },
        _ => return name_by_keyword(language, tokens),
    };
    Some(vec![name])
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
            [word, after @ ..] if is_in(modifiers, word) || (keyword.is_some() && matches!(*word, "*" | "!")) => after,
            // Type parameters can come before the name, as in Kotlin's `fun <T> first(`.
            ["<", ..] if keyword.is_some() => &rest[rest.iter().position(|token| *token == ">")? + 1..],
            _ => break,
        };
    }

    let keyword = keyword?;
    // A value that runs code may depend on what comes before it.
    let is_variable = language == Language::JavaScript && keyword == "const" && tokens.first() != Some(&"export");
    if is_variable && !is_constant(read_value(rest)?) {
        return None;
    }

    let mut names = vec![read_path(rest)?];
    if tokens.starts_with(&["export", "default"]) {
        names.push("export default".to_owned());
    }
    Some(names)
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
        ["async" | "function" | "class" | "{" | "[", ..] | [_] | [_, ";"] => true,
        _ => is_literal(value) || outer_tokens(value).any(|(_, token)| token == "=>"),
    }
}

/// Reads a name such as `a`, `a.b` or `a::b`.
fn read_path(tokens: &[&str]) -> Option<String> {
    let mut path = unquote(tokens.first().filter(|first| is_word(first) || is_string(first))?).to_owned();
    for pair in tokens[1..]
        .chunks_exact(2)
        .take_while(|pair| matches!(pair[0], "." | "::"))
    {
        path.push('.');
        path.push_str(unquote(pair[1]));
    }
    Some(path)
}

/// A type may have several plain `impl` blocks, so those are known by their functions.
fn name_rust_impl(tokens: &[&str]) -> Option<Vec<String>> {
    let (header, body) = tokens.split_at(tokens.iter().position(|token| *token == "{")?);
    let title = header.join(" ");
    if header.contains(&"for") {
        return Some(vec![title]);
    }
    let members = body
        .windows(2)
        .filter(|pair| matches!(pair[0], "fn" | "const") && pair[1] != "fn");
    Some(members.map(|pair| format!("{title}::{}", pair[1])).collect())
}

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

    let open = tokens.iter().position(|token| matches!(*token, "(" | "=" | "{"))?;
    let has_body = tokens.last() == Some(&"}");
    match &tokens[..=open] {
        // A macro such as `TEST(Suite, Name) { ... }`.
        [_, "("] if has_body => Some(tokens[..tokens.len() - skip_brackets(&tokens[open..]).len()].concat()),
        // A prototype doesn't clash with its function.
        [_, .., name, "("] if is_word(name) => Some(if has_body {
            (*name).to_owned()
        } else {
            format!("{name};")
        }),
        _ => None,
    }
}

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
    let (targets, rest) = tokens.split_at(tokens.iter().position(|token| matches!(*token, ":" | "::" | "="))?);
    match (targets, rest) {
        ([], _) | (_, ["=", ..] | [_, "=", ..]) => None,
        // Repeating this target is harmless.
        ([".PHONY"], _) => Some(Vec::new()),
        _ => Some(targets.iter().map(|target| (*target).to_owned()).collect()),
    }
}
