//! Generates the code that scripts use to read and write records. It's derived from the records' fields and fully
//! unrolled, because looping over field names would be several times slower.

use crate::record::with_all_records;
use crate::table::{Record, Table, array_header};

/// The fields whose values differ from one task to the next. They're next to each other, so one call packs them all.
const OWN_TASK_FIELDS: [&str; 5] = ["id", "title", "seq", "created_at", "token"];

/// Generates the code that fills in the prelude's `shapes` table. Each kind of record gets `read`, `copy` and `pack`.
/// `read` takes the position where reading stopped, followed by the fields. A record that has no rare fields is
/// guarded by the prelude's `shapes.guard`.
pub(super) fn generate() -> String {
    macro_rules! shapes {
        ($($record:ty),+ $(,)?) => { [$(generate_shape::<$record>()),+].concat() };
    }
    with_all_records!(shapes)
}

fn generate_shape<R: Record>() -> String {
    let table = R::TABLE.name();
    let (usual, rare) = R::FIELDS.split_at(R::USUAL);
    let parameters = usual.join(", ");
    let [from_parameters, from_record] = ["", "r."].map(|prefix| construct(usual, prefix));
    let packed = pack_fields(R::TABLE, usual);
    let header = header_literal(usual.len());

    if rare.is_empty() {
        return format!(
            "\nshapes.{table} = {{read = function(_, {parameters}) return {{{from_parameters}}} end, \
             copy = function(r) return {{{from_record}}} end, pack = function(r) return {header} .. {packed} end}}\n"
        );
    }

    let names = list(rare, ", ", |_, field| format!("'{field}'"));
    let is_rare = list(rare, ", ", |_, field| format!("{field} = true"));
    // A rare field that's `false` counts as absent.
    let list_rare = list(rare, " ", |number, field| {
        format!("if r.{field} then n = n + 2 rare[n - 1], rare[n] = {number}, r.{field} end")
    });
    let longer_header = header_literal(usual.len() + 1);

    format!(
        "\ndo local names, is_rare = {{{names}}}, {{{is_rare}}} local guard = shapes.guard(is_rare)\
         \nshapes.{table} = {{\
         read = function(_, {parameters}, rare) local new = {{{from_parameters}, is_plain = not rare}} \
           if not rare then return setmetatable(new, guard) end \
           for i = 1, #rare, 2 do new[names[rare[i]]] = rare[i + 1] end return new end, \
         copy = function(r) local new = setmetatable({{{from_record}, is_plain = true}}, guard) \
           if not r.is_plain then \
             for field, value in pairs(r) do if value and is_rare[field] then new[field] = value end end \
           end return new end, \
         pack = function(r) local header, last = {header}, '' \
           if not r.is_plain then local rare, n = new_list(), 0 {list_rare} \
             if n > 0 then header, last = {longer_header}, cmsgpack.pack(rare) end \
           end local packed = memos.packed return header .. {packed} .. last end}} end\n"
    )
}

/// Joins a piece of code for each field, given its number.
fn list(fields: &[&str], separator: &str, generate: impl Fn(usize, &str) -> String) -> String {
    let pieces = Vec::from_iter((1..).zip(fields).map(|(number, field)| generate(number, field)));
    pieces.join(separator)
}

/// Generates the contents of a constructor, which lets Lua allocate the table at the right size. It leaves out the rare
/// fields, because even `nil` would take up room.
fn construct(usual: &[&str], prefix: &str) -> String {
    list(usual, ", ", |_, field| format!("{field} = {prefix}{field}"))
}

/// Generates an expression for the packed fields. Packing a field is slow, and tasks have most of their values in common,
/// so those are looked up instead.
fn pack_fields(table: Table, usual: &[&str]) -> String {
    let is_own = |field: &str| table != Table::Task || OWN_TASK_FIELDS.contains(&field);
    let pieces = usual
        .chunk_by(|one, next| is_own(one) && is_own(next))
        .map(|fields| match fields {
            [field, ..] if is_own(field) => format!("cmsgpack.pack(r.{})", fields.join(", r.")),
            [field @ ("tags" | "requires")] => format!("shapes.pack_words(r.{field})"),
            _ => format!("packed[r.{} or false]", fields[0]),
        });
    Vec::from_iter(pieces).join(" .. ")
}

fn header_literal(length: usize) -> String {
    let bytes: Vec<String> = array_header(length).iter().map(|byte| format!("\\{byte:03}")).collect();
    format!("'{}'", bytes.concat())
}
