//! The rules of a start, as a table.

use agentcoord_git::CommitId;

use self::Given::*;
use super::*;
use crate::record::Outcome;

/// The last run's entries, today's plan, any other facts, and the decision.
#[rustfmt::skip]
const CASES: &[(&str, &str, &[Given], &str)] = &[
    // A first run does what's open.
    ("",                           "a b:ticked",        &[],                         "add skip"),

    // The same plan continues, in any order.
    ("a:landed b:unchanged c:open","c b a",             &[],                         "keep keep keep"),
    ("a:failed b:cancelled",       "a b",               &[],                         "keep keep"),
    ("a:failed b:cancelled",       "a b",               &[Retries],                  "retry keep"),
    ("a:landed b:open c:landed",   "a b c:ticked",      &[StartsOver],               "redo redo skip"),

    // A tick ends the work, and taking one away asks for it again.
    ("a:landed b:open",            "a:ticked b:ticked", &[],                         "keep close"),
    ("a:failed",                   "a:ticked",          &[Retries],                  "close"),
    ("a:landed b:landed",          "a b",               &[Unticked("a")],            "redo keep"),

    // Missing work takes unfinished work with it, unless it's no longer asked for.
    ("a:landed b:landed c:open",   "a b c",             &[Missing("a")],             "redo keep redo, a is missing"),
    ("a:landed",                   "a",                 &[Missing("a"), Merged],     "redo, a is missing"),
    ("a:landed b:open",            "a:ticked b",        &[Missing("a")],             "keep keep"),
    ("a:landed b:open",            "b",                 &[Missing("a")],             "keep"),
    ("a:landed",                   "a",                 &[Missing("a"), StartsOver], "redo"),
    ("a:landed",                   "a",                 &[Missing("a"), NoPlan],     "keep"),

    // A run ends when some of it is merged, or when it's finished and needs no merge.
    ("a:landed",                   "a",                 &[],                         "keep"),
    ("a:landed b:open",            "a b",               &[Merged],                   "keep keep, ended"),
    ("a:unchanged",                "a",                 &[Merged],                   "keep, ended"),
    ("a:open",                     "a",                 &[Merged],                   "keep"),
    ("a:landed b:cancelled",       "a b",               &[Direct],                   "keep keep, ended"),
    ("a:landed b:failed",          "a b",               &[Direct],                   "keep keep"),

    // After that, a plan is new as soon as it has lost an item.
    ("a:landed",                   "a x y",             &[Merged],                   "keep add add, ended"),
    ("a:landed b:landed",          "a",                 &[Merged],                   "redo, ended"),
    ("a:failed b:open c:landed",   "a b",               &[Merged],                   "retry keep, ended"),
    ("a:landed b:landed",          "a",                 &[Merged, NoPlan],           "keep, ended"),
    ("a:landed catch-up:landed",   "a",                 &[Merged],                   "keep, ended"),

    // Before that, open items have to replace finished ones in most of it. A tie is an edit.
    ("a:landed b:landed",          "a x y",             &[],                         "redo add add"),
    ("a:landed b:landed c:landed", "a x",               &[],                         "redo add"),
    ("a:landed b:landed",          "a x",               &[],                         "keep add"),
    ("a:landed b:landed c:landed", "a",                 &[],                         "keep"),
    ("a:landed b:open c:open",     "a x y",             &[],                         "keep add add"),
    ("a:landed b:landed",          "a x y:ticked",      &[],                         "keep add skip"),
];

/// How a case differs from a plain start of a plan whose run hasn't been merged.
#[derive(Clone, Copy, Debug)]
enum Given {
    Merged,
    Direct,
    Missing(&'static str),
    Unticked(&'static str),
    NoPlan,
    StartsOver,
    Retries,
}

#[test]
fn the_facts_determine_what_happens_to_each_part() {
    for &(entries, plan, givens, expected) in CASES {
        let record = RunRecord {
            entries: entries.split_whitespace().map(parse_entry).collect(),
            ..RunRecord::default()
        };
        let parts: Vec<Part> = plan.split_whitespace().map(parse_part).collect();

        let decision = decide(&build_facts(&record, &parts, givens));
        assert_eq!(
            describe(&decision),
            expected,
            "`{plan}` after `{entries}`, given {givens:?}"
        );
    }
}

fn parse_part(word: &str) -> Part {
    let name = word.trim_end_matches(":ticked");
    let mut part = Part::named(PartKey::new(name), name);
    part.is_ticked = name != word;
    part
}

fn parse_entry(word: &str) -> Entry {
    let (name, state) = word.split_once(':').expect("a state");
    let commit = CommitId::parse("1".repeat(40)).expect("a commit");
    let outcome = match state {
        "open" => None,
        "landed" => Some(Outcome::Landed { commit, summary: None }),
        "unchanged" => Some(Outcome::Unchanged { reason: String::new() }),
        "failed" => Some(Outcome::Failed { reason: String::new() }),
        "cancelled" => Some(Outcome::Cancelled),
        _ => panic!("unknown state in {word}"),
    };
    Entry {
        part: parse_part(name),
        mark: Mark::new(name),
        outcome,
        ..Entry::default()
    }
}

fn build_facts<'a>(record: &'a RunRecord, parts: &'a [Part], givens: &[Given]) -> Facts<'a> {
    let mut facts = Facts {
        record,
        parts,
        delivery: Delivery::Pending,
        missing: BTreeSet::new(),
        unticked: BTreeSet::new(),
        has_plan: true,
        starts_over: false,
        retries: false,
    };
    for &given in givens {
        match given {
            Merged => facts.delivery = Delivery::Merged,
            Direct => facts.delivery = Delivery::Direct,
            Missing(name) => facts.missing.extend([Mark::new(name)]),
            Unticked(name) => facts.unticked.extend([PartKey::new(name)]),
            NoPlan => facts.has_plan = false,
            StartsOver => facts.starts_over = true,
            Retries => facts.retries = true,
        }
    }
    facts
}

fn describe(decision: &Decision<'_>) -> String {
    let verdicts = decision.verdicts.iter().map(|(_, verdict)| match verdict {
        Verdict::Skip => "skip",
        Verdict::Add => "add",
        Verdict::Redo => "redo",
        Verdict::Keep(_) => "keep",
        Verdict::Retry(_) => "retry",
        Verdict::Close(_) => "close",
    });

    let mut clauses = vec![Vec::from_iter(verdicts).join(" ")];
    for entry in &decision.missing {
        clauses.push(format!("{} is missing", entry.mark));
    }
    if decision.has_ended {
        clauses.push("ended".to_owned());
    }
    clauses.join(", ")
}
