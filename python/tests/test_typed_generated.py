"""Generated models go through storage, and come back as they were or with a warning that names the field.

`AGENTCOORD_TEST_SEED` replays one value, or is the first of `AGENTCOORD_TEST_SEEDS`.
"""

import os
import re
import subprocess
import sys

import generated_values
from generated_values import generate, list_parts
from seeds import first_seed

COUNT = int(os.environ.get("AGENTCOORD_TEST_SEEDS", 1 if "AGENTCOORD_TEST_SEED" in os.environ else 20))
SEEDS = range(first_seed(0), first_seed(0) + COUNT)


def test_generated_values_come_back_in_another_process(coord, caplog):
    stored = {}
    for seed in SEEDS:
        cls, value = generate(seed)
        expected = list_parts(value)
        task = coord.claim_task_by_id(coord.create_task(str(seed), payload=value, max_attempts=1))
        for message in (expected, value, value):
            coord.send_to_task(task.id, message)

        task.receive("parts")
        assert list_parts(task.step_as(cls, "step", lambda value=value: value)) == expected, f"seed {seed}"
        assert list_parts(task.receive_as(cls, "saved")) == expected, f"seed {seed}"
        assert not caplog.messages, f"seed {seed}"
        task.release()
        stored[seed] = task.id, cls, expected

    reader = subprocess.run([sys.executable, generated_values.__file__], capture_output=True, text=True, check=True)
    for seed, (task_id, cls, expected) in stored.items():
        assert list_parts(coord.wait_task(task_id, timeout=0).result_as(cls)) == expected, f"seed {seed}"
    assert not reader.stderr


def test_generated_values_that_lose_a_field_name_it(coord, caplog, monkeypatch):
    for seed in SEEDS:
        cls, value = generate(seed, is_lossy=True)
        expected = list_parts(value)
        lost = set(re.findall(r"'(lost\w+)'(?! \(unset)", "\n".join(expected)))

        def check(returned, seed=seed, expected=expected, lost=lost):
            kept = [[part for part in parts if "'lost" not in part] for parts in (list_parts(returned), expected)]
            assert kept[0] == kept[1], f"seed {seed}"
            assert set(re.findall(r"(\w+)`: ", caplog.text)) == lost, f"seed {seed}"
            caplog.clear()

        monkeypatch.setattr("agentcoord._typed.changes._reported", set())
        monkeypatch.setattr("agentcoord._workflow.results.changes._reported", set())
        task = coord.claim_task_by_id(coord.create_task(str(seed), payload=value))
        check(task.payload_as(cls))
        check(task.step_as(cls, "step", lambda value=value: value))
