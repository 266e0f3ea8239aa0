"""A real browser and a real proxy, for the tests of web pages."""

import os
import shutil
import socket
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

from clients import PATIENCE
from operations import eventually
from ports import free_port
from selenium import webdriver

# Apart from its user and its files, nginx has its default settings.
NGINX_SETTINGS = """
user {user} {group};
daemon off;
master_process off;
pid {directory}/pid;
events {{}}
http {{
    access_log {directory}/access.log;
    client_body_temp_path {directory}/body;
    proxy_temp_path {directory}/proxy;
    fastcgi_temp_path {directory}/fastcgi;
    uwsgi_temp_path {directory}/uwsgi;
    scgi_temp_path {directory}/scgi;
    server {{
        listen 127.0.0.1:{port};
        location / {{ proxy_pass http://127.0.0.1:{upstream}; }}
    }}
}}
"""


def wait_for_server(process, port):
    def is_listening():
        assert process.poll() is None, f"{process.args} has exited"
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    eventually(is_listening)


def count_threads(process):
    return len(os.listdir(f"/proc/{process.pid}/task"))


def open_tab(port, path):
    """Returns a connection whose response has begun."""
    tab = socket.create_connection(("127.0.0.1", port), timeout=PATIENCE)
    tab.sendall(f"GET {path} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n".encode())
    assert b" 200 " in tab.recv(4096)
    return tab


@contextmanager
def open_browser():
    options = webdriver.ChromeOptions()
    for argument in ["--headless=new", "--no-sandbox", "--window-size=800,700", "--disable-background-networking"]:
        options.add_argument(argument)
    # Without a path, Selenium would try to download a driver.
    driver = shutil.which("chromedriver")
    assert driver, "chromedriver is missing; `cargo xtask setup` installs it"
    with webdriver.Chrome(options, webdriver.ChromeService(driver)) as browser:
        yield browser


class Proxy:
    def __init__(self, port, log):
        self.port = port
        self.url = f"http://127.0.0.1:{port}"
        self._log = log

    def has_refused_a_stream(self):
        return '/stream HTTP/1.1" 502' in self._log.read_text()


@contextmanager
def run_nginx(upstream):
    port = free_port()
    with tempfile.TemporaryDirectory() as directory:
        settings = Path(directory, "nginx.conf")
        owner = {"user": settings.parent.owner(), "group": settings.parent.group()}
        settings.write_text(NGINX_SETTINGS.format(directory=directory, port=port, upstream=upstream, **owner))
        with subprocess.Popen(["nginx", "-e", "stderr", "-c", settings]) as nginx:
            try:
                wait_for_server(nginx, port)
                yield Proxy(port, Path(directory, "access.log"))
            finally:
                nginx.kill()
