#!/usr/bin/env python3
"""Measures what `ping --publish` costs a gateway and a server, and the gateway's forwarding rate.

As root, with an optimized program: unshare -mn benches/publisher-figures.py target/release/ovn-ic-db

One real publisher tests all other zones. A single process plays their routers, and another one their publishers. Each
size is measured with one gateway in each zone, and with two (GATEWAYS="1 2"). The first zone's standby then has a real
publisher too, and the far gateways return each marked packet. An ovsdb-server has the rows of Open vSwitch. Times
are those of the measured process alone. The kernel forwards between veth devices, which are so fast that the publisher's
filter weighs more than on a real card.

With one gateway in each zone, the played publishers then report all their paths as down. ZONES has the sizes,
SECONDS_EACH the length of each measurement, and ROUNDS=0 leaves out the forwarding rate. For each number in TENANTS, three
zones are measured with that many switches.
"""

import asyncio
import hashlib
import itertools
import json
import multiprocessing
import os
import random
import resource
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
GATEWAYS = [int(it) for it in os.environ.get("GATEWAYS", "1 2").split()]
TENANTS = [int(it) for it in os.environ.get("TENANTS", "40 500").split()]
SECONDS = int(os.environ.get("SECONDS_EACH", "30"))
ROUNDS = int(os.environ.get("ROUNDS", "15"))
PACKETS = 200_000
INTERVAL = 3
IP_PKTINFO = 8
MAX_PEERS = 200
MAX_LISTED = 100
VSWITCH_SCHEMA = "/usr/share/openvswitch/vswitch.ovsschema"
PROGRAM = os.path.realpath(sys.argv[1])
OUTAGE = multiprocessing.Value("b", False, lock=False)

NETWORK = """
mount -t tmpfs none /run; ip link set lo up
for name in far pod standby; do ip netns add $name; ip -n $name link set lo up; done
ip link add wan up type veth peer name wan netns far; ip link add lan up type veth peer name lan netns pod
ip -n far link set wan up; ip -n pod link set lan up
ip address add 198.18.0.1/32 dev wan; ip address add 192.0.2.1/24 dev wan; ip address add 203.0.113.1/24 dev lan
ip link add br-int type bridge; ip route add 198.18.0.0/15 via 192.0.2.2 src 198.18.0.1; sysctl -q net.ipv4.ip_forward=1
ip -n far address add 192.0.2.2/24 dev wan; ip -n far route add default via 192.0.2.1
for n in $(seq 2 1000); do printf 'route add local %s dev lo\\n' 198.{18,19}.$((n >> 8)).$((n & 255)); done | ip -n far -batch -
ip -n standby link add wan up type veth peer name standby netns far; ip -n standby link add br-int type bridge
ip -n far link set standby up; ip -n far address add 192.0.2.3/32 dev standby; ip -n far route add 198.19.0.1 dev standby
ip -n standby address add 198.19.0.1/32 dev wan; ip -n standby route add default via 192.0.2.3 dev wan onlink
ip neighbour add 192.0.2.9 lladdr 02:00:00:00:00:09 dev wan
ip -n pod address add 203.0.113.2/24 dev lan; ip -n pod route add default via 203.0.113.1
"""


def answer_echoes() -> None:
    """Plays the routers: returns each Geneve packet with its addresses and keys exchanged, as an echo reply.

    A marked packet, which has no Geneve option, is returned with the ids of its gateways exchanged.
    """
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.setsockopt(socket.IPPROTO_IP, IP_PKTINFO, 1)
    server.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 << 20)
    server.bind(("", 6081))
    while True:
        data, [(_, _, info)], _, (source, _) = server.recvmsg(10000, 64)
        packet = bytearray(data)
        is_marked = packet[0] == 0
        for start, length in ((26, 8),) if is_marked else ((12, 2), (16, 6), (42, 4)):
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


def chassis(zone: int, is_standby: bool) -> str:
    return f"gw{zone}" + "b" * is_standby


def tunnel_address(zone: int, is_standby: bool) -> str:
    return f"198.{18 + is_standby}.{zone >> 8}.{zone & 255}"


def all_gateways(zones: int, gateways: int) -> list[tuple[int, bool]]:
    """Returns the zone of each gateway and whether it is a standby, in the order of the chassis names."""
    return sorted(itertools.product(range(1, zones + 1), (False, True)[:gateways]), key=lambda it: chassis(*it))


def peer_report(ring: list[tuple[int, bool]], place: int) -> dict[str, object]:
    """Returns the report of a gateway that hears all its peers, which it chooses as ic-tunnels/src/pairs.rs does."""
    zone, is_standby = ring[place]
    near = ((place + (step + 1) // 2 * (1 if step % 2 else -1)) % len(ring) for step in range(1, len(ring)))
    peers = [ring[it] for it in sorted(itertools.islice((it for it in near if ring[it][0] != zone), MAX_PEERS))]
    digest = 0x811C9DC5
    for peer in peers:
        names = b"".join(len(it).to_bytes(8, "big") + it.encode() for it in (f"az{peer[0]}", chassis(*peer)))
        for byte in hashlib.sha256(names).digest()[8:16]:
            digest = (digest ^ byte) * 0x01000193 & 0xFFFFFFFF
    return {"digest": digest, "heard": "".join("h" if is_standby or it[1] else "-" for it in peers)}


def serve_vswitch(stack: ExitStack, work: str, zones: int) -> None:
    """Starts the database of an Open vSwitch that has a tunnel to both gateways of each other zone."""
    subprocess.run(["ovsdb-tool", "create", f"{work}/conf.db", VSWITCH_SCHEMA], check=True)
    stack.enter_context(started("ovsdb-server", f"--remote=punix:{work}/db.sock", f"{work}/conf.db"))
    words = ["init", "--", "add-br", "br-int", "--", "set", "Bridge", "br-int", "datapath_type=netdev"]
    for far in (it for it in all_gateways(zones, 2) if it[0] != 1):
        words += ["--", "add-port", "br-int", chassis(*far), "--", "set", "Interface", chassis(*far), "type=geneve",
                  "ofport=1", f"options:remote_ip={tunnel_address(*far)}"]
    subprocess.run(["ovs-vsctl", "--retry", "--timeout=120", "--no-wait", *words], check=True)


def switches(tenants: int) -> list[str]:
    return ["ts", *(f"ts{it}" for it in range(1, tenants))]


def add_zones(zones: int, gateways: int, tenants: int) -> None:
    rows: list[tuple[str, str, dict[str, object]]] = [
        ("Datapath_Binding", it, {"transit_switch": it, "tunnel_key": key}) for key, it in enumerate(switches(tenants), 7)
    ]
    for n in range(1, zones + 1):
        zone, host = ["named-uuid", f"z{n}"], f"{n >> 8}.{n & 255}"
        address = f"02:00:00:{n.to_bytes(3, 'big').hex(':')} 169.254.{host}/16"
        rows += [
            ("Availability_Zone", f"z{n}", {"name": f"az{n}"}),
            ("Encap", f"e{n}", {"type": "geneve", "ip": f"198.18.{host}", "gateway_name": f"gw{n}"}),
            ("Gateway", f"g{n}", {"name": f"gw{n}", "availability_zone": zone, "encaps": ["named-uuid", f"e{n}"]}),
        ]
        for switch in switches(tenants):
            own = {"transit_switch": switch, "availability_zone": zone}
            router = ["map", [["router-id", f"{switch}-router"]]]
            rows += [
                ("Port_Binding", f"p{n}{switch}", own | {"logical_port": f"{switch}-az{n}", "tunnel_key": n,
                                                         "gateway": f"gw{n}", "address": address, "external_ids": router}),
                ("Route", f"r{n}{switch}", own | {"origin": "connected", "ip_prefix": f"10.{host}.0/24",
                                                  "nexthop": f"169.254.{host}"}),
            ]
        if gateways == 2:
            rows += [
                ("Encap", f"f{n}", {"type": "geneve", "ip": tunnel_address(n, True), "gateway_name": chassis(n, True)}),
                ("Gateway", f"h{n}", {"name": chassis(n, True), "availability_zone": zone, "encaps": ["named-uuid", f"f{n}"]}),
            ]
    operations = [{"op": "insert", "table": table, "uuid-name": key, "row": row} for table, key, row in rows]
    reply = call("transact", "OVN_IC_Southbound", *operations)
    assert b'"details"' not in reply, reply[-300:]


def path_results(zone: int, zones: int, tenants: int, is_down: bool) -> dict[str, object]:
    """Returns as many listed paths as a real publisher has. Their round trip changes from call to call."""
    if is_down:
        state, cause = "down", {"cause": {"kind": "silent_tunnel", "udp_port": 6081}}
        figures = {"loss_percent": 100, "time_ms": None, "largest_packet": None}
    else:
        state, cause = "up", {}
        figures = {"loss_percent": 0, "time_ms": round(random.uniform(1, 2), 3), "largest_packet": 1442}
    others = ((switch, n) for switch in switches(tenants) for n in range(1, zones + 1) if n != zone)
    listed = itertools.islice(others, MAX_LISTED if is_down else min(MAX_LISTED, 2000 // zones))
    paths = [{"from": f"{switch}-az{zone}", "to": f"{switch}-az{n}", "gateway": f"gw{n}", "state": state, "figures": figures,
              "has_answered": True} | cause for switch, n in listed]
    return {"paths": paths, "unlisted": {state: (zones - 1) * tenants - len(paths)}, "unlisted_figures": figures}


async def publish_as(zone: int, is_standby: bool, zones: int, tenants: int, peers: dict[str, object] | None) -> None:
    """Plays a publisher with its monitor. Its paths are up until OUTAGE is set."""
    await asyncio.sleep(INTERVAL * zone / zones)
    reader, writer = await asyncio.open_connection("127.0.0.1", 6646, limit=1 << 24)
    tables = {name: {} for name in ("Datapath_Binding", "Encap", "Gateway", "Port_Binding")}
    writer.write(request("monitor", "OVN_IC_Southbound", "ports", tables | {"Availability_Zone": {"columns": ["name"]}}))
    results = {"zone": f"az{zone}", "gateway": chassis(zone, is_standby), "port_mtu": 1400, "peers": peers}
    is_down = False
    while True:
        if not is_down:
            is_down = bool(OUTAGE.value)
            paths = {} if is_standby else path_results(zone, zones, tenants, is_down)
            publication = request("ovn_ic_db.publish", results | paths)
        writer.write(publication)
        while b'"served"' not in await reader.read(1 << 24):
            assert not reader.at_eof()
        await asyncio.sleep(INTERVAL)


def publish_as_others(zones: int, gateways: int, tenants: int) -> None:
    ring = all_gateways(zones, gateways)
    reports = {it: peer_report(ring, place) if gateways == 2 else None for place, it in enumerate(ring) if it[0] != 1}

    async def play() -> None:
        await asyncio.gather(*(publish_as(*gateway, zones, tenants, peers) for gateway, peers in reports.items()))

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
        time.sleep(1)


def view() -> dict:
    return json.loads(call("ovn_ic_db.interconnection"))["result"] or {}


def is_sound(zones: int, gateways: int, tenants: int) -> bool:
    """Returns whether all paths are up, and all standbys reachable if the program tests them."""
    tunnels = view().get("tunnels") or {}
    if tunnels.get("counts", {}).get("up") != zones * (zones - 1) * tenants:
        return False
    testing = [zone for zone in tunnels["zones"] if "other_gateways" in zone]
    return all([it["state"] for it in zone["other_gateways"]] == ["reachable"] * (gateways - 1) for zone in testing)


def has_outage(zones: int, tenants: int) -> bool:
    """Returns whether all paths of the played publishers are down, and have their finding."""
    now = view()
    down = (now.get("tunnels") or {}).get("counts", {}).get("down")
    return down == (zones - 1) ** 2 * tenants and any(it["kind"] == "tunnel_down" for it in now["findings"])


def cpu_seconds(pid: int) -> float:
    with open(f"/proc/{pid}/stat") as stat:
        return sum(map(int, stat.read().split()[13:15])) / os.sysconf("SC_CLK_TCK")


def resident_mib(pid: int) -> float:
    with open(f"/proc/{pid}/status") as status:
        return int(next(it for it in status if it.startswith("VmRSS")).split()[1]) / 1024


def costs(*pids: int) -> list[str]:
    """Returns the CPU time of each process, and the median and the maximum of its memory."""
    before, began = [cpu_seconds(pid) for pid in pids], time.monotonic()
    memory: dict[int, list[float]] = {pid: [] for pid in pids}
    while time.monotonic() < began + SECONDS:
        time.sleep(0.25)
        for pid in pids:
            memory[pid].append(resident_mib(pid))
    lines = []
    for pid, start in zip(pids, before):
        share = 100 * (cpu_seconds(pid) - start) / (time.monotonic() - began)
        lines.append(f"{share:.2f}% of a CPU, {statistics.median(memory[pid]):.0f} MiB (at most {max(memory[pid]):.0f})")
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


def measure(zones: int, gateways: int, tenants: int = 1) -> None:
    publisher = (PROGRAM, "ping", "--publish", "--host", "127.0.0.1")
    with ExitStack() as stack:
        work = stack.enter_context(tempfile.TemporaryDirectory())
        os.environ.update(OVN_DBDIR=work, OVN_RUNDIR=work, OVN_LOGDIR=work, OVS_RUNDIR=work, TS_NAME="ts")
        server = stack.enter_context(started(PROGRAM, "run", "--quiet"))
        wait_until(lambda: subprocess.run([PROGRAM, "health"], capture_output=True, check=False).returncode == 0)
        add_zones(zones, gateways, tenants)
        if gateways == 2:
            serve_vswitch(stack, work, zones)
        time.sleep(5)
        print(f"{zones} zones of {gateways} gateway{'s' * (gateways - 1)}" + f", {tenants} tenants" * (tenants > 1))
        print(f"  server without publishers: {costs(server)[0]}")
        OUTAGE.value = False
        others = multiprocessing.Process(target=publish_as_others, args=(zones, gateways, tenants))
        others.start()
        stack.callback(others.terminate)
        with started(*publisher) as gateway:
            pids = {"server with publishers": server, "gateway": gateway}
            if gateways == 2:
                sockets = [f"--{it}=unix:{work}/ovn_ic_{it}_db.sock" for it in ("nb", "sb")]
                pids["standby"] = stack.enter_context(started("ip", "netns", "exec", "standby", *publisher[:3], *sockets))
            wait_until(lambda: is_sound(zones, gateways, tenants))
            for name, cost in zip(pids, costs(*pids.values())):
                print(f"  {name}: {cost}", flush=True)
            assert is_sound(zones, gateways, tenants)
        if gateways == 1:
            OUTAGE.value = True
            wait_until(lambda: has_outage(zones, tenants))
            print(f"  server with all paths down: {costs(server)[0]}", flush=True)
            assert has_outage(zones, tenants)
        others.terminate()
        if zones == 100 and gateways == 1 and ROUNDS:
            compare_forwarding(publisher)


if __name__ == "__main__":
    if sys.argv[2:] == ["routers"]:
        answer_echoes()
    if sys.argv[2:] == ["traffic"]:
        sys.exit(send_traffic())
    if any(os.path.samefile(f"/proc/self/ns/{it}", f"/proc/{os.getppid()}/ns/{it}") for it in ("mnt", "net")):
        sys.exit("run it with unshare -mn")
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    subprocess.run(["bash", "-ec", NETWORK], check=True)
    with started("taskset", "-c", "0", "ip", "netns", "exec", "far", sys.executable, __file__, PROGRAM, "routers"):
        for size in itertools.product(ZONES, GATEWAYS):
            measure(*size)
        for number in TENANTS:
            measure(3, 1, number)
