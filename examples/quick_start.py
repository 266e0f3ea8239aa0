from agentcoord import CoordinationClient

with CoordinationClient.session(name="heron", use_settings=True) as coord:
    coord.create_task("Add a /health endpoint")

    while task := coord.claim_task():
        with coord.lock_file("src/api.py", intent=task.title):
            pass  # Edit the file here.
        task.complete()
