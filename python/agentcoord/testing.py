"""Unit tests for workflows. `AsyncWorkflowTest` is for asyncio handlers, and its methods are awaited."""

from ._async.testing import WorkflowTest as AsyncWorkflowTest
from ._sync.testing import WorkflowTest

__all__ = ["AsyncWorkflowTest", "WorkflowTest"]
