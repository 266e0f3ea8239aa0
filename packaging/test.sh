#!/bin/sh
# Installs each package in dist/ that can run here into an empty home directory, and runs the demo and the quick starts.
# `cargo xtask dist --test` and the release workflow call this.
# shellcheck disable=SC2016
set -eu
cd "$(dirname "$0")/.."
checkout=$PWD
cd dist
place=$(mktemp -d)
trap 'rm -rf "$place"' EXIT

# Runs a command in a clean environment. Its new home directory has a space and a non-ASCII letter in its name.
at_home() {
    home=$(mktemp -d "$place/Zoë's home.XXXXXX")
    (cd "$home" && env -i HOME="$home" TMPDIR="$place" PATH="$home/.local/bin:$PATH" \
        DIST="$checkout/dist" QUICK_START="$checkout/packaging/quick-start.sh" EXAMPLES="$checkout/examples" sh -euc "$1")
}

# Runs the shell installer with settings that it must refuse, and checks that it says why and leaves nothing.
refuses() {
    echo "shell installer, $1"
    if at_home "$3 sh \"\$DIST/install.sh\"" >"$place/said" 2>&1 || [ -n "$(find "$home" -name '*agentcoord*')" ]; then
        echo "error: it was installed" >&2
        exit 1
    fi
    grep "$2.*nothing was installed" "$place/said" || { cat "$place/said" && exit 1; }
}

echo "shell installer"
at_home 'AGENTCOORD_DOWNLOADS=file://$DIST sh "$DIST/install.sh" && agentcoord demo && "$QUICK_START"'

for archive in *.tar.gz; do echo damaged >"$place/$archive"; done
mkdir "$place/bin"
printf '#!/bin/sh\necho Plan9 mips\n' >"$place/bin/uname"
chmod +x "$place/bin/uname"
refuses "a damaged archive" "checksum mismatch" "AGENTCOORD_DOWNLOADS=file://$place"
refuses "no network" "could not download" "AGENTCOORD_DOWNLOADS=file://$place/missing"
refuses "an unknown processor" "no prebuilt binary for Plan9 mips" "PATH='$place/bin:$PATH'"
refuses "a directory that cannot be written" "could not write to" "AGENTCOORD_BIN=/dev/null/bin"
refuses "no home directory" "HOME is not set" "HOME="

echo "shell installer, beside another version"
at_home 'mkdir old && cp "$TMPDIR/bin/uname" old/agentcoord && PATH=$HOME/old:$PATH
    AGENTCOORD_DOWNLOADS=file://$DIST sh "$DIST/install.sh" | grep "shadowed by .*/old/agentcoord"'

if [ "${1-}" = --without-npm ]; then
    echo "npm: not tried"
else
    echo "npm"
    at_home 'platform=$(node -p "process.platform + \"-\" + process.arch")
        # Without this file, npm would install into the nearest project above this directory.
        echo {} >package.json
        npm install --loglevel error --engine-strict --offline \
            "$DIST/agentcoord-$platform"-*.tgz "$DIST"/agentcoord-[0-9]*.tgz
        grep -q "^libsqlite3-sys " "node_modules/@agentcoord/$platform/THIRD-PARTY-NOTICES.txt"
        npx agentcoord demo
        PATH=$HOME/node_modules/.bin:$PATH "$QUICK_START"'
fi

echo "wheel"
at_home 'python3 -m venv .
    bin/pip install --quiet --disable-pip-version-check --no-index --find-links "$DIST" agentcoord
    grep -q "^libsqlite3-sys " lib/*/site-packages/agentcoord-*.dist-info/licenses/THIRD-PARTY-NOTICES.txt
    bin/agentcoord demo
    PATH=$HOME/bin:$PATH "$QUICK_START"
    PATH=$HOME/bin:$PATH "$QUICK_START" --service "$EXAMPLES/service"'

echo "third-party notices in the archives"
for archive in *.tar.gz; do
    tar -xzOf "$archive" THIRD-PARTY-NOTICES.txt >"$place/notices"
    grep -q "^libsqlite3-sys " "$place/notices"
done

echo "cargo binstall"
# The archives are named after its metadata, so only the binary's path inside them can be wrong.
for archive in *.tar.gz; do
    case $archive in
        *-windows-*) program=agentcoord.exe ;;
        *) program=agentcoord ;;
    esac
    tar -tzf "$archive" | grep -Fqx "$program" || { echo "error: $archive has no $program" >&2 && exit 1; }
done

echo "homebrew"
# The formula builds a target's name from the processor and the system, and then looks it up.
for archive in *.tar.gz; do
    case $archive in *-windows-*) continue ;; esac
    target=$(echo "$archive" | sed -E 's/.*-((aarch64|x86_64)-.*)\.tar\.gz$/\1/')
    for text in "\"$target\" => " "\"${target#*-}\""; do
        grep -Fq "$text" agentcoord.rb || { echo "error: the formula can't select $target" >&2 && exit 1; }
    done
done
if command -v ruby >/dev/null; then ruby -c agentcoord.rb; else echo "not checked: ruby is not installed"; fi
