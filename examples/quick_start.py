from agentcoord import CoordinationClient, Task


def ask_model(prompt: str) -> str:
    return f"Plan: {prompt}"  # Call your model here.


def handle(task: Task) -> None:
    plan = task.step("draft", ask_model, task.title)
    task.approval("review", "Carry out this plan", payload=plan)
    print("Approved!", plan)


with CoordinationClient.session("heron", use_settings=True) as coord:
    coord.create_task("Add a /health endpoint", tags="api", key="health")
    coord.work(handle, "api", until_done=True, strict=True)
