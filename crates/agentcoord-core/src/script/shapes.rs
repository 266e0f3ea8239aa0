//! Generates the code that scripts use to read and write records. It's derived from the records' fields and fully
//! unrolled, because looping over field names would be several times slower.

use crate::record::with_all_records;
use crate::table::{Record, array_header};

/// Generates the code that fills in the prelude's `shapes` table. Each kind of record gets `read`, `copy` and `pack`.
/// `read` has a variant for the usual number of stored fields and one for any number, and each takes the position where
/// reading stopped, followed by the fields.
pub(super) fn generate() -> String {
    macro_rules! shapes {
        ($($record:ty),+ $(,)?) => { [$(generate_shape::<$record>()),+].concat() };
    }
    with_all_records!(shapes)
}

fn generate_shape<R: Record>() -> String {
    let table = R::TABLE.name();
    let (usual, rare) = R::FIELDS.split_at(R::USUAL);

    let mut code = format!("\nshapes.{table} = {{read = {{}}}}\n");
    let mut define = |name: &str, function: String| code.push_str(&format!("shapes.{table}.{name} = {function}\n"));

    define("read.any", read_function(R::FIELDS));
    if !rare.is_empty() {
        define(&format!("read[{}]", usual.len()), read_function(usual));
    }
    define("copy", record_function::<R>(|fields| table_constructor(fields, "r.")));
    define("pack", record_function::<R>(pack_expression));
    code
}

fn read_function(fields: &[&str]) -> String {
    let parameters = fields.join(", ");
    format!("function(_, {parameters}) return {} end", table_constructor(fields, ""))
}

/// Generates a function that returns an expression over a record's fields. As in Rust, the rare fields are left out
/// only when all of them are absent.
fn record_function<R: Record>(expression: fn(&[&str]) -> String) -> String {
    let (usual, rare) = R::FIELDS.split_at(R::USUAL);
    let with_all = expression(R::FIELDS);
    if rare.is_empty() {
        return format!("function(r) return {with_all} end");
    }

    let conditions: Vec<String> = rare.iter().map(|field| format!("r.{field} ~= nil")).collect();
    let has_rare = conditions.join(" or ");
    let with_usual = expression(usual);
    format!("function(r) if {has_rare} then return {with_all} end return {with_usual} end")
}

/// Generates a table constructor, which lets Lua allocate the table at the right size.
fn table_constructor(fields: &[&str], prefix: &str) -> String {
    let fields: Vec<String> = fields
        .iter()
        .map(|field| format!("{field} = {prefix}{field}"))
        .collect();
    format!("{{{}}}", fields.join(", "))
}

fn pack_expression(fields: &[&str]) -> String {
    let header: String = array_header(fields.len())
        .iter()
        .map(|byte| format!("\\{byte:03}"))
        .collect();
    format!("'{header}' .. cmsgpack.pack(r.{})", fields.join(", r."))
}
