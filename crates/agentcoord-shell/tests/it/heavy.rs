//! Which commands count as heavy.

use agentcoord_shell::{Dialect, find_heavy_command};

#[test]
fn builds_and_tests_are_heavy_and_servers_are_not() {
    let custom_commands = ["./check.sh".to_owned()];

    for (command, expected) in [
        ("cargo test --workspace", "cargo test"),
        (
            "cd app && RUST_LOG=debug cargo +nightly build --release 2>&1 | tail -5",
            "cargo build",
        ),
        ("npm test", "npm test"),
        ("npm run test:unit -- --grep login", "npm test:unit"),
        ("pnpm -r build", "pnpm build"),
        ("make -j8 check", "make"),
        ("timeout 600 make", "make"),
        ("python3 -m pytest tests", "pytest"),
        ("poetry run pytest -x", "pytest"),
        ("npx jest src", "jest"),
        ("./gradlew :app:test", "gradlew :app:test"),
        ("bash -lc 'cd x; go test ./...'", "go test"),
        ("env -u X nice bash -c 'cargo clippy'", "cargo clippy"),
        ("(cmake --build out)", "cmake --build"),
        ("./check.sh --all", "./check.sh"),
        // Commands that finish immediately, or never
        ("cargo run", ""),
        ("cargo --version", ""),
        ("cargo watch -x test", ""),
        ("npm run dev", ""),
        ("npm run test:watch", ""),
        ("npx vitest --watch", ""),
        ("make -n", ""),
        ("pytest --help", ""),
        // Commands that are only mentioned
        ("echo cargo test", ""),
        ("git commit -m 'make test pass'", ""),
        ("grep -r 'cargo test' docs", ""),
        ("cat Makefile", ""),
        ("ls", ""),
        ("", ""),
    ] {
        let heavy = find_heavy_command(command, Dialect::Sh, &custom_commands);
        assert_eq!(heavy.unwrap_or_default(), expected, "{command}");
    }
}
