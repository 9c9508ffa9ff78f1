"""The everyday work of each kind of server. `command` starts the program, and `directory` is for its files."""

import contextlib
import json
import os
import socket
import subprocess
import time
import urllib.request
import uuid

SOUTHBOUND = "OVN_IC_Southbound"
TIMEOUT = 120
# Long enough for the servers' periodic work.
IDLE_SECONDS = 12


def server_command(command, directory):
    """`ovn-ic-db ovsdb-server` with each durability. The second one loads the rows of the first."""
    file, control, (port,) = directory / "db", directory / "db.ctl", free_ports(1)
    run("ovsdb-tool", "create", file, "schemas/ovn-ic-sb.ovsschema")
    options = [f"--remote=ptcp:{port}:127.0.0.1", f"--remote=punix:{file}.sock", f"--unixctl={control}", "--no-chdir"]
    options += [f"--pidfile={file}.pid", f"--log-file={file}.log", "-vconsole:off", file]
    for durable in ["asked", "always"]:
        with server([*command, "ovsdb-server", f"--durable={durable}", *options], {}):
            zone(("127.0.0.1", port), control)


def standalone(command, directory):
    """A node without a cluster."""
    nodes(command, directory, ["127.0.0.1"])


def cluster(command, directory):
    """Three nodes that create a cluster."""
    nodes(command, directory, ["127.0.0.1", "127.0.0.2", "127.0.0.3"])


def nodes(command, directory, hosts):
    *ports, http = free_ports(5)
    with contextlib.ExitStack() as servers:
        for host in hosts:
            variables = {f"OVN_{kind}DIR": directory / host for kind in ["DB", "RUN", "LOG"]}
            for name, port in zip(["NB", "SB", "NB_RAFT", "SB_RAFT"], ports):
                variables[f"OVN_IC_DB_{name}_PORT"] = str(port)
            if len(hosts) > 1:
                variables.update(LOCAL_IP=host, NODE_IPS=",".join(hosts), OVN_IC_DB_ELECTION_TIMER="10000")
            flags = ["--quiet", f"--listen={host}", f"--http={host}:{http}"]
            servers.enter_context(server([*command, *flags], variables))
        browser = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        for host in hosts:
            retry(browser.open, f"http://{host}:{http}/readyz").close()
            run("ovn-ic-nbctl", f"--db=tcp:{host}:{ports[0]}", "--no-leader-only", "ts-add", host)
            zone((host, ports[1]), directory / host / "ovn_ic_sb_db.ctl")
            browser.open(f"http://{host}:{http}/metrics").close()


def zone(address, control):
    """A zone registers, and adds, changes and withdraws routes. Then the file is compacted."""
    with retry(socket.create_connection, address, TIMEOUT) as connection:
        client = Client(connection)
        for database in client.call("list_dbs"):
            tables = {table: [{}] for table in client.call("get_schema", database)["tables"]}
            client.call("monitor_cond_since", database, database, tables, str(uuid.UUID(int=0)))
        client.call("set_db_change_aware", True)
        client.call("lock", "zone")
        client.call("echo")
        (reply,) = client.transact(dict(op="insert", table="Availability_Zone", row={"name": str(uuid.uuid4())}))
        route = dict(availability_zone=reply["uuid"], origin="static", external_ids=["map", [["key", "value"]]])
        for batch in range(8):
            rows = [dict(route, ip_prefix=f"fd00:{batch}:{number}::/64") for number in range(1000)]
            inserted = client.transact(*[dict(op="insert", table="Route", row=row) for row in rows])
        for reply in inserted[:10]:
            row = dict(table="Route", where=[["_uuid", "==", reply["uuid"]]])
            client.transact(
                dict(row, op="wait", columns=["origin"], until="==", rows=[{"origin": "static"}], timeout=0),
                dict(row, op="update", row={"nexthop": "fd01::1"}),
                dict(row, op="mutate", mutations=[["external_ids", "delete", ["set", ["key"]]]]),
                dict(op="comment", comment="ovn-ic"),
                dict(op="commit", durable=True),
            )
            client.transact(dict(row, op="select"))
        client.transact(dict(op="delete", table="Route", where=[]))
        run("ovsdb-client", "list-dbs", f"unix:{control.with_suffix('.sock')}")
        run("ovs-appctl", "--target", control, "ovsdb-server/compact")
        time.sleep(IDLE_SECONDS)


class Client:
    def __init__(self, connection):
        self.connection, self.received = connection, ""

    def call(self, method, *params):
        self.connection.sendall(json.dumps(dict(method=method, params=params, id=1)).encode())
        while (message := self.receive())["id"] != 1:
            pass
        if message.get("error"):
            raise RuntimeError(f"{method}: {message['error']}")
        return message["result"]

    def transact(self, *operations):
        results = self.call("transact", SOUTHBOUND, *operations)
        for result in results:
            if "error" in result:
                raise RuntimeError(f"transact: {result}")
        return results

    def receive(self):
        while True:
            with contextlib.suppress(json.JSONDecodeError):
                message, length = json.JSONDecoder().raw_decode(self.received)
                self.received = self.received[length:]
                return message
            if not (more := self.connection.recv(1 << 20)):
                raise RuntimeError("the server closed the connection")
            self.received += more.decode()


@contextlib.contextmanager
def server(command, variables):
    with subprocess.Popen(command, env=dict(variables, PATH=os.environ["PATH"])) as process:
        try:
            yield
        finally:
            process.terminate()


def run(*command):
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL, timeout=TIMEOUT)


def retry(function, *arguments):
    deadline = time.monotonic() + TIMEOUT
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            return function(*arguments)
        time.sleep(0.2)
    return function(*arguments)


def free_ports(count):
    with contextlib.ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]
