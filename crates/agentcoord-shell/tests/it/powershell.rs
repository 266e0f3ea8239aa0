//! What PowerShell command lines write.

use agentcoord_shell::{Dialect, find_heavy_command};

use crate::project::Project;

#[test]
fn written_files_are_predicted() {
    let project = Project::new(Dialect::PowerShell);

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
        (
            "foreach ($f in 'a.rs', 'b.rs')\n{ Copy-Item $f \"$f.bak\" }",
            "a.rs.bak | b.rs.bak",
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
        // Paths that can't be worked out
        ("$p = 'a.rs'; ni $p.PathName", ""),
        (
            "Set-Content $path x; Set-Content @options; ls | % { ni $_.Name }; ls | del",
            "",
        ),
        (
            "$f = 'a.rs'; ni $f.Length; ni ($f + 'x'); $f = 'b.rs' | Split-Path; del $f",
            "",
        ),
        // Commands that are only mentioned
        ("@\"\r\nit's\r\ndel a.rs\r\n\"@ | Set-Content new", "new"),
        ("'del a.rs'; echo \"`\"; del a.rs\" <#\n del a.rs #> # > no", ""),
    ] {
        assert_eq!(project.written_files(command), expected, "{command}");
    }
}

#[test]
fn git_commands_inside_blocks_are_found() {
    let project = Project::new(Dialect::PowerShell);

    assert_eq!(project.effects("if ($?) { git reset --hard }").tree_wide.len(), 1);
}

#[test]
fn the_call_operator_does_not_start_a_background_job() {
    let project = Project::new(Dialect::PowerShell);

    assert!(project.effects("make &").runs_in_background);
    assert!(!project.effects("& make 2>&1 && make").runs_in_background);
}

#[test]
fn a_heavy_command_in_an_assignment_is_found() {
    let heavy = find_heavy_command(r"$env:CI=1; $out = & .\gradlew test", Dialect::PowerShell, &[]);

    assert_eq!(heavy.as_deref(), Some("gradlew test"));
}
