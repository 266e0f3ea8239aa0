#!/bin/sh
# Installs each package of dist/ that runs here into an empty home directory, and runs it there. `cargo xtask dist --test`
# calls this.
set -eu
cd "$(dirname "$0")/../dist"
dist=$PWD
place=$(mktemp -d)
trap 'rm -rf "$place"' EXIT

# Runs a command in a new home directory, whose name has a space and an umlaut, without the settings of this shell.
at_home() {
    home=$(mktemp -d "$place/Zoë's home.XXXXXX")
    (cd "$home" && env -i HOME="$home" TMPDIR="$place" PATH="$home/.local/bin:$PATH" DIST="$dist" sh -euc "$1")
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
at_home 'AGENTCOORD_DOWNLOADS=file://$DIST sh "$DIST/install.sh" && agentcoord demo'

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

echo "npm"
at_home 'platform=$(node -p "process.platform + \"-\" + process.arch")
    npm install --silent --offline "$DIST/agentcoord-$platform"-*.tgz "$DIST"/agentcoord-[0-9]*.tgz && npx agentcoord demo'

echo "wheel"
at_home 'python3 -m venv . && bin/pip install --quiet --no-index --find-links "$DIST" agentcoord && bin/agentcoord demo
    bin/python -c "from agentcoord import CoordinationClient as Client
with Client.session(name=\"a\") as coord, coord.lock_file(\"b\"): print(\"locked from Python\")"'

echo "cargo binstall"
# Its data names the archive, so only the place of the program in it can be wrong.
for archive in *.tar.gz; do tar -tzf "$archive" | grep -qx agentcoord; done

echo "homebrew"
# The formula puts the name of a target together from the processor and the system.
for target in $(sed -n 's/^ *"\([^"]*\)" => .*/\1/p' agentcoord.rb); do grep -q "\"${target#*-}\"" agentcoord.rb; done
if command -v ruby >/dev/null; then ruby -c agentcoord.rb; else echo "not checked: ruby is not installed"; fi
