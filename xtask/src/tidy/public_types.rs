//! The rule that a new public type can gain a field or a variant without breaking the programs that use it.

use anyhow::{Context, Result};
use syn::parse::ParseStream;
use syn::visit::Visit;
use syn::{Attribute, Ident, ItemEnum, ItemMacro, ItemStruct, Token, Visibility, token};

use super::tree::{File, Tree};
use crate::semver::CRATES;

/// The types that were released without room to grow. Giving them room would be a breaking change itself.
const RELEASED: &str = "compat/lists/exhaustive-types.txt";

/// Finds new types in the stable API that are neither `#[non_exhaustive]` nor have a private field.
pub(super) fn can_grow(tree: &Tree) -> Result<Vec<String>> {
    let lists = tree.files().filter(|file| file.path == RELEASED);
    let mut released: Vec<&str> = lists.flat_map(|file| file.text.lines()).collect();
    let hidden: Vec<String> = tree.rust().flat_map(list_hidden_modules).collect();

    let mut problems = Vec::new();
    for name in CRATES {
        let sources = format!("crates/{name}/src/");
        for file in tree.rust().filter(|file| file.path.starts_with(&sources)) {
            if hidden.iter().any(|folder| module_folder(file).starts_with(folder)) {
                continue;
            }

            let mut types = ExhaustiveTypes::default();
            types.visit_file(&syn::parse_file(&file.text).with_context(|| format!("could not parse {}", file.path))?);
            for found in types.0.iter().map(|found| format!("{name} {found}")) {
                // Each line excuses one type, so that a new one can't hide behind a namesake.
                if let Some(position) = released.iter().position(|line| *line == found) {
                    released.swap_remove(position);
                } else {
                    problems.push(format!(
                        "{}: {found} needs `#[non_exhaustive]` or a private field",
                        file.path
                    ));
                }
            }
        }
    }
    Ok(problems)
}

/// Lists the folders of the modules that a crate's root or a folder's own file hides. They have no stable API.
fn list_hidden_modules(file: &File) -> Vec<String> {
    let Some(sources) = file.path.strip_suffix("lib.rs").or(file.path.strip_suffix("mod.rs")) else {
        return Vec::new();
    };
    let declarations = file.text.split("#[doc(hidden)]\npub mod ").skip(1);
    let names = declarations.filter_map(|rest| rest.split_once(';'));
    names.map(|(name, _)| format!("{sources}{name}/")).collect()
}

fn module_folder(file: &File) -> String {
    file.path.replace(".rs", "/")
}

/// The names of the types that a program can construct or match in full. Anything that's `pub` is exported, because of
/// the `unreachable_pub` lint.
#[derive(Default)]
struct ExhaustiveTypes(Vec<String>);

impl ExhaustiveTypes {
    fn add_unless_exempt(&mut self, attributes: &[Attribute], name: &Ident) {
        let is_exempt = |attribute: &Attribute| {
            let is_hidden = attribute.parse_args::<Ident>().is_ok_and(|word| word == "hidden");
            attribute.path().is_ident("non_exhaustive") || (attribute.path().is_ident("doc") && is_hidden)
        };
        if !attributes.iter().any(is_exempt) {
            self.0.push(name.to_string());
        }
    }
}

impl Visit<'_> for ExhaustiveTypes {
    fn visit_item_struct(&mut self, item: &ItemStruct) {
        if is_public(&item.vis) && item.fields.iter().all(|field| is_public(&field.vis)) {
            self.add_unless_exempt(&item.attrs, &item.ident);
        }
    }

    fn visit_item_enum(&mut self, item: &ItemEnum) {
        if is_public(&item.vis) {
            self.add_unless_exempt(&item.attrs, &item.ident);
        }
    }

    /// The macros that declare a public type, such as `record!`, start with its doc comment and its name.
    fn visit_item_macro(&mut self, item: &ItemMacro) {
        let read_start = |input: ParseStream<'_>| {
            let attributes = input.call(Attribute::parse_outer)?;
            let name = input.parse()?;
            let is_type =
                input.is_empty() || input.peek(token::Brace) || input.peek(Token![::]) || input.peek(Token![,]);
            if is_type && !attributes.is_empty() {
                self.add_unless_exempt(&attributes, &name);
            }
            Ok(())
        };
        // This fails for other macros, and because the rest is left unread.
        drop(item.mac.parse_body_with(read_start));
    }
}

fn is_public(visibility: &Visibility) -> bool {
    matches!(visibility, Visibility::Public(_))
}

#[cfg(test)]
mod tests {
    use super::super::{finds, holds};
    use super::*;

    #[test]
    fn new_public_types_can_grow() {
        holds(can_grow);

        for (file, text, problems) in [
            ("group", "pub struct Group { pub limit: u32 }", 1),
            ("group", "pub struct Group;", 1),
            ("group", "pub enum Pause { Tag }", 1),
            ("group", "record! { /** A group. */ Group { limit: u32; } }", 1),
            ("group", "string_enum! { /** A pause. */ Pause::word { Tag = 1, } }", 1),
            ("group", "claim_verb! { /** Pauses. */ Pause, 1 {} }", 1),
            ("group", "pub struct Old; mod new { pub struct Old; }", 1),
            ("group", "pub struct Old;", 0),
            ("group", "pub struct Group { pub limit: u32, name: String }", 0),
            ("group", "#[non_exhaustive] pub enum Pause { Tag }", 0),
            ("group", "claim_verb! { #[non_exhaustive] Pause, 1 {} }", 0),
            ("group", "#[doc(hidden)] pub struct Group;", 0),
            ("group", "pub(crate) struct Group;", 0),
            ("json/text", "pub struct Text;", 0),
        ] {
            let files = [
                (RELEASED, "agentcoord-core Old\n"),
                ("crates/agentcoord-core/src/lib.rs", "#[doc(hidden)]\npub mod json;"),
                (&format!("crates/agentcoord-core/src/{file}.rs"), text),
            ];
            assert_eq!(finds(can_grow, &files), problems, "{text}");
        }
    }
}
