//! Generates the code that scripts use to read and write records. It's derived from the records' fields and fully
//! unrolled, because looping over field names would be several times slower.

use crate::record::with_all_records;
use crate::table::{Record, head};

/// Generates the code that fills in the prelude's `shapes` table. Each kind of record gets `read`, `copy` and `pack`.
/// `read` has a variant for the usual number of stored fields and one for any number, and each takes the position where
/// reading stopped, followed by the fields.
pub(super) fn text() -> String {
    macro_rules! shapes {
        ($($record:ty),+ $(,)?) => { [$(shape::<$record>()),+].concat() };
    }
    with_all_records!(shapes)
}

fn shape<R: Record>() -> String {
    let (all, usual) = (R::FIELDS, &R::FIELDS[..R::USUAL]);
    let rare: Vec<String> = R::FIELDS[R::USUAL..]
        .iter()
        .map(|field| format!("r.{field} ~= nil"))
        .collect();
    let mut text = format!("\nshapes.{} = {{read = {{}}}}\n", R::TABLE.name());
    let mut define = |what: &str, body: &str| text.push_str(&format!("shapes.{}.{what} = {body}\n", R::TABLE.name()));
    let reader = |fields: &[&str]| format!("function(_, {}) return {} end", fields.join(", "), table(fields, ""));
    define("read.any", &reader(all));
    if !rare.is_empty() {
        define(&format!("read[{}]", usual.len()), &reader(usual));
    }
    // As in Rust, the rare fields are left out only when all of them are absent.
    let either = |of: &dyn Fn(&[&str]) -> String| {
        if rare.is_empty() {
            return format!("function(r) return {} end", of(all));
        }
        format!(
            "function(r) if {} then return {} end return {} end",
            rare.join(" or "),
            of(all),
            of(usual)
        )
    };
    define("copy", &either(&|fields| table(fields, "r.")));
    define("pack", &either(&packed));
    text
}

/// Generates a table constructor, which lets Lua allocate the table at the right size.
fn table(fields: &[&str], from: &str) -> String {
    let fields: Vec<String> = fields.iter().map(|field| format!("{field} = {from}{field}")).collect();
    format!("{{{}}}", fields.join(", "))
}

fn packed(fields: &[&str]) -> String {
    let begin: String = head(fields.len()).iter().map(|byte| format!("\\{byte:03}")).collect();
    format!("'{begin}' .. cmsgpack.pack(r.{})", fields.join(", r."))
}
