from agentcoord import CoordinationClient, Task, define


def ask_model(prompt: str) -> str:
    return f"Plan: {prompt}"  # Call your model here.


@define()
def plan(task: Task, goal: str) -> None:
    draft = task.step("draft", ask_model, goal)
    task.approval("review", "Carry out this plan", payload=draft)
    print("Approved!", draft)


with CoordinationClient.session("heron") as coord:
    goal = "Add a /health endpoint"
    coord.create_task(plan.new(goal, key=goal, rerun=True))  # Reuses this goal's task if it's unfinished.
    print("To approve the plan, run `agentcoord approve` in another terminal.")
    coord.work([plan], until_done=True)
