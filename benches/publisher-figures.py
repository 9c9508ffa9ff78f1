#!/usr/bin/env python3
"""Measures what `ping --publish` costs a gateway and a server, and the gateway's forwarding rate.

As root, with an optimized program: unshare -mn benches/publisher-figures.py target/release/ovn-ic-db

One real publisher tests all other zones. A single process plays their routers, and another one their publishers. Times
are those of the measured process alone. The kernel forwards between veth devices, which are so fast that the publisher's
filter weighs more than on a real card.
"""

import asyncio
import json
import multiprocessing
import os
import socket
import statistics
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager

ZONES = [int(it) for it in os.environ.get("ZONES", "3 100 1000").split()]
SECONDS = int(os.environ.get("SECONDS_EACH", "30"))
ROUNDS = int(os.environ.get("ROUNDS", "15"))
PACKETS = 200_000
INTERVAL = 3
IP_PKTINFO = 8
PROGRAM = os.path.realpath(sys.argv[1])

NETWORK = """
mount -t tmpfs none /run; ip link set lo up
for name in far pod; do ip netns add $name; ip -n $name link set lo up; done
ip link add wan up type veth peer name wan netns far; ip link add lan up type veth peer name lan netns pod
ip -n far link set wan up; ip -n pod link set lan up
ip address add 198.18.0.1/32 dev wan; ip address add 192.0.2.1/24 dev wan; ip address add 203.0.113.1/24 dev lan
ip route add 198.18.0.0/16 via 192.0.2.2 src 198.18.0.1; sysctl -q net.ipv4.ip_forward=1
ip -n far address add 192.0.2.2/24 dev wan; ip -n far route add default via 192.0.2.1
for n in $(seq 2 1000); do echo "route add local 198.18.$((n >> 8)).$((n & 255)) dev lo"; done | ip -n far -batch -
ip neighbour add 192.0.2.9 lladdr 02:00:00:00:00:09 dev wan
ip -n pod address add 203.0.113.2/24 dev lan; ip -n pod route add default via 203.0.113.1
"""


def answer_echoes() -> None:
    """Plays the routers: returns each Geneve packet with its addresses and keys exchanged, as an echo reply."""
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.setsockopt(socket.IPPROTO_IP, IP_PKTINFO, 1)
    server.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 << 20)
    server.bind(("", 6081))
    while True:
        data, [(_, _, info)], _, (source, _) = server.recvmsg(10000, 64)
        packet = bytearray(data)
        for start, length in ((12, 2), (16, 6), (42, 4)):
            middle, end = start + length, start + 2 * length
            packet[start:end] = packet[middle:end] + packet[start:middle]
        packet[50] = 0
        own = struct.pack("i", 0) + info[8:12] * 2
        server.sendmsg([packet], [(socket.IPPROTO_IP, IP_PKTINFO, own)], 0, (source, 6081))


def request(method: str, *params: object) -> bytes:
    return json.dumps({"id": 0, "method": method, "params": params}, separators=(",", ":")).encode()


def call(method: str, *params: object) -> bytes:
    with socket.create_connection(("127.0.0.1", 6646)) as server:
        server.sendall(request(method, *params))
        reply = server.recv(1 << 24)
        while reply.count(b"{") != reply.count(b"}"):
            reply += server.recv(1 << 24)
        return reply


def add_zones(zones: int) -> None:
    rows: list[tuple[str, str, dict[str, object]]] = [("Datapath_Binding", "ts", {"transit_switch": "ts", "tunnel_key": 7})]
    for n in range(1, zones + 1):
        zone, host = ["named-uuid", f"z{n}"], f"{n >> 8}.{n & 255}"
        address = f"02:00:00:{n.to_bytes(3, 'big').hex(':')} 169.254.{host}/16"
        rows += [
            ("Availability_Zone", f"z{n}", {"name": f"az{n}"}),
            ("Encap", f"e{n}", {"type": "geneve", "ip": f"198.18.{host}", "gateway_name": f"gw{n}"}),
            ("Gateway", f"g{n}", {"name": f"gw{n}", "availability_zone": zone, "encaps": ["named-uuid", f"e{n}"]}),
            ("Port_Binding", f"p{n}", {"logical_port": f"ts-az{n}", "transit_switch": "ts", "availability_zone": zone,
                                       "tunnel_key": n, "gateway": f"gw{n}", "address": address}),
            ("Route", f"r{n}", {"transit_switch": "ts", "availability_zone": zone, "origin": "connected",
                                "ip_prefix": f"10.{host}.0/24", "nexthop": f"169.254.{host}"}),
        ]
    operations = [{"op": "insert", "table": table, "uuid-name": key, "row": row} for table, key, row in rows]
    reply = call("transact", "OVN_IC_Southbound", *operations)
    assert b'"details"' not in reply, reply[-300:]


async def publish_as(zone: int, zones: int) -> None:
    """Plays a publisher whose paths are all up, with its monitor and as many listed paths as a real one."""
    await asyncio.sleep(INTERVAL * zone / zones)
    reader, writer = await asyncio.open_connection("127.0.0.1", 6646, limit=1 << 24)
    tables = {name: {} for name in ("Datapath_Binding", "Encap", "Gateway", "Port_Binding")}
    writer.write(request("monitor", "OVN_IC_Southbound", "ports", tables | {"Availability_Zone": {"columns": ["name"]}}))
    figures = {"loss_percent": 0, "time_ms": 1.234, "largest_packet": 1442}
    listed = [n for n in range(1, zones + 1) if n != zone][: min(100, 2000 // zones)]
    paths = [{"from": f"ts-az{zone}", "to": f"ts-az{n}", "gateway": f"gw{n}", "state": "up", "figures": figures,
              "cause": None, "has_answered": True, "is_host_silent": False, "is_lossy": False} for n in listed]
    publication = request("ovn_ic_db.publish", {"zone": f"az{zone}", "gateway": f"gw{zone}", "paths": paths,
                                                "unlisted": {"up": zones - 1 - len(listed)}, "unlisted_figures": figures})
    while True:
        writer.write(publication)
        while b'"served"' not in await reader.read(1 << 24):
            assert not reader.at_eof()
        await asyncio.sleep(INTERVAL)


def publish_as_others(zones: int) -> None:
    async def play() -> None:
        await asyncio.gather(*(publish_as(zone, zones) for zone in range(2, zones + 1)))

    asyncio.run(play())


@contextmanager
def started(*command: str) -> Iterator[int]:
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            yield process.pid
        finally:
            process.terminate()


def output(*command: str) -> str:
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def wait_until(is_done: Callable[[], object]) -> None:
    deadline = time.monotonic() + 120
    while not is_done():
        assert time.monotonic() < deadline, output(PROGRAM, "status")[:2000]
        time.sleep(0.5)


def paths_up() -> int:
    view = json.loads(call("ovn_ic_db.interconnection"))["result"]
    return view.get("tunnels", {}).get("counts", {}).get("up", 0)


def cpu_seconds(pid: int) -> float:
    with open(f"/proc/{pid}/stat") as stat:
        return sum(map(int, stat.read().split()[13:15])) / os.sysconf("SC_CLK_TCK")


def costs(*pids: int) -> list[str]:
    before = [cpu_seconds(pid) for pid in pids]
    time.sleep(SECONDS)
    lines = []
    for pid, start in zip(pids, before):
        with open(f"/proc/{pid}/status") as status:
            resident = int(next(it for it in status if it.startswith("VmRSS")).split()[1])
        lines.append(f"{100 * (cpu_seconds(pid) - start) / SECONDS:.2f}% of a CPU, {resident / 1024:.0f} MiB")
    return lines


def send_traffic() -> None:
    """Prints thousands of small UDP packets a second that it can send. The kernel forwards each within the call."""
    sender = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    sender.connect(("192.0.2.9", 9))
    start, payload = time.monotonic(), bytes(128)
    for _ in range(PACKETS):
        sender.send(payload)
    print(PACKETS / (time.monotonic() - start) / 1000)


def forwarding_rate() -> float:
    def passed() -> int:
        return json.loads(output("ip", "-j", "-s", "link", "show", "wan"))[0]["stats64"]["tx"]["packets"]

    before = passed()
    rate = output("ip", "netns", "exec", "pod", "taskset", "-c", "1", sys.executable, __file__, PROGRAM, "traffic")
    assert passed() - before >= 0.99 * PACKETS
    return float(rate)


def compare_forwarding(publisher: tuple[str, ...]) -> None:
    rates: dict[str, list[float]] = {"without": [], "with": []}
    for _ in range(ROUNDS):
        rates["without"].append(forwarding_rate())
        with started("taskset", "-c", "0", *publisher):
            wait_until(lambda: "ovn-ic-db" in output("ss", "-0p"))
            rates["with"].append(forwarding_rate())
    for name, values in rates.items():
        print(f"  forwarding {name} a publisher: {statistics.median(values):.0f} kpps ({min(values):.0f} to {max(values):.0f})")


def measure(zones: int) -> None:
    publisher = (PROGRAM, "ping", "--publish", "--host", "127.0.0.1")
    with ExitStack() as stack:
        work = stack.enter_context(tempfile.TemporaryDirectory())
        os.environ.update(OVN_DBDIR=work, OVN_RUNDIR=work, OVN_LOGDIR=work, OVS_RUNDIR=work, TS_NAME="ts")
        server = stack.enter_context(started(PROGRAM, "run", "--quiet"))
        wait_until(lambda: subprocess.run([PROGRAM, "health"], capture_output=True, check=False).returncode == 0)
        add_zones(zones)
        time.sleep(5)
        print(f"{zones} zones\n  server without publishers: {costs(server)[0]}")
        others = multiprocessing.Process(target=publish_as_others, args=(zones,))
        others.start()
        stack.callback(others.terminate)
        with started(*publisher) as gateway:
            wait_until(lambda: paths_up() == zones * (zones - 1))
            print("  server with publishers: {}\n  gateway: {}".format(*costs(server, gateway)), flush=True)
            assert paths_up() == zones * (zones - 1)
        others.terminate()
        if zones == 100 and ROUNDS:
            compare_forwarding(publisher)


if __name__ == "__main__":
    if sys.argv[2:] == ["routers"]:
        answer_echoes()
    if sys.argv[2:] == ["traffic"]:
        sys.exit(send_traffic())
    if any(os.path.samefile(f"/proc/self/ns/{it}", f"/proc/{os.getppid()}/ns/{it}") for it in ("mnt", "net")):
        sys.exit("run it with unshare -mn")
    subprocess.run(["bash", "-ec", NETWORK], check=True)
    with started("taskset", "-c", "0", "ip", "netns", "exec", "far", sys.executable, __file__, PROGRAM, "routers"):
        for count in ZONES:
            measure(count)
