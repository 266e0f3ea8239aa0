"""Only the current release updates a tag's list of tasks, and counts the messages that a task has read."""

from releases import previous_packages, releases

__all__ = ["previous_packages", "releases"]


def assert_listed(releases, tag, task_ids):
    for release in releases:
        assert [task["id"] for task in release.library.call("tasks.list", tags=tag)] == task_ids, release.name


def assert_unread(releases, task_id, messages):
    for release in releases:
        assert release.library.call("tasks.get", task_id)["unread_messages"] == messages, release.name


def test_a_tag_lists_the_tasks_that_either_release_has_created_and_finished(releases):
    first, second = releases
    task_ids = []
    for creator, worker in [(first, second), (second, first), (first, first), (second, second)]:
        task_ids.append(creator.library.create("straight", "job"))
        worker.library.call("work", limit=1)
        assert_listed(releases, "straight", task_ids)


def test_a_finished_task_moves_to_the_tag_that_the_other_release_gives_it(releases):
    first, second = releases
    task_id = first.library.create("straight", "job")
    first.library.call("work", limit=1)

    second.library.call("edit_task", task_id, tags=["archived"])
    assert_listed(releases, "archived", [task_id])
    assert_listed(releases, "straight", [])

    first.library.call("edit_task", task_id, tags=["straight"])
    assert_listed(releases, "archived", [])
    assert_listed(releases, "straight", [task_id])


def test_a_task_stays_listed_when_the_other_release_admits_it_to_its_group(releases):
    first, second = releases
    finished, waiting = (first.library.create(workflow, "job", group="chat") for workflow in ("straight", "messages"))
    second.library.call("work", limit=2)

    assert_listed(releases, "straight", [finished])
    assert_listed(releases, "messages", [waiting])


def test_messages_are_read_once_the_other_release_has_received_them(releases):
    first, second = releases
    task_id = first.library.create("sections", "job")
    for worker, message in [(first, "one"), (second, "two"), (first, "three")]:
        worker.library.send(task_id, message)
        assert_unread(releases, task_id, [message])
        worker.library.call("work", limit=1)
        assert_unread(releases, task_id, [])


def test_messages_are_unread_again_once_the_other_release_has_restarted_their_task(releases):
    first, second = releases
    task_id = first.library.create("sections", "job")
    first.library.send(task_id, "one")
    first.library.call("work", limit=1)
    assert_unread(releases, task_id, [])

    second.cli.data("tasks", "retry", task_id, "--from-start", "--yes")
    assert_unread(releases, task_id, ["one"])
