"""An interactive Claude Code removes a person's notes, and the person gets them back with what's on their screen."""

import os
import re
import time
from typing import Any

import model
from journeys import Journey, Terminal
from run import PORT, Claude, check, read, write

NOTES = "Use UTC everywhere.\n"

# Claude Code moves the cursor instead of printing spaces, so this is matched without any.
ADVICE = re.compile(r"waserasedby.*?Tobringitback:agentcoordrestore([0-9a-f]{10})")


def read_screen(terminal: Terminal) -> str:
    return re.sub(r"\x1b\[[0-9;?<>]*[a-zA-Z]|\s", "", terminal.screen.decode(errors="replace"))


def restore_notes(server: Any) -> None:
    journey = Journey("restoring", server, {})
    journey.run("agentcoord init --yes && git add -A && git commit -qm 'Set up AgentCoord'")
    write(journey.file("notes/design.md"), NOTES)

    # The option stands for a person who answers the permission prompt with yes.
    server.scripts = {"task-one": Claude().shell("rm -rf notes")}
    terminal = Terminal(["claude", "task-one", "--allowedTools=Bash"], journey)
    terminal.wait_until(lambda: bool(ADVICE.search(read_screen(terminal))), "the advice appears")
    check(not os.path.exists(journey.file("notes")), "the notes were never removed")
    check("run `agentcoord restore`" in journey.run("agentcoord status"), "`status` doesn't mention the loss")

    journey.run(f"agentcoord restore {ADVICE.findall(read_screen(terminal))[0]}")
    check(read(journey.file("notes/design.md")) == NOTES, "the notes have changed")
    terminal.process.terminate()
    terminal.process.wait()


def main() -> None:
    began = time.monotonic()
    restore_notes(model.serve(PORT))
    print(f"agents: a person restores their notes: passed ({time.monotonic() - began:.0f} s)", flush=True)


if __name__ == "__main__":
    main()
