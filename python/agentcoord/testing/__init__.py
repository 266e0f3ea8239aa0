"""Unit tests for workflows. `AsyncWorkflowTest` is for asyncio handlers, and its methods are awaited."""

from ._async import WorkflowTest as AsyncWorkflowTest
from ._sync import WorkflowTest

__all__ = ["AsyncWorkflowTest", "WorkflowTest"]
