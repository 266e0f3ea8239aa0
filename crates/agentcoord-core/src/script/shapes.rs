//! Generates the code that scripts use to read and write records. It's derived from the records' fields and fully
//! unrolled, because looping over field names would be several times slower.

use crate::record::with_all_records;
use crate::table::{Record, array_header};

/// How many rare fields are packed together. A call costs about as much as packing that many absent fields.
const RARE_FIELDS_PER_CALL: usize = 4;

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

    let parameters = R::FIELDS.join(", ");
    let read = format!("function(_, {parameters}) {} end", build_record(usual, rare, ""));
    let copy = format!("function(r) {} end", build_record(usual, rare, "r."));
    let pack = format!("function(r) {} end", pack_record(usual, rare));
    format!("\nshapes.{table} = {{read = {read}, copy = {copy}, pack = {pack}}}\n")
}

/// Generates statements that return a new record. The constructor lets Lua allocate the table at the right size, and
/// leaves out the rare fields, because even `nil` would take up room.
fn build_record(usual: &[&str], rare: &[&str], prefix: &str) -> String {
    let usual: Vec<String> = usual.iter().map(|field| format!("{field} = {prefix}{field}")).collect();
    let rare: Vec<String> = rare
        .iter()
        .map(|field| format!("if {prefix}{field} ~= nil then new.{field} = {prefix}{field} end"))
        .collect();
    format!("local new = {{{}}} {} return new", usual.join(", "), rare.join(" "))
}

/// Generates statements that return a packed record. As in Rust, the rare fields are left out only when all of them are
/// absent.
fn pack_record(usual: &[&str], rare: &[&str]) -> String {
    let packed_usual = pack_call(usual);
    let return_usual = format!("return {} .. {packed_usual}", header_literal(usual.len()));
    if rare.is_empty() {
        return return_usual;
    }

    let packed_rare: Vec<String> = rare.chunks(RARE_FIELDS_PER_CALL).map(pack_unless_absent).collect();
    format!(
        "local rare = {} if rare == {} then {return_usual} end return {} .. {packed_usual} .. rare",
        packed_rare.join(" .. "),
        absent_literal(rare),
        header_literal(usual.len() + rare.len())
    )
}

fn pack_unless_absent(fields: &[&str]) -> String {
    let is_absent = format!("r.{} == nil", fields.join(" == nil and r."));
    format!("({is_absent} and {} or {})", absent_literal(fields), pack_call(fields))
}

fn pack_call(fields: &[&str]) -> String {
    format!("cmsgpack.pack(r.{})", fields.join(", r."))
}

/// Returns a string literal with MessagePack's `nil` for each of the fields.
fn absent_literal(fields: &[&str]) -> String {
    format!("'{}'", "\\192".repeat(fields.len()))
}

fn header_literal(length: usize) -> String {
    let bytes: Vec<String> = array_header(length).iter().map(|byte| format!("\\{byte:03}")).collect();
    format!("'{}'", bytes.concat())
}
