# Runs all three tiers of checks; see "Build and test" in CONTRIBUTING.md.
name: test

on:
  push:
    branches: [main]
  pull_request:

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        system: [ubuntu-latest, macos-latest]
    runs-on: ${{ matrix.system }}
    steps:
      - uses: actions/checkout@v5
      - uses: Swatinem/rust-cache@v2
        with:
          save-if: ${{ github.ref == 'refs/heads/main' }}
      - run: .ci/run

  # What `cargo xtask ci --all` adds, one job for each stage.
  full:
    strategy:
      fail-fast: false
      matrix:
        stage: [macos-check, windows-check, api, site, semver, msrv, models, random, servers, privileged, installers, promtool, portable, wine, wheel, deployment, python-versions, frameworks, agents, demo, packages]
    runs-on: ubuntu-latest
    # Several stages unpack Debian packages, mount file systems or create namespaces.
    container:
      image: rust:1-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          # The `packages` and `semver` stages need a clone that isn't shallow.
          fetch-depth: 0
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      # The sandbox of the `agents` stage only sees the system directories.
      - run: cp "$(command -v node)" /usr/bin/node
      - run: git config --global --add safe.directory '*'
      - run: apt-get update && apt-get install -y --no-install-recommends iproute2 python3-venv
      # A cache for each stage would exceed GitHub's limit, so they share the dependencies that the tests are built from.
      - uses: Swatinem/rust-cache@v2
        with:
          shared-key: full
          save-if: ${{ github.ref == 'refs/heads/main' && matrix.stage == 'models' }}
      - if: matrix.stage == 'python-versions'
        uses: mamba-org/setup-micromamba@v2
      - run: cargo xtask ci setup ${{ matrix.stage }}

  # The `wine` stage runs the same tests on Linux.
  windows:
    runs-on: windows-latest
    steps:
      - run: git config --global core.autocrlf false
      - uses: actions/checkout@v5
      - uses: Swatinem/rust-cache@v2
        with:
          save-if: ${{ github.ref == 'refs/heads/main' }}
      - run: cargo test --package agentcoord-system --package agentcoord-fs
      - run: cargo test --package agentcoord-cli --test everywhere
