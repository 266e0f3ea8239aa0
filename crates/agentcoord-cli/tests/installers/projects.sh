# Projects for each package manager, and changes to them. This starts in an empty directory.
set -e
exec >&2
TOP=$PWD
export HOME="$TOP/home"
mkdir home
git config --global user.name t
git config --global user.email t@example.invalid
git init --quiet --initial-branch main repo
cd repo
printf '%s\n' node_modules .yarn '.pnp.*' .venv __pycache__ target > .gitignore

put() { file=$1; shift; mkdir -p "$(dirname "$file")"; printf '%s\n' "$@" > "$file"; }
save() { git add --all; git commit --quiet --message "$1"; }
setting() { sed -n "s/^$1 = \"\(.*\)\"\$/\1/p" .agentcoord/config.toml; }

# Accepts what `init` proposes.
adopt() {
    save start
    agentcoord init --yes --host claude-code
    cat .agentcoord/config.toml
    save init
    agentcoord try --head
}

# try_to_land CHANGE: makes a change in a new worktree, and records how a fresh clone and `land` judge it.
try_to_land() {
    count=$((${count:-0} + 1))
    git worktree add --quiet -b "branch$count" "$TOP/branch$count" main
    cd "$TOP/branch$count"
    "$1"
    save "$1"

    git clone --quiet . "$TOP/clone$count"
    commands="set -e; $(setting setup)
        $(setting check)"
    if (cd "$TOP/clone$count"; unset VIRTUAL_ENV CARGO_TARGET_DIR; sh -c "$commands"); then fresh=passes; else fresh=fails; fi
    if agentcoord land; then landing=lands; else landing="exit $?"; fi

    echo "$1: $fresh, $landing" >> "$TOP/verdicts"
    cd "$TOP/repo"
}

add_notes() { echo more >> notes; }

# JavaScript

use_npm() {
    export npm_config_offline=true npm_config_audit=false npm_config_fund=false npm_config_update_notifier=false
    lock() { npm install; }
}
use_pnpm() {
    put pnpm-workspace.yaml "nodeLinker: $1" 'updateNotifier: false'
    lock() { pnpm install --no-frozen-lockfile; }
}
use_yarn_classic() {
    PATH=$CLASSIC_YARN_DIR:$PATH
    put "$HOME/.yarnrc" 'disable-self-update-check true'
    lock() { yarn install; }
}
use_yarn() {
    # Without inline builds, Yarn can crash on a busy machine, by starting a script before its log file is open.
    put .yarnrc.yml "nodeLinker: $1" 'enableTelemetry: false' 'enableNetwork: false' 'enableInlineBuilds: true'
    touch yarn.lock
    lock() { yarn install; }
}
use_bun() {
    export DO_NOT_TRACK=1
    lock() { bun install; }
}

# edit_package JAVASCRIPT: changes `p`, which is the project's package.json.
edit_package() {
    node -e "p = require('./package.json'); $1; fs.writeFileSync('package.json', JSON.stringify(p, null, 2))"
    lock
}

javascript() {
    for name in tax log; do
        put "$TOP/package/package.json" "{\"name\": \"$name\", \"version\": \"1.0.0\"}"
        put "$TOP/package/index.js" ''
        tar -czf $name.tgz -C "$TOP" package
    done
    put app.js 'require("tax")'
    put package.json '{"name": "shop", "version": "1.0.0", "scripts": {"test": "node app.js"}}'
    edit_package 'p.dependencies = {tax: "./tax.tgz", log: "./log.tgz"}'
}

add_local_package() {
    put core/package.json '{"name": "core", "version": "1.0.0"}'
    put core/index.js 'exports.price = () => 1'
    echo 'require("core").price()' >> app.js
    edit_package 'p.dependencies.core = "file:./core"'
}

# This generates code into node_modules, as database clients do.
add_install_script() {
    put schema price
    put generate.js 'const fs = require("fs")' 'fs.mkdirSync("node_modules/.client", {recursive: true})' \
        'fs.writeFileSync("node_modules/.client/index.js", `exports.${fs.readFileSync("schema")} = () => 1`)'
    echo 'require("./node_modules/.client").price()' >> app.js
    edit_package 'p.scripts.postinstall = "node generate.js"'
}

drop_package() { edit_package 'delete p.dependencies.tax'; }
break_local_package() { put core/index.js 'exports.cost = () => 1'; }
break_schema() { put schema cost; }

# Python

# `describe PACKAGE PATH` writes a pyproject.toml with that one dependency, and with pytest in an extra.
PROJECT='[project]
name = "shop"
version = "1.0"
requires-python = ">=3.9"'

use_uv() {
    UV_PYTHON=$(python3 -c 'import sys; print(sys.executable)')
    export UV_PYTHON UV_OFFLINE=1 UV_PYTHON_DOWNLOADS=never
    BACKEND='build-system = { requires = ["uv_build"], build-backend = "uv_build" }'
    describe() {
        put pyproject.toml "$BACKEND" "$PROJECT" "dependencies = [\"$1\"]" 'optional-dependencies.test = ["pytest"]' \
            '[tool.uv.sources]' "$1 = { path = \"$2\" }" 'pytest = { path = "pytest-1.0-py3-none-any.whl" }'
        uv lock
    }
}
use_pip() {
    export PIP_NO_INDEX=1 PIP_FIND_LINKS="$TOP/repo" PIP_DISABLE_PIP_VERSION_CHECK=1 PYTHONPATH=src
    describe() { put requirements.txt "$1" pytest; }
}
use_poetry() {
    export POETRY_KEYRING_ENABLED=false POETRY_VIRTUALENVS_OPTIONS_NO_PIP=true
    describe() {
        put pyproject.toml "$PROJECT" '[tool.poetry.dependencies]' "$1 = { path = \"$2\" }" \
            'pytest = { path = "pytest-1.0-py3-none-any.whl", optional = true }' '[tool.poetry.extras]' 'test = ["pytest"]'
        poetry lock
    }
}

# wheel NAME CODE: builds a package with one module, whose `main` is also a command.
wheel() (
    info=$1-1.0.dist-info
    mkdir "$TOP/$1"; cd "$TOP/$1"
    put "$1.py" "$2" 'if __name__ == "__main__": main()'
    put "$info/METADATA" 'Metadata-Version: 2.1' "Name: $1" 'Version: 1.0'
    put "$info/WHEEL" 'Wheel-Version: 1.0' 'Root-Is-Purelib: true' 'Tag: py3-none-any'
    put "$info/entry_points.txt" '[console_scripts]' "$1 = $1:main"
    printf '%s,,\n' "$1.py" "$info"/* "$info/RECORD" > "$info/RECORD"
    python3 -m zipfile -c "$TOP/repo/$1-1.0-py3-none-any.whl" "$1.py" "$info"
)

python_project() {
    wheel pytest 'def main(): import shop; shop.price()'
    wheel tax ''
    wheel log ''
    put src/shop/__init__.py 'import tax' 'def price(): pass'
    describe tax tax-1.0-py3-none-any.whl
}

# This is installed as a wheel, not as a link to its sources.
add_local_library() {
    put core/src/core/__init__.py 'rate = 1'
    put core/pyproject.toml "$BACKEND" '[project]' 'name = "core"' 'version = "1.0"'
    put src/shop/__init__.py 'from core import rate' 'def price(): pass'
    describe core core
}

activate_environment() {
    python3 -m venv --without-pip "$TOP/env"
    export VIRTUAL_ENV="$TOP/env" PATH="$TOP/env/bin:$PATH"
}
assert_environment_is_empty() { test -z "$(find "$TOP"/env/lib/*/site-packages -type f)"; add_notes; }

break_module() { put src/shop/__init__.py 'def renamed(): pass'; }
add_wheel() { echo log >> requirements.txt; echo 'import log' >> src/shop/__init__.py; }
drop_wheel() { describe log log-1.0-py3-none-any.whl; }
break_local_library() { put core/src/core/__init__.py 'renamed = 1'; }

# Rust

cargo_project() {
    export CARGO_TARGET_DIR="$TOP/shared-target"
    put Cargo.toml '[package]' 'name = "shop"' 'edition = "2021"' '[dependencies]' 'tax = { path = "tax" }'
    put src/lib.rs '#[test] fn rate() { assert_eq!(tax::RATE, 1) }'
    put tax/Cargo.toml '[package]' 'name = "tax"' 'edition = "2021"'
    put tax/src/lib.rs 'pub const RATE: u8 = 1;'
    cargo generate-lockfile --offline
}
break_crate() { put tax/src/lib.rs 'pub const RATE: u8 = 2;'; }
assert_target_is_unused() { test ! -e "$CARGO_TARGET_DIR"; add_notes; }
