#!/bin/sh
# Looks after a workspace: its engine, settings, files and hooks.
. "$(dirname "$0")/lib/check.sh"
agentcoord --as ann tasks add "Rotate keys" >/dev/null

agentcoord --json store >store.json
same sqlite "$(field data.engine <store.json)"
same false "$(field data.degraded <store.json)"
same serving "$(field data.phase <store.json)"
same "$PWD/.git/agentcoord" "$(field data.sqlite.state_dir <store.json)"
same false "$(agentcoord --json store use sqlite | field data.switched)"
same 0 "$(agentcoord --json store prune --older-than 1d --keep 10 | field data.tasks)"
exits 5 agentcoord store recover 2>/dev/null
exits 2 agentcoord store purge 2>/dev/null
exits 2 agentcoord --namespace other store purge 2>/dev/null
agentcoord --namespace other tasks add "Elsewhere" >/dev/null
agentcoord --as agent --namespace other agents deregister >/dev/null 2>&1 || true
same 1 "$(agentcoord --json tasks | field data.total)"

# Settings: a flag counts before a variable, and a variable before a file.
mkdir -p ~/.config/agentcoord
printf 'namespace = "shop"\nretention = "30d"\n' >~/.config/agentcoord/config.toml
same shop "$(agentcoord --json tasks | field meta.namespace)"
same lab "$(AGENTCOORD_NAMESPACE=lab agentcoord --json tasks | field meta.namespace)"
same flag "$(AGENTCOORD_NAMESPACE=lab agentcoord --namespace flag --json tasks | field meta.namespace)"
agentcoord --json config >config.json
python3 - <<'END'
import json

settings = {item["key"]: item for item in json.load(open("config.json"))["data"]["items"]}
assert settings["retention"]["value"] == "30d", settings["retention"]
assert settings["backend"]["origin"] == "AGENTCOORD_BACKEND", settings["backend"]
known = """agent approvers backend color detection hooks.mode hooks.on_error hooks.permission_prompts namespace output
redis_url retained retention return_after revoked_approvers signing_key state_dir"""
assert set(known.split()) <= set(settings), settings
END
rm -r ~/.config
mkdir .agentcoord
printf '[hooks]\nmode = "auto"\n' >.agentcoord/config.toml
same 1 "$(agentcoord --json tasks | field data.total)"
echo 'namespace = "other"' >.agentcoord/config.toml
exits 5 agentcoord --json tasks 2>untrusted.json
same NOT_TRUSTED "$(field error.code <untrusted.json)"
rm -r .agentcoord

# Other places and forms of output.
mkdir deep
same 1 "$(cd deep && agentcoord -o json tasks | field data.total)"
same 1 "$(agentcoord -C deep --output json tasks | field data.total)"
same 0 "$(agentcoord --state-dir ../state --json tasks | field data.total)"
same 1 "$(NO_COLOR=1 AGENTCOORD_OUTPUT=json agentcoord --color never --no-input --verbose tasks 2>/dev/null | field data.total)"
agentcoord export --dir deep >/dev/null
grep -q ann deep/STATUS.md
echo "Mine" >deep/BOARD.md
exits 5 agentcoord export --dir deep 2>/dev/null
agentcoord export --dir deep --force >/dev/null
agentcoord --version | grep -q "^agentcoord "
same agentcoord "$(agentcoord --json version | field data.name)"
agentcoord --json doctor | field data.checks.0.verdict >/dev/null

# Hooks of coding agents, and commits of an agent's own files.
same .claude/settings.json "$(agentcoord --json init --host claude-code --yes | field data.files.0.file)"
same false "$(agentcoord --json init --host claude-code --dry-run | field data.written)"
echo one >a.txt
echo two >b.txt
agentcoord --as ann locks acquire a.txt >/dev/null
agentcoord --as bob locks acquire b.txt >/dev/null
agentcoord --as ann --json commit -m "Add a" >commit.json
same a.txt "$(git show --name-only --format=)"
git add b.txt
exits 4 agentcoord --as ann commit --check 2>/dev/null
agentcoord --as bob commit -m "Add b" --keep b.txt >/dev/null
same 1 "$(agentcoord --json locks --agent bob | field data.total)"
agentcoord init --remove --yes >/dev/null
test ! -e .claude/settings.json

# The demonstration.
same true "$(agentcoord --json demo --agents 2 --tasks 3 | field data.checks.0.ok)"
