"""Takes screenshots in headless Chromium, through chromedriver."""

import base64
import json
import re
import subprocess
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any


def call(method: str, url: str, body: object = None) -> Any:
    request = urllib.request.Request(url, None if body is None else json.dumps(body).encode(), method=method)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
        return json.load(response)["value"]


class Browser:
    def __init__(self, session: str) -> None:
        self.session = session

    def open(self, url: str, text: str) -> None:
        """Waits until the page shows `text`."""
        call("POST", f"{self.session}/url", {"url": url})
        call("POST", f"{self.session}/element", {"using": "xpath", "value": f"//body[contains(., '{text}')]"})

    def screenshot(self, file: Path) -> None:
        file.write_bytes(base64.b64decode(call("GET", f"{self.session}/screenshot")))


@contextmanager
def chromium(width: int, height: int) -> Iterator[Browser]:
    options = {
        # Chromium's sandbox does not work for root.
        "args": ["--headless=new", "--no-sandbox", "--hide-scrollbars"],
        "mobileEmulation": {"deviceMetrics": {"width": width, "height": height, "pixelRatio": 1, "mobile": False, "touch": False}},
    }
    capabilities = {"alwaysMatch": {"goog:chromeOptions": options, "timeouts": {"implicit": 30_000}}}
    with subprocess.Popen(["chromedriver", "--port=0"], stdout=subprocess.PIPE, text=True) as driver:
        try:
            port = next(found[1] for line in driver.stdout or () if (found := re.search(r"successfully on port (\d+)", line)))
            sessions = f"http://127.0.0.1:{port}/session"
            session = f"{sessions}/{call('POST', sessions, {'capabilities': capabilities})['sessionId']}"
            try:
                yield Browser(session)
            finally:
                call("DELETE", session)
        finally:
            driver.terminate()
