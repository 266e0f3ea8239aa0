//! Runs generated commands in real Bash, and compares what they changed with the prediction.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Component, Path, PathBuf};
use std::process::{Command, Stdio};

use agentcoord_shell::Dialect;
use agentcoord_testkit::random::Random;
use agentcoord_testkit::size;

use crate::project::Project;

/// Ways to name files that exist. Every path stays inside the project, even after `cd src`.
#[rustfmt::skip]
const FILES: &[&str] = &[
    "a.rs", "b.rs", "./a.rs", "'c d.rs'", "c\\ d.rs", "\"b\".rs", "$'a.rs'", "src/a.rs", "src/deep/c.rs", "[id].tsx",
    "\"$PWD/b.rs\"", "\"$(pwd)\"/a.rs",
];

/// Words that expand to several files, or to ones that can't be predicted.
const FILE_LISTS: &[&str] = &[
    "{a,b}.rs",
    "?.rs",
    "src/*.rs",
    "[^a].rs",
    "*/*/c.rs",
    "$(echo b.rs)",
    "`echo a.rs`",
];

/// Commands that change files. `@f` is a file, `@l` is one or more, `@n` is a new name, and `@t` is tricky text.
#[rustfmt::skip]
const WRITES: &[&str] = &[
    "echo x > @f", "echo x >>@f", "echo x 2>&1 >| @n", "echo x &>@f", "echo x >& @f", "> @f echo x", "echo x | tee -a @l",
    "rm @l", "rm -rf -- @l", "rm -r src", "unlink @f", "touch @n{1..2}", "truncate -s 1 @l", "dd if=x.sh of=@f",
    "cp x.sh @f", "cp -t src/deep @l", "cp -fv @l src/deep/", "cp --target-dir=src/deep @f", "cp -r src/deep/. .",
    "cp -rT src/deep src", "mv @f @n", "mv -t src/deep @l", "mv src @n", "install -m 644 x.sh @f", "ln -sf x.sh @n",
    "sed -i s/^/x/ @l", "sed -Ei 's/^/x/' @l", "sed -e 1d -si @f", "sed --in-pl -n -e p -e p @f", "sed 1d @f -i",
    "perl -0pi -e s/^/x/ @l", "perl -0777 -i -lpe 's/^/x/' @f", "sort -o @f x.sh", "cat > @f <<'E'\n@t\nE\n:",
    "cat <<E\n$(rm @f)\nE\n:", "F=@f; rm \"$F\"", "export F=@f; rm \"${F}\"", "F='a.rs b.rs'; rm $F", "F='?.rs'; rm $F",
    "F=(@l @f); rm \"${F[@]}\"", "F=a; F+=.rs; rm $F", "F=a.rs; F=b.rs rm $F", "R='rm -f'; $R @f", "F=@f bash -c 'rm \"$F\"'",
    "for f in @l; do mv \"$f\" \"$f.@n\"; done", "F=a.rs; if [ -d src ]; then F=b.rs; fi; rm $F",
    "F=a.rs; [ -d none ] && F=b.rs; rm $F", "echo a.rs | xargs rm", "find . -name b.rs -delete", "env -C src rm a.rs",
    "timeout -s KILL 60 nice -n 1 rm @f", "echo 'rm a.rs' | bash", "eval 'F=b.rs'; rm $F", "rm ${NONE:-a.rs}",
    "echo a.rs | while read f; do rm $f; done",
];

/// Commands that change nothing, however much they look like it.
#[rustfmt::skip]
const READS: &[&str] = &[
    "cat @l", "sed -n s/i/x/p @f", "sed -e -i @f", "perl -Mstrict -ne print @f", "echo rm @f", "echo '>' @f", "[[ a > @f ]]",
    "echo $((2 > 1)) $((1 << 2))", "timeout 60 grep rm @f", "command -v rm @f", "echo \"$(cat <<'E'\n@t\nE\n)\"",
    "x=$(cat <<-\\E\n\t@t\n\tE\n)", "cat <<\"E\" | cat\n@t\nE\n:", ": # ; rm @f\n:", "echo \"${x:-) > a.rs}\"",
    "echo $(case a in a) echo rm a.rs;; esac)", "diff <(cat @f) @f",
];

const TRICKY_TEXTS: &[&str] = &[
    "1) run `rm a.rs`",
    "Handle '(' in names",
    "it's $(rm b.rs)",
    "\" > a.rs",
    ")\"; rm a.rs",
];

/// Ways to combine commands. `@c` is a command.
#[rustfmt::skip]
const COMPOUNDS: &[&str] = &[
    "@c; @c", "@c\n@c", "@c && @c", "( @c )", "{ @c; } 2>&1", "(cd src && @c); @c", "cd src | cat; @c", "(cd src; @c)",
    "(pushd src; popd; @c)", "if true; then @c; fi", "case x in (y) ;; x|z) @c;; esac", ": \"$( @c )\"", "f() { @c; }; f",
    "for i in 1; do @c; done", "{ @c; } & wait", "false || { @c; }",
];

struct Generator {
    random: Random,
    new_names: usize,
}

impl Generator {
    fn choose(&mut self, templates: &[&str]) -> String {
        let template = templates[self.random.below(templates.len())];

        let mut parts = template.split('@');
        let mut text = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (kind, rest) = part.split_at(1);
            text += &self.fill_in(kind);
            text += rest;
        }
        text
    }

    fn fill_in(&mut self, kind: &str) -> String {
        match kind {
            "c" if self.random.one_in(4) => self.choose(COMPOUNDS),
            "c" if self.random.one_in(3) => self.choose(READS),
            "c" => self.choose(WRITES),
            "l" if self.random.one_in(2) => self.choose(FILE_LISTS),
            "f" | "l" => self.choose(FILES),
            "t" => self.choose(TRICKY_TEXTS),
            "n" => {
                self.new_names += 1;
                format!("new{}", self.new_names)
            }
            _ => format!("@{kind}"),
        }
    }
}

/// What one command did, and what was predicted.
struct Comparison {
    /// The files that changed without being predicted.
    missed: Vec<PathBuf>,
    /// The files that existed and were predicted to change, but didn't.
    false_alarms: Vec<PathBuf>,
    is_in_doubt: bool,
}

fn compare_with_bash(command: &str) -> Comparison {
    let project = Project::new(Dialect::Sh);
    for file in read_files(project.root()).keys().filter(|file| !file.ends_with("x.sh")) {
        fs::write(file, format!("{}\n", file.display())).expect("a file");
    }

    let effects = project.effects(command);
    let predicted: Vec<PathBuf> = effects.files.iter().map(|file| normalize(file)).collect();
    let before = read_files(project.root());

    Command::new("bash")
        .args(["-c", command])
        .current_dir(project.root())
        .env("PWD", project.root())
        .env_remove("BASH_ENV")
        .stdin(Stdio::null())
        .output()
        .expect("this test needs bash");

    let after = read_files(project.root());
    let all_files = before.keys().chain(after.keys());
    let changed: BTreeSet<&PathBuf> = all_files.filter(|file| before.get(*file) != after.get(*file)).collect();

    let is_predicted = |file: &&PathBuf| predicted.iter().any(|path| file.starts_with(path));
    // A glob whose matches have just been removed stands for itself. A new file with such a name isn't anyone's work.
    let is_unmatched_glob = |file: &&PathBuf| {
        let is_pattern = |word: &&&str| word.contains(['*', '?', '[']);
        !before.contains_key(*file) && FILE_LISTS.iter().filter(is_pattern).any(|glob| file.ends_with(glob))
    };
    let is_untouched = |path: &&PathBuf| before.contains_key(*path) && !changed.contains(path);
    Comparison {
        missed: changed
            .iter()
            .copied()
            .filter(|file| !is_predicted(file) && !is_unmatched_glob(file))
            .cloned()
            .collect(),
        false_alarms: predicted.iter().filter(is_untouched).cloned().collect(),
        is_in_doubt: effects.doubt.is_some(),
    }
}

/// Reads the content of every file below `dir`. A link counts as empty.
fn read_files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();

    for entry in fs::read_dir(dir).expect("a directory") {
        let path = entry.expect("an entry").path();
        if path.is_symlink() {
            files.insert(path, Vec::new());
        } else if path.is_dir() {
            files.extend(read_files(&path));
        } else {
            files.insert(path.clone(), fs::read(path).expect("a file"));
        }
    }
    files
}

fn normalize(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for component in path.components() {
        if component == Component::ParentDir {
            normal.pop();
        } else {
            normal.push(component);
        }
    }
    normal
}

#[test]
fn prediction_lists_every_changed_file_or_is_marked_uncertain() {
    let seeds = size::seeds(200, 1_500);
    let cases = seeds.end - seeds.start;
    let mut doubts = 0;
    let mut false_alarms = 0;

    for seed in seeds {
        let random = Random::new(seed);
        let command = Generator { random, new_names: 0 }.choose(&["@c", "@c", "@c; @c"]);
        let comparison = compare_with_bash(&command);

        let missed = &comparison.missed;
        assert!(
            missed.is_empty() || comparison.is_in_doubt,
            "seed {seed} missed {missed:?}:\n{command}"
        );
        doubts += u64::from(comparison.is_in_doubt);
        false_alarms += u64::from(!comparison.false_alarms.is_empty());
    }

    // Doubting or predicting everything would pass too. False alarms come from untaken branches and failing commands.
    assert!(doubts * 100 <= cases * 20, "{doubts} of {cases} commands are in doubt");
    assert!(
        false_alarms * 100 <= cases * 10,
        "{false_alarms} of {cases} commands raise a false alarm"
    );
}

#[test]
fn commands_that_only_read_raise_no_alarm() {
    for seed in size::seeds(60, 300) {
        let random = Random::new(seed);
        let command = Generator { random, new_names: 0 }.choose(READS);
        let comparison = compare_with_bash(&command);

        let Comparison {
            missed,
            false_alarms,
            is_in_doubt,
        } = comparison;
        assert_eq!(
            (missed, false_alarms, is_in_doubt),
            (vec![], vec![], false),
            "{command}"
        );
    }
}
