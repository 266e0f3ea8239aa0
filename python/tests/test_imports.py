"""The package is layered: its top-level modules and folders never import each other in a cycle."""

import ast
from collections import defaultdict
from graphlib import CycleError, TopologicalSorter
from importlib.util import resolve_name
from pathlib import Path

import pytest

PACKAGE = Path(__file__).parents[1] / "agentcoord"


def list_imports(node, package, with_types=False):
    """Yields the full name of everything that's imported at run time, even inside a function, or for type checkers."""
    if isinstance(node, ast.Import):
        yield from (alias.name for alias in node.names)
    elif isinstance(node, ast.ImportFrom):
        module = resolve_name("." * node.level + (node.module or ""), package)
        yield from (f"{module}.{alias.name}" for alias in node.names)

    is_for_type_checkers = isinstance(node, ast.If) and ast.unparse(node.test) == "TYPE_CHECKING"
    for child in node.orelse if is_for_type_checkers and not with_types else ast.iter_child_nodes(node):
        yield from list_imports(child, package, with_types)


def find_cycle(root, with_types=()):
    """Returns the top-level modules and folders in a cycle, or an empty set if there's none.

    Imports for type checkers only count in the files that `with_types` names.
    """
    paths = [*root.rglob("*.py"), *root.rglob("*.pyi")]
    files = {path.relative_to(root.parent).with_suffix("").parts: path for path in paths}

    graph = defaultdict(set)
    for module, path in files.items():
        counts_types = str(path.relative_to(root)) in with_types
        for name in list_imports(ast.parse(path.read_text()), ".".join(module[:-1]), counts_types):
            parts = tuple(name.split("."))
            candidates = [parts, (*parts, "__init__"), parts[:-1], (*parts[:-1], "__init__")]
            imported = next((candidate for candidate in candidates if candidate in files), module)
            if imported[1] != module[1]:
                graph[module[1]].add(imported[1])

    try:
        TopologicalSorter(graph).prepare()
    except CycleError as error:
        return set(error.args[1])
    return set()


def test_top_level_modules_have_no_import_cycles():
    # The lowest layer doesn't even mention a type from above.
    values = ["_json.py", "_votes.py", "errors.py", "records.py"]
    assert not find_cycle(PACKAGE, with_types=values), "move what they share into a module below them"


@pytest.mark.parametrize(
    ("sources", "cycle"),
    [
        ({"a.py": "from . import b", "b.py": "def f(): from .a import x"}, {"a", "b"}),
        ({"a.py": "import shop.b.one", "b/one.py": "", "b/two.py": "from ..a import x"}, {"a", "b"}),
        ({"b/__init__.py": "from .one import x", "b/one.py": "from . import y"}, set()),
        ({"a.py": "from . import b", "b.py": "if TYPE_CHECKING: from .a import x"}, set()),
    ],
    ids=["in a function", "through a folder", "inside a folder", "only for type checkers"],
)
def test_a_cycle_is_found_if_it_joins_top_level_modules_at_run_time(tmp_path, sources, cycle):
    for name, source in sources.items():
        path = tmp_path / "shop" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(source)

    assert find_cycle(tmp_path / "shop") == cycle
