//! What `sh` command lines write.

use std::path::Path;

use agentcoord_shell::{Dialect, Doubt, ShellEnv, effects};
use agentcoord_system::files::real;

use crate::project::Project;

#[test]
fn only_known_readers_count_as_read_only() {
    let project = Project::new(Dialect::Sh);

    for command in [
        "cd src && ls | grep a",
        "git log -3; sed -n 1,9p a.rs",
        "find . -name '*.rs'",
    ] {
        assert!(!project.effects(command).may_write_anything, "{command}");
    }
    for command in [
        "cat $(./list)",
        "echo rm a.rs | sh",
        "find . -delete",
        "find . $(cat options)",
        "git diff --output=a.rs",
        "ls | xargs rm",
        "sed -n 1p a.rs -i",
        "source x.sh",
    ] {
        assert!(project.effects(command).may_write_anything, "{command}");
    }
}

#[test]
fn written_files_are_predicted() {
    let project = Project::new(Dialect::Sh);

    for (command, expected) in [
        // Redirections
        ("echo x > new.txt", "new.txt"),
        ("echo 'a > b' >>'c d'; cat <e >&2 2>/dev/null", "/dev/null | c d"),
        ("make &> log && make 2>err >| out", "err | log | out"),
        ("echo x >! a.rs; echo x >>! b.rs; echo x >& log", "a.rs | b.rs | log"),
        ("{ cd src; echo x; } > a.rs", "a.rs"),
        ("[[ a > b ]] && echo yes", ""),
        ("echo \\> a 'unfinished", ""),
        ("diff <(sort a.rs) b.rs > d", "d"),
        // Programs
        ("sed -i 's/a/b/' a.rs b.rs", "a.rs | b.rs"),
        ("sed -i.bak -e 's/a/b/' a.rs", "a.rs"),
        ("sed -i --expression='s/a/b/' a.rs", "a.rs"),
        ("sed -i \"$script\" a.rs", "a.rs"),
        ("sed -Ei s/a/b/ a.rs; sed -I '' s/a/b/ b.rs", "a.rs | b.rs"),
        ("sed -i '' -e s/a/b/ a.rs; sed -i .bak s/a/b/ b.rs", "a.rs | b.rs"),
        ("perl -0pi -e s/a/b/ a.rs; ruby -Ilib -pi -e 1 b.rs", "a.rs | b.rs"),
        ("perl -Ilib script.pl -i a.rs", ""),
        ("gawk -i inplace -v x=1 1 a.rs; awk 1 b.rs", "a.rs"),
        ("curl -sSLo a.rs localhost; touch -r b.rs new", "a.rs | new"),
        ("cp -t src a.rs", "src/a.rs"),
        ("touch n.md; cp *.md src", "n.md | src/n.md"),
        ("rsync -a --exclude b.rs src/deep/ .", "c.rs"),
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
        ("git stash -- a.rs", "a.rs"),
        ("git stash push -m b.rs a.rs", "a.rs"),
        ("git restore -s b.rs a.rs", "a.rs"),
        ("cat x.diff | git apply", "src/a.rs"),
        (
            "apply_patch \"$(cat <<'E'\n*** Begin Patch\n*** Delete File: a.rs\nE\n)\"",
            "a.rs",
        ),
        ("git worktree remove --force src", "src"),
        ("sd -f i a.rs x b.rs", "b.rs"),
        ("sd -p x y a.rs; sd x y < b.rs", ""),
        ("dos2unix -i a.rs; dos2unix -ih a.rs; unix2dos --info=c a.rs", ""),
        ("dos2unix -ascii a.rs; dos2unix -iso b.rs", "a.rs | b.rs"),
        ("git clean -fd src missing", "src"),
        // Wrappers
        ("sudo FOO=1 mv a.rs x", "a.rs | x"),
        ("timeout 60 rm a.rs", "a.rs"),
        ("env -u X nice -n 5 rm a.rs", "a.rs"),
        ("npx prettier --write a.rs", "a.rs"),
        ("python3 -m black a.rs", "a.rs"),
        ("pnpm -s prettier -w a.rs; yarn run eslint --fix b.rs", "a.rs | b.rs"),
        ("npx prettier@3 -w a.rs; uv tool run black b.rs", "a.rs | b.rs"),
        (
            "clang-format -style=file a.rs; clang-format -style=file -i b.rs",
            "b.rs",
        ),
        ("npm install a b", ""),
        ("command -v rm", ""),
        ("if true; then rm a.rs; fi", "a.rs"),
        // Nested commands
        ("bash -c 'echo x > new'", "new"),
        ("bash <<'EOF'\nrm a.rs\nEOF", "a.rs"),
        ("bash <<< 'rm a.rs'; bash <<<\"rm b.rs\"", "a.rs | b.rs"),
        ("bash <<x.sh\nrm a.rs\nx.sh", "a.rs"),
        ("bash -o pipefail -ce 'rm a.rs'", "a.rs"),
        (r#"pwsh -NoProfile -Command "del src\a.rs""#, "src/a.rs"),
        ("eval 'rm a.rs'", "a.rs"),
        ("echo \"$(rm a.rs)\" `rm b.rs`", "a.rs | b.rs"),
        ("cat > new <<'EOF'\nrm a.rs\nEOF\nrm b.rs", "b.rs | new"),
        // Functions and traps
        ("f() { rm a.rs; }; cd src; f", "src/a.rs"),
        ("function f { rm $F; }; F=a.rs f; F=b.rs; f", "a.rs | b.rs"),
        ("f() { rm a.rs; }; g() { cd src; f; }; g", "src/a.rs"),
        ("f() { rm a.rs; }; $UNSET", "a.rs"),
        ("(rm() { :; }); rm a.rs", "a.rs"),
        ("f() { rm a.rs; f; f; }; f", "a.rs"),
        ("F=a.rs; f() { local F=none; }; f; rm $F", "a.rs"),
        ("trap 'rm a.rs' EXIT", "a.rs"),
        ("trap -- 'rm $F' INT EXIT; F=a.rs; cd src", "src/a.rs"),
        ("(trap 'rm a.rs' EXIT); cd src", "a.rs"),
        ("f() { rm a.rs; }; trap f EXIT; cd src", "src/a.rs"),
        ("trap - EXIT; trap '' INT; trap -p", ""),
        // Directories
        ("rm -r src; cmake -B src; cd src; ls > a.rs", "src | src/a.rs"),
        ("make; rm -r src; sleep 1; cd src; ls > a.rs", "a.rs | src"),
        ("cd src && rm a.rs", "src/a.rs"),
        ("cd missing; rm a.rs", "a.rs"),
        ("cd missing && rm a.rs", ""),
        ("cd missing && make; rm a.rs", "a.rs"),
        ("cd missing && cd deep && make\nrm a.rs", "a.rs"),
        ("cd missing || cd src; rm b.rs", "b.rs | src/b.rs"),
        ("git status; cd missing; rm a.rs", "a.rs"),
        ("cd src && make; rm a.rs", "src/a.rs"),
        ("cargo new app && cd app && make; touch a.rs", "app/a.rs"),
        ("mkdir new; cd new; touch a.rs", "new/a.rs"),
        ("cd src; cd -; rm a.rs", "a.rs"),
        ("(cd src && rm a.rs); rm b.rs", "b.rs | src/a.rs"),
        ("cd \"$UNKNOWN_DIRECTORY\" && echo x > README.md; echo x > /w/a", "/w/a"),
        ("pushd src; rm a.rs; popd; rm b.rs; popd; rm a.rs", "b.rs | src/a.rs"),
        ("for f in a.rs b.rs; do cp $f src/$f; done", "src/a.rs | src/b.rs"),
        ("cd src && cd .. && rm a.rs", "src/../a.rs"),
        // Expansion
        ("touch src/*.rs", "src/a.rs | src/b.rs"),
        ("touch 'src/*.rs'", "src/*.rs"),
        ("touch i.tsx; tee [id].tsx", "i.tsx"),
        ("touch i.tsx; mv i.tsx new; tee [id].tsx", "[id].tsx | i.tsx | new"),
        ("rm src/b.rs; make; ln -sf src/b*", "b.rs | src/b.rs"),
        ("touch src/{a,b}.rs", "src/a.rs | src/b.rs"),
        (
            "touch src/{a,deep/{c,d}}.rs",
            "src/a.rs | src/deep/c.rs | src/deep/d.rs",
        ),
        ("touch src/{} src/{a}", "src/{a} | src/{}"),
        ("touch \\[id\\].tsx '[id].tsx'", "[id].tsx"),
        ("touch s*", "src"),
        ("rm [id].tsx", "[id].tsx"),
        ("rm **/c.rs", "src/deep/c.rs"),
        ("export F=a.rs; rm $F", "a.rs"),
        ("F='a.rs b.rs'; rm $F", "a.rs | b.rs"),
        ("F='a.rs b.rs'; rm \"$F\"", ""),
        ("if [ -d x ]; then F=a.rs; else F=b.rs; fi; rm $F", "a.rs | b.rs"),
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
        assert_eq!(project.written_files(command), expected, "{command}");
    }
}

#[test]
fn variables_come_from_the_environment_unless_the_command_sets_them() {
    let project = Project::new(Dialect::Sh);

    for (command, expected) in [
        ("touch ~/x $HOME/y", "home/x | home/y"),
        ("touch ~other/x", ""),
        ("touch ${OUT_DIR:-src}/x", "out/x"),
        ("touch \"${TMPDIR:-/tmp}/x\"", "/tmp/x"),
        ("F=; rm ${F:-a.rs}", "a.rs"),
        ("TMPDIR=src; rm ${TMPDIR:-/tmp}/a.rs", "src/a.rs"),
        ("touch $OUT_DIR/x $UNSET/y", "out/x"),
        ("OUT_DIR=src; touch $OUT_DIR/x", "src/x"),
        ("read OUT_DIR; touch $OUT_DIR/x", ""),
    ] {
        assert_eq!(project.written_files(command), expected, "{command}");
    }
}

#[test]
fn a_glob_with_too_many_matches_stands_for_its_directory() {
    let project = Project::new(Dialect::Sh);
    for number in 0..512 {
        project.write(&format!("many/{number}"), "");
    }
    assert_eq!(project.effects("rm many/*").files.len(), 512);

    project.write("many/one-more", "");
    assert_eq!(project.effects("rm many/*").files, [project.root().join("many")]);
}

#[test]
fn background_commands_are_noticed() {
    let project = Project::new(Dialect::Sh);

    for (command, expected) in [
        ("make &", true),
        ("a && b", false),
        ("make &> log", false),
        ("a 2>&1 | b", false),
    ] {
        assert_eq!(project.effects(command).runs_in_background, expected, "{command}");
    }
}

#[test]
fn text_of_a_here_document_is_never_mistaken_for_commands() {
    let project = Project::new(Dialect::Sh);

    for text in [
        "1) run `git checkout main`",
        "Handle '(' in names",
        "it's \"",
        "$(git stash) EOF",
    ] {
        let commit = format!("git commit -m \"$(cat <<'EOF'\n{text}\nEOF\n)\"");
        assert_eq!(project.effects(&commit).tree_wide, [], "{text}");

        let effects = project.effects(&format!("{commit} && git reset --hard"));
        assert_eq!((effects.tree_wide.len(), effects.doubt), (1, None), "{text}");
    }
}

#[test]
fn only_unknown_targets_of_writes_raise_a_doubt() {
    let project = Project::new(Dialect::Sh);

    for command in [
        "rm $(cat list)",
        "echo x > $UNSET",
        "cd $UNSET && rm a.rs",
        "ls | xargs -I{} sed -i 1d {}",
        "find . -name '*.rs' -exec rm {} +",
        "git diff | git apply",
        "git restore $(git diff --name-only)",
        "curl localhost | sh",
        "rm !(a.rs)",
        "fd -e rs -x rm",
        "fd -HX sd a b",
        "fd --exec=rm",
        "fd -x echo \\; --exec-batch mv {} {.}.bak",
        "rm ${UNSET:-/tmp}/x",
        "find . -name '*.rs' -delete",
        "find . ! -name '*.pyc' -delete",
        "find . -delete -name '*.pyc'",
        "find . -name '*.pyc' -o -delete",
        "find . -name '*.pyc' -exec rm {} a.rs \\;",
        "rm -r src; cmake -B src; cd src; ls > a.rs",
        "for f in a b c d e f; do test -f $f || gone=$gone$f; done; rm $gone",
        "IFS=,; F=a.rs,b.rs; rm $F",
    ] {
        assert_eq!(project.effects(command).doubt, Some(Doubt::UnknownTargets), "{command}");
    }

    for command in [
        "cat $(ls) | xargs grep x",
        "cd $UNSET && git log",
        "sed -i \"s/a/$UNSET/\" a.rs",
        "t=$(mktemp); echo x > $t",
        "d=$(mktemp -d /tmp/x.XXXX); echo x > $d/a",
        "for f in a b c d e f; do test -f $f || gone=$gone$f; done; echo $gone",
        "find . -exec grep x {} +",
        "fd -tx rm",
        "fd -e rs -x wc -l",
        "echo x > ${TMPDIR:-/tmp}/x",
        "find -name '*.pyc' -delete",
        "find . -type d -name __pycache__ -exec rm -rf {} +",
        "trap 'rm -r $t' EXIT; t=$(mktemp -d)",
        "git commit -m \"$(date)\"",
    ] {
        assert_eq!(project.effects(command).doubt, None, "{command}");
    }
}

#[test]
fn partly_known_name_only_raises_a_doubt_if_it_could_be_in_the_project() {
    let project = Project::new(Dialect::Sh);
    let elsewhere = tempfile::tempdir().expect("a directory");
    let doubt = |start: &Path| {
        project
            .effects(&format!("make > '{}'$$", start.display()).replace('\\', "/"))
            .doubt
    };

    assert_eq!(doubt(&elsewhere.path().join("log")), None);
    assert_eq!(doubt(&project.root().join("src/log")), Some(Doubt::UnknownTargets));
    assert_eq!(doubt(project.root()), Some(Doubt::UnknownTargets));
}

#[test]
fn removing_the_repository_affects_the_whole_checkout() {
    let project = Project::new(Dialect::Sh);
    project.write(".git/HEAD", "");
    project.write(".git/index.lock", "");

    for (command, expected) in [
        ("rm -rf .git", true),
        ("rm -rf ./.git/", true),
        ("rm -rf .git/*", true),
        ("mv .git old", true),
        ("rm .git/index.lock", false),
    ] {
        let files = project.effects(command).files;
        assert_eq!(files.iter().any(|file| file == project.root()), expected, "{command}");
    }
}

#[test]
fn root_of_the_checkout_is_known() {
    let project = Project::new(Dialect::Sh);
    project.write(".git/HEAD", "");

    let predicted = project.effects("cd src/deep; cd \"$(git rev-parse --show-toplevel)\" && rm a.rs");

    assert_eq!(predicted.files, [real(project.root()).expect("a path").join("a.rs")]);
    assert_eq!(predicted.doubt, None);
}

#[test]
fn exclusion_does_not_hide_a_tree_wide_command_if_git_cannot_be_asked() {
    let project = Project::new(Dialect::Sh);
    let env = ShellEnv::new(project.root(), &|_| None).literal_only();

    let predicted = effects("git stash push -- . ':!docs'", Dialect::Sh, &env);

    assert_eq!(predicted.tree_wide.len(), 1);
}

#[test]
fn literal_prediction_expands_nothing() {
    let project = Project::new(Dialect::Sh);
    let env = ShellEnv::new(project.root(), &|_| None).literal_only();

    let predicted = effects("rm *.rs; cd src && rm a.rs", Dialect::Sh, &env);

    assert_eq!(predicted.files, [project.root().join("src/a.rs")]);
    assert_eq!(predicted.doubt, Some(Doubt::TooComplex));
}
