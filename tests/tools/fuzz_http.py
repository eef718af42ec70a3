"""`python -m tests.tools.fuzz_http [OPTIONS]`: checks a real member against its OpenAPI document.

Requires Schemathesis (`pip install schemathesis`), and passes any options to `schemathesis run`.
"""

import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path

from tests.support.waiting import wait_for
from tests.system.processes.support.service_cluster import Office

CONFIGURATION = """
# Long polls and event streams would only time out.
[parameters]
"query.wait" = 0
"query.watch" = "false"

# A request that matches the schema can still fail a precondition (412), or reuse an idempotency key (422).
[checks.positive_data_acceptance]
expected-statuses = ["2xx", "3xx", 404, 409, 412, 422]
"""
EXCLUDED = ("--exclude-path", "/stop", "--exclude-path", "/log")
"""`/stop` would end the run, and `/log` never ends."""


def main() -> int:
    with tempfile.TemporaryDirectory() as folder:
        office = Office(Path(folder))
        Path(office.file).unlink()
        office.do("init", office.file, "--members", f"127.0.0.1:{office.ports['ann']}")
        token = tomllib.loads(Path(office.file).read_text())["token"]
        (office.folder / "schemathesis.toml").write_text(CONFIGURATION)
        office.start("ann")
        try:
            wait_for(lambda: (office.status("ann") or {}).get("host"), "the member to become the host")
            url = f"http://127.0.0.1:{office.ports['ann'] + 1}/openapi.json"
            options = ["--header", f"Authorization: Bearer {token}", *EXCLUDED, *sys.argv[1:]]
            return subprocess.run(["schemathesis", "run", url, *options], cwd=folder, check=False).returncode
        finally:
            office.stop("ann")


if __name__ == "__main__":
    sys.exit(main())
