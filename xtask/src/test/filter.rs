//! Selects tests, in the same way for nextest and for the standard test harness.

use std::path::Path;

/// Selects tests by their binary, and by parts of their names.
#[derive(Clone, Copy)]
pub(super) struct Filter<'a> {
    packages: Packages<'a>,
    /// The name of a folder in `tests/`.
    binary: Option<&'a str>,
    /// If this is empty, every test matches.
    only: &'a [&'a str],
    except: &'a [&'a str],
}

/// The packages that a filter applies to. A package's name stands for its integration tests, in `tests/`.
#[derive(Clone, Copy)]
enum Packages<'a> {
    All,
    Only(&'a str),
    AllBut(&'a str),
}

impl<'a> Filter<'a> {
    pub(super) const ALL: Self = Self::only(&[]);

    pub(super) const fn only(only: &'a [&'a str]) -> Self {
        Self {
            packages: Packages::All,
            binary: None,
            only,
            except: &[],
        }
    }

    pub(super) const fn except(self, except: &'a [&'a str]) -> Self {
        Self { except, ..self }
    }

    /// Keeps only a package's integration tests.
    pub(super) const fn within(self, package: &'a str) -> Self {
        let packages = Packages::Only(package);
        Self { packages, ..self }
    }

    /// Leaves out a package's integration tests.
    pub(super) const fn outside(self, package: &'a str) -> Self {
        let packages = Packages::AllBut(package);
        Self { packages, ..self }
    }

    /// Keeps only the integration tests in binaries with this name.
    pub(super) const fn in_binary(self, name: &'a str) -> Self {
        let binary = Some(name);
        Self { binary, ..self }
    }

    /// Returns the arguments for the binary that's built from `source`, unless none of its tests are wanted.
    pub(super) fn for_libtest(self, source: &Path) -> Option<Vec<&'a str>> {
        let folder = source.parent()?;
        let is_from = |package: &str| folder.with_file_name("").ends_with(format!("{package}/tests"));
        let has_package = match self.packages {
            Packages::All => true,
            Packages::Only(package) => is_from(package),
            Packages::AllBut(package) => !is_from(package),
        };
        let has_binary = self.binary.is_none_or(|name| folder.ends_with(format!("tests/{name}")));

        let skipped = self.except.iter().flat_map(|part| ["--skip", part]);
        (has_package && has_binary).then(|| self.only.iter().copied().chain(skipped).collect())
    }

    pub(super) fn for_nextest(self) -> String {
        let mut terms = vec![match self.packages {
            Packages::All => "all()".to_owned(),
            Packages::Only(package) => format!("package(={package}) and kind(test)"),
            Packages::AllBut(package) => format!("not (package(={package}) and kind(test))"),
        }];
        terms.extend(self.binary.map(|name| format!("binary(={name})")));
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
            "crates/x/tests/slow/main.rs",
            "crates/x/src/lib.rs",
            "crates/box/tests/it/main.rs",
        ];

        for (filter, binaries, applies) in [
            (filter, "all()", [true, true, true, true]),
            (
                filter.within("x"),
                "package(=x) and kind(test)",
                [true, true, false, false],
            ),
            (
                filter.outside("x"),
                "not (package(=x) and kind(test))",
                [false, false, true, true],
            ),
            (
                filter.in_binary("it"),
                "all() and binary(=it)",
                [true, false, false, true],
            ),
        ] {
            let expected = applies.map(|applies| applies.then(|| vec!["a::", "b", "--skip", "c"]));
            assert_eq!(sources.map(|source| filter.for_libtest(Path::new(source))), expected);
            assert_eq!(filter.for_nextest(), format!("{binaries} and {names}"));
        }
    }
}
