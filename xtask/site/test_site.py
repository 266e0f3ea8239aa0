"""The website has the same pages as the repository, its links work, its code fits, and its search is useful."""

import functools
import re
import shutil
import threading
from collections import Counter
from html import unescape
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urljoin, urlsplit

import pytest
from build_site import REPOSITORY, ROOT, build, read_navigation
from markdown_it import MarkdownIt
from selenium import webdriver
from selenium.webdriver.common.by import By
from selenium.webdriver.support.wait import WebDriverWait

DOCS = ROOT / "docs"
PAGES = sorted(page.relative_to(DOCS).as_posix() for page in DOCS.rglob("*.md"))
SEARCHES = {
    "rate limit": "guides/flow-control.md",
    "approve": "guides/approvals.md",
    "hung": "guides/supervising.md",
    "retry": "guides/tasks.md",
    "dead letter": "guides/tasks.md",
    "backlog alert": "guides/metrics.md",
    "find a task by customer": "guides/tasks.md",
    "delete a schedule": "guides/flow-control.md",
    "tasks not running": "guides/troubleshooting.md",
    "agent deleted my files": "guides/troubleshooting.md",
    "release lock held by crashed agent": "guides/troubleshooting.md",
    "database is locked": "guides/troubleshooting.md",
    "how do I switch from sqlite to redis": "guides/redis.md",
    "wait for result async timeout": "guides/python.md",
    "get task status": "guides/python.md",
    "approve from my own web page": "guides/workflows.md",
    "two agents editing the same file": "guides/locks.md",
    "release a stuck lock": "guides/troubleshooting.md",
    "assign a task to an agent": "guides/tasks.md",
    # A question, a phrase, a synonym, a typo, an unfinished word and two things to look up.
    "how do I stream tokens to the browser?": "guides/workflows.md",
    "run a job every hour": "guides/flow-control.md",
    "k8s": "guides/deploying.md",
    "shedule": "guides/flow-control.md",
    "uninst": "getting-started/installation.md",
    "exit codes": "reference/cli.md",
    "retry_tasks": "reference/python.md",
}


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    output = tmp_path_factory.mktemp("site")
    build(output)
    return output / "html"


@pytest.fixture(scope="module")
def home(site):
    """Serves the site under a path, as GitHub Pages does, and returns its URL."""
    handler = functools.partial(SimpleHTTPRequestHandler, directory=site.parent)
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever).start()
        yield f"http://127.0.0.1:{server.server_port}/{site.name}/"
        server.shutdown()


@pytest.fixture(scope="module")
def browser():
    options = webdriver.ChromeOptions()
    offline = ["--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
    options.arguments.extend(["--headless=new", "--no-sandbox", "--window-size=1280,1000", *offline])
    driver = shutil.which("chromedriver")
    assert driver, "`cargo xtask setup` installs chromedriver"
    with webdriver.Chrome(options, webdriver.ChromeService(driver)) as chromium:
        yield chromium


def address_of(page):
    return "" if page == "README.md" else page.removesuffix(".md") + "/"


def read_article(site, page):
    html = (site / address_of(page) / "index.html").read_text()
    return re.search(r"<h1.*</article>", html, re.DOTALL)[0]


def search(browser, home, query):
    """Enters a query, and returns the URLs of the results."""
    wait = WebDriverWait(browser, 60)
    browser.get(home)
    browser.find_element(By.CSS_SELECTOR, ".md-search__button").click()
    field = wait.until(lambda _: browser.execute_script("return document.activeElement.shadowRoot?.activeElement"))
    # Typing one letter at a time would first show the results for part of the query.
    browser.execute_cdp_cmd("Input.insertText", {"text": query})

    script = "return [...arguments[0].getRootNode().querySelectorAll('ol a')].map(link => link.href)"
    return wait.until(lambda _: browser.execute_script(script, field))


@pytest.mark.parametrize(("query", "page"), SEARCHES.items())
def test_the_right_page_is_among_the_first_three_results(browser, home, query, page):
    results = search(browser, home, query)[:3]
    assert home + address_of(page) in [re.split("[?#]", url)[0] for url in results], results


@pytest.mark.parametrize("page", [page for page in PAGES if page.startswith(("README", "getting-started", "guides"))])
def test_no_code_block_scrolls_sideways_on_a_desktop(browser, home, page):
    browser.get(home + address_of(page))
    assert browser.execute_script("return innerWidth") == 1280

    script = """return [...document.querySelectorAll("article pre, article pre > code")]
        .filter(block => block.scrollWidth > block.clientWidth).map(block => block.textContent)"""
    assert browser.execute_script(script) == []


@pytest.mark.parametrize(("columns", "rows"), [(115, 1), (160, 2)])
def test_only_very_long_lines_of_code_wrap_on_a_desktop(browser, home, columns, rows):
    browser.get(home + address_of("guides/tasks.md"))
    script = """const block = document.querySelector("article pre > code");
        block.innerHTML = `<span>${"x".repeat(arguments[0])}</span>`;
        return block.firstChild.getClientRects().length"""
    assert browser.execute_script(script, columns) == rows


@pytest.mark.parametrize("page", [page for page in PAGES if page != "README.md"])
def test_a_page_has_the_same_structure_as_on_github(site, page):
    def count_elements(html):
        return Counter(re.findall(r"<(h\d|ol|ul|li|pre|table|td|em|strong|img)\b", html))

    on_github = MarkdownIt().enable("table").render((DOCS / page).read_text())
    assert count_elements(read_article(site, page)) == count_elements(on_github)


@pytest.mark.parametrize("page", PAGES)
def test_every_link_leads_to_the_site_or_the_repository(site, page):
    sources = f"{REPOSITORY}/blob/main/"
    for link in map(unescape, re.findall(r'(?:href|src)="([^"]+)"', read_article(site, page))):
        if link.startswith(sources):
            assert (ROOT / urlsplit(link.removeprefix(sources)).path).exists(), link
        elif not urlsplit(link).scheme:
            url = urlsplit(urljoin(f"/{site.name}/{address_of(page)}", link))
            file = site.parent / url.path.lstrip("/")
            file = file / "index.html" if file.is_dir() else file
            assert file.is_file(), link
            assert not url.fragment or f'id="{url.fragment}"' in file.read_text(), link


def test_a_page_that_is_missing_from_the_index_is_still_in_the_navigation(tmp_path):
    (tmp_path / "README.md").write_text("## Guides\n| Work | [a](guides/a.md), [b](guides/a.md#b), [c](../c.md) |")
    (tmp_path / "guides").mkdir()
    for page in ["guides/a.md", "guides/new.md", "other.md"]:
        (tmp_path / page).touch()

    assert read_navigation(tmp_path) == [
        {"Home": ["README.md"]},
        {"Getting started": ["other.md"]},
        {"Guides": [{"Work": ["guides/a.md"]}, "guides/new.md"]},
    ]
