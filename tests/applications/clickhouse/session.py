"""A current ClickHouse (chDB) that runs the SQL statements on its standard input, one a line.

    session.py DIR HOST:PORT[,...] [XML]    connects to these ZooKeeper servers; XML is added to the <zookeeper> section
    session.py DIR keeper                   runs a ClickHouse Keeper of one node, and connects to that

Each statement is answered with one line of JSON, which has `rows` as tab-separated text, or `error`.
"""

import json
import os
import sys
from pathlib import Path

import chdb

CONFIG = """<clickhouse>
  <send_crash_reports><enabled>false</enabled></send_crash_reports>
  <keeper_map_path_prefix>/maps</keeper_map_path_prefix>
  <allow_zookeeper_write>true</allow_zookeeper_write>
  <allow_experimental_transactions>1</allow_experimental_transactions>
  {zookeeper}
</clickhouse>
"""


def zookeeper_section(servers: str, more: str) -> str:
    addresses = (server.split(":") for server in servers.split(","))
    nodes = "".join(f"<node><host>{host}</host><port>{port}</port></node>" for host, port in addresses)
    return f"<zookeeper>{nodes}{more}</zookeeper>"


def main() -> None:
    directory, servers = Path(sys.argv[1]).resolve(), sys.argv[2]
    runs_keeper = servers == "keeper"
    directory.mkdir(parents=True, exist_ok=True)
    config = directory / "config.xml"
    config.write_text(CONFIG.format(zookeeper="" if runs_keeper else zookeeper_section(servers, "".join(sys.argv[3:]))))
    connection = chdb.connect(f"file:{directory}/data?config-file={config}{'&embedded_keeper=1' if runs_keeper else ''}")
    for statement in sys.stdin:
        try:
            answer = {"rows": str(connection.query(statement.strip(), "TabSeparated")).strip()}
        except RuntimeError as error:
            answer = {"error": str(error)}
        print(json.dumps(answer), flush=True)
    # An orderly shutdown would wait for ZooKeeper servers that may be gone.
    os._exit(0)


if __name__ == "__main__":
    main()
