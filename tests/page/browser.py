"""Drives a headless Chromium through the DevTools protocol, on two pipes. That needs no library."""

import base64
import json
import os
import shutil
import signal
import subprocess
import tempfile
import time
from typing import Any, Dict, List, Optional

PATIENCE_S = 120
KEY_CODES = {"Tab": 9, "Enter": 13, "Escape": 27, "End": 35, "Home": 36, "ArrowLeft": 37, "ArrowRight": 39}
FLAGS = ["--headless", "--remote-debugging-pipe", "--disable-gpu", "--disable-quic", "--no-first-run",
         "--disable-background-networking", "--disable-component-update", "--disable-sync",
         "--disable-extensions", "--disable-dev-shm-usage", "--hide-scrollbars", "--no-proxy-server",
         "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]


def find_chromium() -> Optional[str]:
    return os.environ.get("CHROMIUM") or shutil.which("chromium")


class Browser:
    """One tab. `complaints` collects exceptions, dialogs, and violations of the Content-Security-Policy."""

    def __init__(self, program: str) -> None:
        self.folder = tempfile.mkdtemp(prefix="tarn-page-")
        flags = FLAGS + (["--no-sandbox"] if os.geteuid() == 0 else [])
        # Chromium reads descriptor 3 and writes descriptor 4. It ends when they are closed.
        self.process = subprocess.Popen(  # pylint: disable=consider-using-with
            ["sh", "-c", 'exec "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1', "sh", program, *flags,
             f"--user-data-dir={self.folder}", "about:blank"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True)
        self.received = b""
        self.last_id = 0
        self.complaints: List[str] = []
        self.urls: List[str] = []
        self.session: Dict[str, str] = {}
        target = self.call("Target.createTarget", url="about:blank")["targetId"]
        self.session = {"sessionId": self.call("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]}
        for domain in ("Runtime", "Log", "Page", "Network"):
            self.call(f"{domain}.enable")
        self.call("Emulation.setFocusEmulationEnabled", enabled=True)

    def close(self) -> None:
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        shutil.rmtree(self.folder, ignore_errors=True)

    def _read(self) -> Dict[str, Any]:
        while b"\0" not in self.received:
            more = self.process.stdout.read1(1 << 20)
            if not more:
                raise RuntimeError("Chromium has ended")
            self.received += more
        message, _, self.received = self.received.partition(b"\0")
        return json.loads(message)

    def _note(self, event: str, details: Dict[str, Any]) -> None:
        if event == "Network.requestWillBeSent":
            self.urls.append(details["request"]["url"])
        elif event in ("Runtime.exceptionThrown", "Page.javascriptDialogOpening") or (
                event == "Log.entryAdded" and details["entry"]["source"] != "network" and
                details["entry"]["level"] == "error"):
            self.complaints.append(json.dumps(details))

    def call(self, method: str, **params: Any) -> Dict[str, Any]:
        self.last_id += 1
        request = {"id": self.last_id, "method": method, "params": params, **self.session}
        self.process.stdin.write(json.dumps(request).encode() + b"\0")
        self.process.stdin.flush()
        while (message := self._read()).get("id") != self.last_id:
            self._note(message.get("method", ""), message.get("params", {}))
        if "error" in message:
            raise RuntimeError(f"{method}: {message['error']}")
        return message["result"]

    def evaluate(self, expression: str) -> Any:
        """Returns the value of a JavaScript expression; None if it throws."""
        return self.call("Runtime.evaluate", expression=expression, returnByValue=True)["result"].get("value")

    def text(self, selector: str) -> str:
        """Returns the visible text of all elements that the selector finds."""
        found = f"[...document.querySelectorAll({json.dumps(selector)})]"
        return self.evaluate(f"{found}.map((one) => one.innerText ?? one.textContent).join('\\n')") or ""

    def wait_for(self, selector: str, *texts: str, without: Optional[str] = None) -> None:
        deadline = time.monotonic() + PATIENCE_S
        while True:
            shown = self.text(selector)
            if all(text in shown for text in texts) and (without is None or without not in shown):
                return
            if time.monotonic() > deadline or self.complaints:
                raise AssertionError(f"{selector} should show {texts} and not {without!r}. The page has:\n"
                                     f"{self.text('body')}\n{self.complaints}")
            time.sleep(0.2)

    def open(self, url: str) -> None:
        """Loads the page anew, and waits until it has drawn something."""
        self.call("Page.navigate", url="about:blank")
        self.wait_for("body", without="Tarn")
        self.call("Page.navigate", url=url)
        self.wait_for("#health", "The ")

    def click(self, selector: str) -> None:
        """Clicks the middle of an element with the mouse. The page must be paused, or the element could move."""
        x, y = self.evaluate(f"""(() => {{
            const found = document.querySelector({json.dumps(selector)});
            found.scrollIntoView({{block: "center"}});
            const box = found.getBoundingClientRect();
            return [box.left + box.width / 2, box.top + box.height / 2];
        }})()""")
        for kind in ("mousePressed", "mouseReleased"):
            self.call("Input.dispatchMouseEvent", type=kind, x=x, y=y, button="left", clickCount=1)
        self.call("Input.dispatchMouseEvent", type="mouseMoved", x=0, y=0)

    def press(self, key: str) -> None:
        for kind in ("keyDown", "keyUp"):
            self.call("Input.dispatchKeyEvent", type=kind, key=key, windowsVirtualKeyCode=KEY_CODES[key],
                      text="\r" if key == "Enter" else "")

    def emulate(self, width: int, scheme: str) -> None:
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=800, deviceScaleFactor=1, mobile=False)
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def screenshot(self, path: str, selector: str = "") -> None:
        """Saves the whole page, or only the strip that has the selected elements."""
        size = self.call("Page.getLayoutMetrics")["cssContentSize"]
        if selector:
            edges = self.evaluate(f"""[...document.querySelectorAll({json.dumps(selector)})]
                .flatMap((one) => [one.offsetTop, one.offsetTop + one.offsetHeight])""")
            size.update(y=min(edges), height=max(edges) - min(edges))
        image = self.call("Page.captureScreenshot", captureBeyondViewport=True, optimizeForSpeed=True,
                          clip={**size, "scale": 1})
        with open(path, "wb") as file:
            file.write(base64.b64decode(image["data"]))
