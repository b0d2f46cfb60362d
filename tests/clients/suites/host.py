"""A host for the suites. Several of them name public servers, which nothing on this host can reach."""

import json
import os
import signal
import subprocess
import sys
from contextlib import contextmanager, suppress
from pathlib import Path
from xml.etree import ElementTree

from tests.clients import tools
from tests.support.certificates import make_authority
from tests.support.cluster import PATIENCE_S, until

OBJSTORE = Path(sys.executable).with_name("objstore")
ADDRESS = "127.0.0.1:9000"
ACCESS_KEY, SECRET_KEY = "suites", "the-secret-of-the-suites"
SUITE_S = 1800.0
PASSED, FAILED, SKIPPED = "passed", "failed", "skipped"


class Host:
    """`within` is the command prefix of its namespace. A suite's results are (outcome, message) by the test's name."""

    def __init__(self, home, within):
        self.home, self._within = home, within
        self.authority = make_authority(home)
        for folder in ("bin", "tmp"):
            (home / folder).mkdir()
        self.environ = {
            "HOME": str(home),
            "TMPDIR": str(home / "tmp"),
            "PATH": f"{home / 'bin'}:/usr/bin:/bin:/usr/sbin:/sbin",
            "LANG": "C.UTF-8",
            "PYTHONPYCACHEPREFIX": sys.pycache_prefix or "",
            "AWS_ACCESS_KEY_ID": ACCESS_KEY,
            "AWS_SECRET_ACCESS_KEY": SECRET_KEY,
            "AWS_ENDPOINT_URL": f"https://{ADDRESS}",
            "AWS_EC2_METADATA_DISABLED": "true",
            "MC_UPDATE": "off",
            "MINIO_UPDATE": "off",
            **dict.fromkeys(("AWS_CA_BUNDLE", "SSL_CERT_FILE"), self.authority.ca_file),
        }

    @contextmanager
    def serving(self, *, as_minio):
        """Serves HTTPS on one drive, with `objstore server` or with the defaults of `objstore up`."""
        data, log, (ip, port) = self.home / "data", self.home / "server.log", ADDRESS.split(":")
        if as_minio:
            words = ["server", data, "--address", ADDRESS]
        else:
            words = ["up", data, "--bind", ip, "--port", port, "--nodes", "1", "--replicas", "1"]
        variables = {"OBJSTORE_ACCESS_KEY": ACCESS_KEY, "OBJSTORE_SECRET_KEY": SECRET_KEY}
        with self._started(
            [OBJSTORE, *words], log, variables | {"OBJSTORE_TLS_CERT": self.authority.issue(ip)}
        ) as server:
            try:
                until(lambda: "ready: " in log.read_text() or server.poll() is not None, "the server is ready")
                assert server.poll() is None, log.read_text()
                yield
            finally:
                server.terminate()
                server.wait(PATIENCE_S)
        logs = [log, *data.glob("log/*.log")]
        assert not [path for path in logs if "Traceback" in path.read_text()]

    def configure(self, *assignments):
        code, output = self.run([OBJSTORE, "config", "set", "--cluster", self.home / "data", *assignments])
        assert code == 0, output

    def run(self, command, **variables):
        """Runs a command to its end, and returns its exit code and its output."""
        log = self.home / "suite.log"
        with self._started(command, log, variables) as process:
            return process.wait(SUITE_S), log.read_text(errors="replace")

    def pytest(self, *arguments, **variables):
        """Runs tests in the Python of the suites, and returns their results."""
        report, plugins = self.home / "report.xml", str(Path(__file__).with_name("plugin"))
        options = ["-c", os.devnull, "-p", "no:cacheprovider", "-p", "no_consistency_delay", f"--junitxml={report}"]
        command = [tools.python_with("suites"), "-m", "pytest", "-v", "--tb=short", *options, *arguments]
        code, output = self.run(command, PYTHONPATH=plugins, **variables)
        assert code in (0, 1), output[-5000:]  # With any other code, pytest has not run all tests.
        results = {}
        for case in ElementTree.parse(report).iter("testcase"):
            name = f"{case.get('classname').rpartition('.')[2]}.{case.get('name')}".lstrip(".")
            problems = [each for each in case if each.tag in ("failure", "error", "skipped")]
            if problems:
                results[name] = SKIPPED if problems[0].tag == "skipped" else FAILED, problems[0].get("message")
            else:
                results.setdefault(name, (PASSED, ""))
        return results

    def mint(self, program, **variables):
        """Runs a program that prints a line of JSON for each test, as MinIO's suites do, and returns their results."""
        code, output = self.run([program], **variables)
        results = {}
        for line in map(json.loads, (each for each in output.splitlines() if each.startswith("{"))):
            name = line["name"].rpartition(" ")[2]
            outcome = {"PASS": PASSED, "FAIL": FAILED, "NA": SKIPPED}[line["status"]]
            if results.get(name, (PASSED,))[0] == PASSED:  # A test may print several lines.
                results[name] = outcome, " ".join(str(line.get(key, "")) for key in ("alert", "message", "error"))
        assert code == 0, output[-5000:]
        return results

    @contextmanager
    def _started(self, command, log, variables):
        """Yields a process, and finally kills whatever is left of its process group."""
        options = {"env": self.environ | variables, "cwd": self.home / "tmp", "stdin": subprocess.DEVNULL}
        with (
            log.open("w") as file,
            subprocess.Popen(
                [*self._within, *command], stdout=file, stderr=file, process_group=0, **options
            ) as process,
        ):
            try:
                yield process
            finally:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
