"""The sessions that Kube-OVN's controller has from v1.17 on, with the requests of its library libovsdb.

    libovsdb.py follow nb|sb HOST,...    keeps a session with the leader
    libovsdb.py remove ZONE HOST,...     deletes a zone's rows in one transaction

While a northbound session has its monitor, the file `switches` has a line for each switch: its name, and KEY=VALUE for
each of its external IDs.
"""

import itertools
import json
import os
import socket
import sys
import time
import uuid
from pathlib import Path

# The port, the name and the monitored tables of each database. A zone's rows are deleted in the order of the tables.
DATABASES = {
    "nb": (6645, "OVN_IC_Northbound", ["Transit_Switch"]),
    "sb": (6646, "OVN_IC_Southbound", ["Port_Binding", "Gateway", "Route", "Availability_Zone"]),
}
# Seconds after which the controller gives up on a reply, also on that to a monitor.
REPLY_TIMEOUT = 3
# Seconds of silence after which it sends an echo.
PROBE_INTERVAL = 10
# Seconds between two attempts. With several addresses the real one does not pause, which would take a CPU here.
PAUSE = 0.2
SWITCHES = Path("switches")


class Session:
    """A connection to a server. `rows` has the monitored rows by table and UUID."""

    def __init__(self, connection):
        self.connection = connection
        self.unread = ""
        self.numbers = itertools.count(1)
        self.schemas = {}
        self.rows = {}

    def send(self, **message):
        self.connection.sendall(json.dumps(message).encode())

    def next_message(self, timeout):
        self.connection.settimeout(timeout)
        while True:
            self.unread = self.unread.lstrip()
            try:
                message, length = json.JSONDecoder().raw_decode(self.unread)
            except ValueError:
                received = self.connection.recv(65536)
                if not received:
                    raise ConnectionError("closed by the server") from None
                self.unread += received.decode()
            else:
                self.unread = self.unread[length:]
                return message

    def receive(self, timeout):
        """Returns the next message, after it has acted on an echo or an update."""
        message = self.next_message(timeout)
        if message.get("method") == "echo":
            self.send(id=message["id"], result=message["params"], error=None)
        elif message.get("method") == "update2":
            self.update(message["params"][1])
        return message

    def call(self, method, *params):
        number, deadline = next(self.numbers), time.monotonic() + REPLY_TIMEOUT
        self.send(id=number, method=method, params=params)
        try:
            while True:
                message = self.receive(max(deadline - time.monotonic(), 0.001))
                if message.get("id") == number and "method" not in message:
                    break
        except socket.timeout:
            raise ConnectionError(f"{method} is unanswered") from None
        if message["error"] is not None:
            raise ConnectionError(f"{method} has failed: {message['error']}")
        return message["result"]

    def update(self, tables):
        for table, updates in tables.items():
            rows = self.rows.setdefault(table, {})
            for key, update in updates.items():
                [(kind, columns)] = update.items()
                if kind == "delete":
                    del rows[key]
                elif kind == "modify":
                    modify(rows[key], columns)
                else:
                    rows[key] = columns

    def monitor(self, database, tables):
        cookie = {"databaseName": database, "id": str(uuid.uuid4())}
        select = dict.fromkeys(["initial", "insert", "delete", "modify"], True)
        schema = self.schemas[database]["tables"]
        requests = {table: {"columns": list(schema[table]["columns"]), "select": select} for table in tables}
        self.update(self.call("monitor_cond", database, cookie, requests))

    def start(self, database, tables):
        """Fails unless the server leads, and answers the monitors in time."""
        self.call("list_dbs")
        self.schemas = {name: self.call("get_schema", name) for name in (database, "_Server")}
        select = {"op": "select", "table": "Database", "where": [], "columns": ["name", "model", "leader", "sid"]}
        if check_leader(self.call("transact", "_Server", select)[0]["rows"], database) == "clustered":
            self.monitor("_Server", ["Database"])
        self.monitor(database, tables)


def modify(row, differences):
    """Applies the differences of `update2`. Those of sets are stored as they are, as nothing here reads a set."""
    for column, difference in differences.items():
        if isinstance(difference, list) and difference[0] == "map":
            pairs = pairs_of(row, column)
            for key, value in difference[1]:
                if pairs.pop(key, None) != value:
                    pairs[key] = value
            difference = ["map", list(pairs.items())]
        row[column] = difference


def pairs_of(row, column):
    return dict(row.get(column, ["map", []])[1])


def check_leader(rows, database):
    """Fails if the rows of `_Server` say that the server does not lead. Returns the database's model, if they have it."""
    for row in rows:
        if row["name"] == database:
            if row["model"] == "clustered" and not row.get("leader"):
                raise ConnectionError("not the leader")
            return row["model"]
    return None


def with_leader(side, hosts, work):
    """Returns the result of `work` for a session with the leader. It starts again whenever a session fails."""
    port, database, tables = DATABASES[side]
    for host in itertools.cycle(hosts.split(",")):
        try:
            with socket.create_connection((host, port), REPLY_TIMEOUT) as connection:
                session = Session(connection)
                session.start(database, tables)
                return work(session, database)
        except OSError as error:
            print(f"{side} at {host}: {error}", file=sys.stderr, flush=True)
        time.sleep(PAUSE)


def follow(session, database, show=lambda rows: None):
    while True:
        check_leader(session.rows.get("Database", {}).values(), database)
        show(session.rows)
        try:
            session.receive(PROBE_INTERVAL)
        except socket.timeout:
            session.call("echo")


def write_switches(rows):
    text = ""
    for row in rows.get("Transit_Switch", {}).values():
        pairs = [f"{key}={value}" for key, value in pairs_of(row, "external_ids").items()]
        text += " ".join([row["name"], *pairs]) + "\n"
    # A newer file makes the controller begin a round.
    if not SWITCHES.exists() or SWITCHES.read_text() != text:
        Path("switches~").write_text(text)
        os.replace("switches~", SWITCHES)


def follow_switches(session, database):
    try:
        follow(session, database, write_switches)
    finally:
        SWITCHES.unlink(missing_ok=True)


def remove(session, database, name):
    """Returns the errors of the transaction."""
    zones = [key for key, row in session.rows.get("Availability_Zone", {}).items() if row["name"] == name]
    operations = [
        {"op": "delete", "table": table, "where": [["_uuid", "==", ["uuid", key]]]}
        for table in DATABASES["sb"][2]
        for key, row in session.rows.get(table, {}).items()
        if row.get("availability_zone", ["uuid", key])[1] in zones
    ]
    results = session.call("transact", database, *operations) if operations else []
    return [result for result in results if result and "error" in result]


def main(command, argument, hosts):
    if command == "follow":
        with_leader(argument, hosts, follow_switches if argument == "nb" else follow)
    elif errors := with_leader("sb", hosts, lambda session, database: remove(session, database, argument)):
        sys.exit(f"cannot remove {argument}: {errors}")


main(*sys.argv[1:])
