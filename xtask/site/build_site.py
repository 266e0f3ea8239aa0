"""Builds `docs/` into a website. The pages are written for GitHub, so Zensical gets an adapted copy of them."""

import argparse
import functools
import json
import re
import shutil
import subprocess
import sys
from contextlib import suppress
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
REPOSITORY = "https://github.com/agentcoord/agentcoord"

# The path in a relative link, without its fragment.
LINK = re.compile(r"(?<=\]\()[^):#\s]+(?=[)#])")

Navigation = list["str | dict[str, Navigation]"]


def adapt_page(page: Path, docs: Path, repository: str) -> str:
    def redirect(link: re.Match[str]) -> str:
        target = (page.parent / link[0]).resolve()
        if target.is_relative_to(docs):
            return link[0]
        return f"{repository}/blob/main/{target.relative_to(docs.parent).as_posix()}"

    lines = []
    in_code = False
    in_numbered_item = False
    for line in page.read_text(encoding="utf-8").splitlines():
        if line[:1].strip():
            in_numbered_item = not in_code and bool(re.match(r"\d\. ", line))
        elif in_numbered_item:
            # GitHub continues a numbered item after three spaces, but Python-Markdown needs four.
            line = f" {line}"

        if line.lstrip().startswith("```"):
            in_code = not in_code
            # Only rustdoc understands attributes such as `rust,no_run`.
            line = line.partition(",")[0]
        elif method := re.fullmatch(r"#### [A-Z]\w+\.(\w+)", line):
            # The table of contents is too narrow for the name of the class.
            line += f' {{ data-toc-label="{method[1]}" }}'
        lines.append(line if in_code else LINK.sub(redirect, line))
    return "\n".join(lines) + "\n"


def read_navigation(docs: Path) -> Navigation:
    """Follows the index, `README.md`: each heading is a tab, and each row of a table is a group within it."""
    unlisted = {page.relative_to(docs).as_posix() for page in docs.rglob("*.md")} - {"README.md"}
    start: Navigation = []
    navigation: Navigation = [{"Home": ["README.md"]}, {"Getting started": start}]
    tab = start
    tab_by_folder: dict[str, Navigation] = {}

    for line in (docs / "README.md").read_text(encoding="utf-8").splitlines():
        if line.startswith("## "):
            tab = []
            navigation.append({line.removeprefix("## "): tab})

        pages: Navigation = []
        for page in LINK.findall(line):
            if page in unlisted:
                unlisted.remove(page)
                pages.append(page)
                tab_by_folder.setdefault(page.split("/")[0], tab)

        if pages and line.startswith("|"):
            tab.append({line.split("|")[1].strip(): pages})
        else:
            tab.extend(pages)

    # A page that isn't in the index joins the others from its folder.
    for page in sorted(unlisted):
        tab_by_folder.get(page.split("/")[0], start).append(page)
    return navigation


def build(output: Path, repository: str = REPOSITORY, url: str | None = None) -> None:
    """Builds the site in the folder `html` under `output`."""
    docs = ROOT / "docs"
    if output.exists():
        shutil.rmtree(output)
    shutil.copytree(docs, output / "docs")
    for page in docs.rglob("*.md"):
        (output / page.relative_to(ROOT)).write_text(adapt_page(page, docs, repository), encoding="utf-8")

    # The home page replaces the index's introduction.
    index = output / "docs/README.md"
    _, heading, contents = index.read_text(encoding="utf-8").partition("\n## ")
    home = (HERE / "home.md").read_text(encoding="utf-8").replace("](../../docs/", "](")
    index.write_text(home + heading + contents, encoding="utf-8")
    shutil.copy(HERE / "site.css", output / "docs")

    settings = (HERE / "settings.yml").read_text()
    for name, value in {"nav": read_navigation(docs), "repo_url": repository, "site_url": url}.items():
        settings += f"{name}: {json.dumps(value)}\n"
    (output / "mkdocs.yml").write_text(settings)
    run_zensical(output, "build", "--strict")

    # Zensical has no setting for how results are ranked.
    [worker] = (output / "html/assets/javascripts/workers").glob("search.*.js")
    shutil.copyfile(HERE / "search.js", worker)


def serve(site: Path) -> None:
    # Zensical's own server would build the site again, with its own search.
    handler = functools.partial(SimpleHTTPRequestHandler, directory=site)
    with ThreadingHTTPServer(("127.0.0.1", 8000), handler) as server, suppress(KeyboardInterrupt):
        print("The site is at http://localhost:8000. Press Ctrl-C to stop.", flush=True)
        server.serve_forever()


def run_zensical(directory: Path, *arguments: str) -> None:
    # Zensical explains its own failures.
    if code := subprocess.run([sys.executable, "-m", "zensical", *arguments], cwd=directory).returncode:
        sys.exit(code)


def main() -> None:
    parser = argparse.ArgumentParser(prog="cargo xtask site", description="Builds the manual in target/site/html.")
    parser.add_argument("--serve", action="store_true", help="also serve it at http://localhost:8000")
    parser.add_argument("--url", help="the address where it will be published")
    parser.add_argument("--repository", default=REPOSITORY, metavar="URL", help="where links that leave docs/ lead")
    options = parser.parse_args()

    output = ROOT / "target/site"
    build(output, options.repository, options.url)
    if options.serve:
        serve(output / "html")
    else:
        print("The site is in target/site/html. To read it, run `cargo xtask site --serve`.")


if __name__ == "__main__":
    main()
