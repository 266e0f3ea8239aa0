//! Generates the code that scripts use to read and write records. It's derived from the records' fields and fully
//! unrolled, because looping over field names would be several times slower.

use crate::record::with_all_records;
use crate::table::{Record, array_header};

/// Generates the code that fills in the prelude's `shapes` table. Each kind of record gets `read`, `copy` and `pack`.
/// `read` takes the position where reading stopped, followed by the fields.
pub(super) fn generate() -> String {
    macro_rules! shapes {
        ($($record:ty),+ $(,)?) => { [$(generate_shape::<$record>()),+].concat() };
    }
    with_all_records!(shapes)
}

fn generate_shape<R: Record>() -> String {
    let table = R::TABLE.name();
    let (usual, rare) = R::FIELDS.split_at(R::USUAL);
    let (read, copy, pack) = (
        read_record(table, usual, rare),
        copy_record(usual, rare),
        pack_record(usual, rare),
    );
    let names = list(rare, ", ", |_, field| format!("'{field}'"));
    format!("\nshapes.{table} = {{rare = {{{names}}}, read = {read}, copy = {copy}, pack = {pack}}}\n")
}

/// Joins a piece of code for each field, given its number.
fn list(fields: &[&str], separator: &str, generate: impl Fn(usize, &str) -> String) -> String {
    let pieces = Vec::from_iter((1..).zip(fields).map(|(number, field)| generate(number, field)));
    pieces.join(separator)
}

/// Generates a constructor, which lets Lua allocate the table at the right size. It leaves out the rare fields, because
/// even `nil` would take up room.
fn construct(usual: &[&str], prefix: &str) -> String {
    let fields = list(usual, ", ", |_, field| format!("{field} = {prefix}{field}"));
    format!("local new = {{{fields}}}")
}

fn read_record(table: &str, usual: &[&str], rare: &[&str]) -> String {
    let read_rare = match rare {
        [] => String::new(),
        _ => format!("if rare then for i = 1, #rare, 2 do new[shapes.{table}.rare[rare[i]]] = rare[i + 1] end end"),
    };
    let (parameters, new) = (usual.join(", "), construct(usual, ""));
    format!("function(_, {parameters}, rare) {new} {read_rare} return new end")
}

fn copy_record(usual: &[&str], rare: &[&str]) -> String {
    let copy_rare = list(rare, " ", |_, field| {
        format!("if r.{field} then new.{field} = r.{field} end")
    });
    format!("function(r) {} {copy_rare} return new end", construct(usual, "r."))
}

/// A rare field that's `false` counts as absent.
fn pack_record(usual: &[&str], rare: &[&str]) -> String {
    let fields = usual.join(", r.");
    let pack_usual = format!("return {} .. cmsgpack.pack(r.{fields})", header_literal(usual.len()));
    if rare.is_empty() {
        return format!("function(r) {pack_usual} end");
    }

    let has_rare = rare.join(" or r.");
    let list_rare = list(rare, " ", |number, field| {
        format!("if r.{field} then n = n + 2 rare[n - 1], rare[n] = {number}, r.{field} end")
    });
    let header = header_literal(usual.len() + 1);
    format!(
        "function(r) if not (r.{has_rare}) then {pack_usual} end local rare, n = new_list(), 0 {list_rare} \
         return {header} .. cmsgpack.pack(r.{fields}, rare) end"
    )
}

fn header_literal(length: usize) -> String {
    let bytes: Vec<String> = array_header(length).iter().map(|byte| format!("\\{byte:03}")).collect();
    format!("'{}'", bytes.concat())
}
