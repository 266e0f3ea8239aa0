# Runs the test command of the README on each system.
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
      - run: .ci/run
  # `.ci/run` runs these under Wine.
  windows:
    runs-on: windows-latest
    steps:
      - run: git config --global core.autocrlf false
      - uses: actions/checkout@v5
      - run: cargo test --package agentcoord-system --package agentcoord-fs
      - run: cargo test --package agentcoord-cli --test everywhere
