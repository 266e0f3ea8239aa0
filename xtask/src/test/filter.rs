//! Selects tests, in the same way for nextest and for the standard test harness.

use std::path::Path;

/// Selects tests by their binary, and by parts of their names.
#[derive(Clone, Copy)]
pub(super) struct Filter<'a> {
    binaries: Binaries<'a>,
    /// If this is empty, every test matches.
    only: &'a [&'a str],
    except: &'a [&'a str],
}

/// The test binaries that a filter applies to. A package's name stands for its integration tests, in `tests/it`.
#[derive(Clone, Copy)]
enum Binaries<'a> {
    All,
    Only(&'a str),
    AllBut(&'a str),
}

impl<'a> Filter<'a> {
    pub(super) const ALL: Self = Self::only(&[]);

    pub(super) const fn only(only: &'a [&'a str]) -> Self {
        Self {
            binaries: Binaries::All,
            only,
            except: &[],
        }
    }

    pub(super) const fn except(self, except: &'a [&'a str]) -> Self {
        Self { except, ..self }
    }

    /// Keeps only a package's integration tests.
    pub(super) const fn within(self, package: &'a str) -> Self {
        let binaries = Binaries::Only(package);
        Self { binaries, ..self }
    }

    /// Leaves out a package's integration tests.
    pub(super) const fn outside(self, package: &'a str) -> Self {
        let binaries = Binaries::AllBut(package);
        Self { binaries, ..self }
    }

    /// Returns the arguments for the binary that's built from `source`, unless none of its tests are wanted.
    pub(super) fn for_libtest(self, source: &Path) -> Option<Vec<&'a str>> {
        let is_from = |package: &str| source.ends_with(format!("{package}/tests/it/main.rs"));
        let applies = match self.binaries {
            Binaries::All => true,
            Binaries::Only(package) => is_from(package),
            Binaries::AllBut(package) => !is_from(package),
        };

        let skipped = self.except.iter().flat_map(|part| ["--skip", part]);
        applies.then(|| self.only.iter().copied().chain(skipped).collect())
    }

    pub(super) fn for_nextest(self) -> String {
        let mut terms = vec![match self.binaries {
            Binaries::All => "all()".to_owned(),
            Binaries::Only(package) => format!("binary_id(={package}::it)"),
            Binaries::AllBut(package) => format!("not binary_id(={package}::it)"),
        }];
        terms.extend(self.except.iter().map(|part| format!("not test({part})")));
        if !self.only.is_empty() {
            terms.push(format!("test(/{}/)", self.only.join("|")));
        }
        terms.join(" and ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_runners_get_the_same_filter() {
        let filter = Filter::only(&["a::", "b"]).except(&["c"]);
        let names = "not test(c) and test(/a::|b/)";
        let sources = [
            "crates/x/tests/it/main.rs",
            "crates/x/src/lib.rs",
            "crates/box/tests/it/main.rs",
        ];

        for (filter, binaries, applies) in [
            (filter, "all()", [true, true, true]),
            (filter.within("x"), "binary_id(=x::it)", [true, false, false]),
            (filter.outside("x"), "not binary_id(=x::it)", [false, true, true]),
        ] {
            let expected = applies.map(|applies| applies.then(|| vec!["a::", "b", "--skip", "c"]));
            assert_eq!(sources.map(|source| filter.for_libtest(Path::new(source))), expected);
            assert_eq!(filter.for_nextest(), format!("{binaries} and {names}"));
        }
    }
}
