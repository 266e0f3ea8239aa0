//! The files that a shell command plainly writes, and the commands that change more than single files.
//!
//! This is no shell. It follows directories, variables, loops over words, patterns and braces. What the text does not show
//! passes, and so does every program that the tables do not name. The check after the command finds what it has changed.

#[path = "programs/writers.rs"]
mod call;
#[path = "expansion/scope.rs"]
mod expand;
#[path = "programs/git.rs"]
mod git;
#[path = "heavy.rs"]
mod heavy;
#[path = "syntax/dialect.rs"]
mod language;
#[path = "syntax/powershell/mod.rs"]
mod powershell;
#[path = "syntax/sh.rs"]
mod words;

use std::collections::HashMap;
use std::path::Path;

use agentcoord_system::programs;

pub(super) use self::call::Writes;
use self::call::{Argument, Call, input, is_formatter, is_writer};
use self::expand::{Surroundings, is_name};
pub(super) use self::heavy::heavy;
pub(super) use self::language::Language;
use self::words::{Command, Part, Word, plain, protected};
use super::patch;

/// Words before a command that start it in another way.
const WRAPPERS: &[&str] = &[
    "!",
    "{",
    "busybox",
    "caffeinate",
    "chronic",
    "command",
    "do",
    "doas",
    "elif",
    "else",
    "env",
    "exec",
    "flock",
    "if",
    "ionice",
    "nice",
    "nohup",
    "parallel",
    "setsid",
    "stdbuf",
    "sudo",
    "then",
    "time",
    "timeout",
    "until",
    "watch",
    "while",
    "xargs",
];

/// Programs that start installed tools. Of the commands in the tables, only formatters are installed in this way.
const RUNNERS: &[&str] = &[
    "bunx", "mise", "npm", "npx", "pipx", "pnpm", "poetry", "python", "python3", "uv", "uvx", "yarn",
];

/// Commands with an effect of their own.
const OTHERS: &[&str] = &["apply_patch", "cd", "eval", "for", "gh", "git", "popd", "pushd", "read"];

/// How deep commands of commands are followed.
const DEPTH: usize = 4;

pub(super) fn writes(command: &str, language: Language, cwd: &Path) -> Writes {
    let mut found = Writes::default();
    let around = Surroundings {
        cwd: Some(cwd.to_owned()),
        pushed: Vec::new(),
        variables: HashMap::new(),
    };
    read(language.parts(command), around, &mut found, 0);
    found.files.sort();
    found.files.dedup();
    found
}

/// Adds what a command line changes.
fn read(parts: Vec<Part>, mut around: Surroundings, found: &mut Writes, depth: usize) {
    let mut outside = Vec::new();
    for part in parts {
        match part {
            Part::Open => outside.push(around.clone()),
            Part::Close => around = outside.pop().unwrap_or(around),
            Part::Background => found.stays = true,
            Part::Command(command) => run(&command, &mut around, found, depth),
        }
    }
}

/// Adds what one command changes, and follows it to another directory.
fn run(command: &Command, around: &mut Surroundings, found: &mut Writes, depth: usize) {
    let Command { words, targets, .. } = command;
    if words.first().is_some_and(|word| word == "[[") {
        // It compares by `>`.
        return;
    }
    found.files.extend(
        targets
            .iter()
            .flat_map(|word| around.expand(word))
            .filter_map(|file| around.path(&file)),
    );
    let assignments = words
        .iter()
        .map_while(|word| word.split_once('=').filter(|(name, _)| is_name(name)));
    let assignments: Vec<(&str, &str)> = assignments.collect();
    for (name, value) in &assignments {
        let values = around.expand(value).iter().map(|value| protected(value)).collect();
        around.variables.insert((*name).to_owned(), values);
    }
    let Some((name, arguments)) = program(&words[assignments.len()..]) else {
        return;
    };
    if let Some(language) = Language::of(&name).filter(|_| depth < DEPTH) {
        // Without a command line, a shell runs what it reads, such as a here-document.
        let script = language.script(arguments).unwrap_or_else(|| input(command, around));
        return read(language.parts(&script), around.clone(), found, depth + 1);
    }
    let arguments: Vec<Argument> = arguments.iter().map(|word| Argument::of(word, around)).collect();
    let call = Call { arguments, around };
    let operands = call.operands();
    match name.as_str() {
        "popd" => around.cwd = around.pushed.pop().flatten(),
        "cd" | "pushd" => {
            let to = operands.first().map_or("~", |operand| operand.word.as_str());
            let to = Some(around.expand(to)).filter(|to| to.len() == 1 && to[0] != "-");
            around.pushed.extend((name == "pushd").then(|| around.cwd.clone()));
            // Without a directory, it is not known where the rest of the command runs.
            around.cwd = to.and_then(|to| around.path(&to[0]));
        }
        "for" | "select" => {
            if let Some((variable, values)) = operands.split_first() {
                let values =
                    // The word after the variable is `in`.
                    values.iter().skip(1).flat_map(|value| &value.texts).map(|value| protected(value)).collect();
                around.variables.insert(plain(&variable.word), values);
            }
        }
        "read" => {
            // The text does not show what is read, so the variable has no value here.
            let names: Vec<String> = operands.iter().map(|name| plain(&name.word)).collect();
            around
                .variables
                .extend(names.into_iter().map(|name| (name, Vec::new())));
        }
        "eval" if depth < DEPTH => {
            let text: Vec<&str> = operands
                .iter()
                .flat_map(|operand| &operand.texts)
                .map(String::as_str)
                .collect();
            read(Language::Sh.parts(&text.join(" ")), around.clone(), found, depth + 1);
        }
        "git" => git::read(&call, command, found),
        "gh" if operands
            .iter()
            .take(2)
            .flat_map(|operand| &operand.texts)
            .eq(["pr", "checkout"]) =>
        {
            found
                .sweeps
                .extend(around.path(".").map(|dir| (dir, "gh pr checkout".to_owned())));
        }
        "apply_patch" | "patch" => {
            // A patch can stand in a variable.
            let texts = operands
                .iter()
                .flat_map(|operand| operand.texts.iter().cloned().chain([plain(&operand.word)]));
            let texts = texts.chain([input(command, around)]);
            found.files.extend(
                texts
                    .flat_map(|text| patch::files(&text))
                    .filter_map(|file| around.path(&file)),
            );
            found.files.extend(call.written(&name));
        }
        _ => found.files.extend(call.written(&name)),
    }
}

/// Returns the program that a command starts, and its arguments. Words in front of it change nothing.
fn program(words: &[Word]) -> Option<(String, &[Word])> {
    let name = |word: &Word| programs::name(&plain(word));
    let (first, arguments) = words.split_first()?;
    let first = name(first);
    let (is_wrapper, is_runner) = (WRAPPERS.contains(&first.as_str()), RUNNERS.contains(&first.as_str()));
    if !is_wrapper && !is_runner {
        return Some((first, arguments));
    }
    let is_known = |word: &Word| {
        let name = name(word);
        let is_other = || Language::of(&name).is_some() || OTHERS.contains(&name.as_str());
        is_formatter(&name) || is_wrapper && (is_writer(&name) || is_other())
    };
    // The words before it are options of the wrapper, with their values.
    let at = arguments.iter().position(is_known)?;
    Some((name(&arguments[at]), &arguments[at + 1..]))
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;

    /// A directory with files, and the names in it that a command writes.
    struct Place(tempfile::TempDir, Language);

    impl Place {
        fn new() -> Self {
            let dir = tempfile::tempdir().expect("a directory");
            for file in [
                "a.rs",
                "b.rs",
                "c d.rs",
                "src/a.rs",
                "src/b.rs",
                "src/deep/c.rs",
                "src/.hidden.rs",
                "[id].tsx",
            ] {
                let path = dir.path().join(file);
                std::fs::create_dir_all(path.parent().expect("a parent")).expect("a directory");
                std::fs::write(path, "").expect("a file");
            }
            std::fs::write(dir.path().join("x.sh"), "rm b.rs\n").expect("a file");
            std::fs::write(
                dir.path().join("x.diff"),
                "--- a/src/a.rs\n+++ b/src/a.rs\n@@ -1 +1 @@\n",
            )
            .expect("a file");
            Self(dir, Language::Sh)
        }

        fn writes(&self, command: &str) -> Writes {
            writes(command, self.1, self.0.path())
        }

        fn files(&self, command: &str) -> String {
            let name = |file: &PathBuf| file.strip_prefix(self.0.path()).unwrap_or(file).display().to_string();
            self.writes(command)
                .files
                .iter()
                .map(name)
                .collect::<Vec<_>>()
                .join(" | ")
        }
    }

    /// A command, and the files that it writes. A new case is a new line.
    #[test]
    fn plain_writes_are_found() {
        let place = Place::new();
        for (command, expected) in [
            // Redirections
            ("echo x > new.txt", "new.txt"),
            ("echo 'a > b' >>'c d'; cat <e >&2 2>/dev/null", "/dev/null | c d"),
            ("make &> log && make 2>err >| out", "err | log | out"),
            ("[[ a > b ]] && echo yes", ""),
            ("echo \\> a 'unfinished", ""),
            ("diff <(sort a.rs) b.rs > d", "d"),
            // Programs
            ("sed -i 's/a/b/' a.rs b.rs", "a.rs | b.rs"),
            ("sed -i.bak -e 's/a/b/' a.rs", "a.rs"),
            ("sed -i --expression='s/a/b/' a.rs", "a.rs"),
            ("sed -i \"$script\" a.rs", "a.rs"),
            ("sed 's/i/b/' a.rs", ""),
            ("perl -pi -e 's/a/b/' a.rs", "a.rs"),
            ("perl -MFile::Find -e 'print' a.rs", ""),
            ("rm -f a.rs | tee -a b", "a.rs | b"),
            ("unlink a.rs", "a.rs"),
            ("rm missing.rs; mv missing.rs new.rs", "new.rs"),
            ("cp a.rs new", "new"),
            ("cp a.rs b.rs src", "src/a.rs | src/b.rs"),
            ("rustfmt a.rs; rustfmt --check b.rs", "a.rs"),
            ("black .", ""),
            ("ruff format a.rs && ruff check b.rs", "a.rs"),
            ("patch -p1 < x.diff", "src/a.rs"),
            ("git apply x.diff", "src/a.rs"),
            ("git apply --check x.diff", ""),
            (
                "apply_patch <<'EOF'\n*** Begin Patch\n*** Update File: a.rs\n*** End Patch\nEOF",
                "a.rs",
            ),
            (
                "git checkout -- a.rs && git restore b.rs && git mv 'c d.rs' d",
                "a.rs | b.rs | c d.rs | d",
            ),
            ("git checkout a.rs b.rs", "a.rs | b.rs"),
            ("git checkout HEAD~1 a.rs", "a.rs"),
            ("git -C src rm a.rs", "src/a.rs"),
            ("git rm --cached a.rs", "a.rs"),
            ("git update-index --assume-unchanged a.rs", "a.rs"),
            ("git stash push a.rs", "a.rs"),
            ("rm *.none", ""),
            ("git stash push -- a.rs", "a.rs"),
            ("git worktree remove --force src", "src"),
            // Words in front
            ("sudo FOO=1 mv a.rs x", "a.rs | x"),
            ("timeout 60 rm a.rs", "a.rs"),
            ("env -u X nice -n 5 rm a.rs", "a.rs"),
            ("npx prettier --write a.rs", "a.rs"),
            ("python3 -m black a.rs", "a.rs"),
            ("npm install a b", ""),
            ("command -v rm", ""),
            ("if true; then rm a.rs; fi", "a.rs"),
            // Other commands inside
            ("bash -c 'echo x > new'", "new"),
            ("bash <<'EOF'\nrm a.rs\nEOF", "a.rs"),
            ("bash <<< 'rm a.rs'; bash <<<\"rm b.rs\"", "a.rs | b.rs"),
            ("bash <<x.sh\nrm a.rs\nx.sh", "a.rs"),
            ("bash -o pipefail -ce 'rm a.rs'", "a.rs"),
            (r#"pwsh -NoProfile -Command "del src\a.rs""#, "src/a.rs"),
            ("eval 'rm a.rs'", "a.rs"),
            ("echo \"$(rm a.rs)\" `rm b.rs`", "a.rs | b.rs"),
            ("cat > new <<'EOF'\nrm a.rs\nEOF\nrm b.rs", "b.rs | new"),
            // Directories
            ("cd src && rm a.rs", "src/a.rs"),
            ("(cd src && rm a.rs); rm b.rs", "b.rs | src/a.rs"),
            ("cd \"$UNKNOWN_DIRECTORY\" && echo x > README.md; echo x > /w/a", "/w/a"),
            ("pushd src; rm a.rs; popd; rm b.rs; popd; rm a.rs", "b.rs | src/a.rs"),
            ("for f in a.rs b.rs; do cp $f src/$f; done", "src/a.rs | src/b.rs"),
            ("cd src && cd .. && rm a.rs", "src/../a.rs"),
            // What the shell replaces
            ("touch src/*.rs", "src/a.rs | src/b.rs"),
            ("touch 'src/*.rs'", "src/*.rs"),
            ("touch src/{a,b}.rs", "src/a.rs | src/b.rs"),
            (
                "touch src/{a,deep/{c,d}}.rs",
                "src/a.rs | src/deep/c.rs | src/deep/d.rs",
            ),
            ("touch src/{} src/{a}", "src/{a} | src/{}"),
            ("touch \\[id\\].tsx '[id].tsx'", "[id].tsx"),
            ("touch -r s*", "src"),
            ("F=a.rs; touch $F \"${F}\"", "a.rs"),
            (
                "for f in a.rs src/?.rs; do sed -i 's/a/b/' \"$f\"; done",
                "a.rs | src/a.rs | src/b.rs",
            ),
            ("while read f; do touch $f; done < list", ""),
            ("touch $PWD/a.rs", "a.rs"),
            ("touch ${F:-a.rs} $(ls) $1", ""),
            ("touch c\\ d.rs \"c d.rs\"", "c d.rs"),
            ("cargo test # > no", ""),
        ] {
            assert_eq!(place.files(command), expected, "{command}");
        }
        assert!(place.files("touch ~/x").ends_with("/x") && !place.files("touch ~/x").contains('~'));
    }

    #[test]
    fn plain_writes_of_powershell_are_found() {
        let place = Place(Place::new().0, Language::PowerShell);
        for (command, expected) in [
            // Redirections
            (r"echo x > src\new.txt; 'a > b' >>'c d'", "c d | src/new.txt"),
            ("make 2>&1 *> log; make 2>$null", "log"),
            // Cmdlets
            (r"Set-Content -Path src\a.rs -Value b.rs", "src/a.rs"),
            ("set-content -Enc utf8 -NoNewline a.rs b.rs", "a.rs"),
            (
                "Add-Content -Value (Get-Content b.rs) -LiteralPath:'[id].tsx'",
                "[id].tsx",
            ),
            (
                "(Get-Content b.rs) -replace 'a', 'it''s' |\r\n  Out-File `\r\n  a.rs",
                "a.rs",
            ),
            ("Remove-Item a.rs, 'c d.rs' -Force -ErrorAction Ignore", "a.rs | c d.rs"),
            (r"del 'src\*.rs'; rm -rf a.rs missing.rs", "a.rs | src/a.rs | src/b.rs"),
            (
                "Remove-Item a.rs -WhatIf; Remove-Item src -Include *.tmp; Remove-Item Env:X",
                "",
            ),
            ("Copy-Item -Destination src a.rs,b.rs", "src/a.rs | src/b.rs"),
            ("Move-Item a.rs new", "a.rs | new"),
            (r"Rename-Item src\a.rs -NewName z.rs", "src/a.rs | src/a.rs/../z.rs"),
            (
                "New-Item src -Name n; ni -Name m; New-Item -ItemType Directory -Force src",
                "m | src/n",
            ),
            ("iwr localhost -OutFile new; make | Tee-Object -Variable out", "new"),
            (r"[System.IO.File]::WriteAllText('src\a.rs', $text + 'x')", "src/a.rs"),
            (
                "[IO.File]::AppendAllText((Resolve-Path a.rs), 'x'); [IO.File]::ReadAllText('b.rs')",
                "a.rs",
            ),
            // Programs
            (
                r"& 'C:\Program Files\rustfmt' src\a.rs && git restore b.rs",
                "b.rs | src/a.rs",
            ),
            (
                "@'\n*** Begin Patch\n*** Update File: a.rs\n*** End Patch\n'@ | apply_patch",
                "a.rs",
            ),
            ("bash -c 'unlink a.rs'", "a.rs"),
            // Directories, variables and blocks
            ("Set-Location src; if (Test-Path a.rs) { Remove-Item a.rs }", "src/a.rs"),
            (
                "$File = 'a.rs'; $d='src'; del $file; del \"$d\\b.rs\"",
                "a.rs | src/b.rs",
            ),
            ("$f = Join-Path $PWD src a.rs; $null = Clear-Content $f", "src/a.rs"),
            (
                "foreach ($f in @('a.rs',\n 'b.rs')) { Set-Content $f x }",
                "a.rs | b.rs",
            ),
            ("Push-Location src; del a.rs; Pop-Location; del b.rs", "b.rs | src/a.rs"),
            (
                "[string]$p = (Resolve-Path a.rs).Path; del $p; $p += '.bak'; ni $p",
                "a.rs",
            ),
            ("$p = 'src'; $p += '/n.rs'; Set-Content $p x", ""),
            ("$all = @(\n'a.rs'\n'b.rs'\n); del $all", "a.rs | b.rs"),
            ("gc b.rs | % { $_.Trim() } > a.rs", "a.rs"),
            (r"cd src; cd..; powershell 'copy src\deep\c.rs'", "src/.././c.rs"),
            // Patches
            ("Get-Content x.diff | git apply", "src/a.rs"),
            (
                "$p = @'\n*** Begin Patch\n*** Update File: a.rs\n+*x\n'@\n$p | apply_patch",
                "a.rs",
            ),
            (
                "$p = @'\n*** Begin Patch\n*** Update File: a.rs\n+*x\n'@\napply_patch $p",
                "a.rs",
            ),
            (
                "apply_patch <<'EOF'\n*** Begin Patch\n*** Update File: a.rs\n+if x > y {\nEOF",
                "a.rs",
            ),
            // The text does not show the file.
            (
                "Set-Content $path x; Set-Content @options; ls | % { ni $_.Name }; ls | del",
                "",
            ),
            (
                "$f = 'a.rs'; ni $f.Length; ni ($f + 'x'); $f = 'b.rs' | Split-Path; del $f",
                "",
            ),
            // Only words
            ("@\"\r\nit's\r\ndel a.rs\r\n\"@ | Set-Content new", "new"),
            ("'del a.rs'; echo \"`\"; del a.rs\" <#\n del a.rs #> # > no", ""),
        ] {
            assert_eq!(place.files(command), expected, "{command}");
        }
        assert_eq!(place.writes("if ($?) { git reset --hard }").sweeps.len(), 1);
        assert!(place.writes("make &").stays && !place.writes("& make 2>&1 && make").stays);
        assert_eq!(
            heavy(r"$env:CI=1; $out = & .\gradlew test", place.1, &[]).as_deref(),
            Some("gradlew test")
        );
    }

    /// A command, and whether it concerns the whole checkout.
    #[test]
    fn commands_that_concern_the_whole_checkout_are_found() {
        let place = Place::new();
        for command in [
            "git checkout main",
            "git checkout -b new",
            "git switch -c new",
            "git switch main",
            "git -C . stash",
            "git -c a.b=c --no-pager stash",
            "git checkout --detach",
            "git symbolic-ref HEAD refs/heads/x",
            "git commit -nqam x",
            "git reset --hard HEAD~1",
            "git clean -fd",
            "git checkout .",
            "git checkout -- .",
            "git checkout HEAD -- .",
            "git restore .",
            "git pull --rebase --autostash",
            "git rebase --autostash main",
            "git rebase -i --autostash main",
            "git commit -a --amend --no-verify",
            "timeout 60 git reset --hard",
            "nice git stash",
            "env -u X git stash",
            "sh -c 'git stash'",
            "gh pr checkout 7",
            "git bisect start",
        ] {
            assert_eq!(place.writes(command).sweeps.len(), 1, "{command}");
        }
        for command in [
            "git stash list",
            "git stash drop",
            "git stash pop",
            "git reset a.rs",
            "git clean -nd",
            "git checkout -- a.rs",
            "git restore --staged .",
            "git commit -m 'git stash'",
            "git rebase main",
            "git merge --no-autostash x",
            "echo git stash",
            "git",
            "git switch",
        ] {
            assert_eq!(place.writes(command).sweeps, [], "{command}");
        }
        let elsewhere = place.writes("cd src && git checkout main").sweeps;
        assert_eq!(elsewhere[0].0, place.0.path().join("src/."));
    }

    #[test]
    fn entries_of_the_stash_are_found() {
        let place = Place::new();
        for (command, expected) in [
            ("git stash pop", Some(Some(0))),
            ("git stash drop stash@{2}", Some(Some(2))),
            ("git stash apply 'stash@{1}'", Some(Some(1))),
            ("git stash apply 3", Some(Some(3))),
            ("git stash clear", Some(None)),
            ("git stash", None),
        ] {
            let found = place.writes(command).unstashes.first().map(|(_, _, entry)| *entry);
            assert_eq!(found, expected, "{command}");
        }
    }

    #[test]
    fn a_command_in_the_background_is_noticed() {
        let place = Place::new();
        for (command, expected) in [
            ("make &", true),
            ("a && b", false),
            ("make &> log", false),
            ("a 2>&1 | b", false),
        ] {
            assert_eq!(place.writes(command).stays, expected, "{command}");
        }
    }

    /// Texts that no shell understands are read too.
    #[test]
    fn every_text_is_read() {
        let signs = [
            "'", "\"", "\\", "$(", "${", "`", "{a,", "}", "[", "*", "<<E", "\n", ">", "&", "|", "(", ")", "é", " rm ",
            " @", "<#", ";$a=",
        ];
        for place in [Place::new(), Place(Place::new().0, Language::PowerShell)] {
            for one in signs {
                for two in signs {
                    place.writes(&format!("rm {one}{two}a{one}"));
                }
            }
            place.writes(&"$(".repeat(10_000));
            place.writes(&format!("rm {}", "{a,b}".repeat(10_000)));
            place.writes(&"{".repeat(100_000));
        }
    }
}
