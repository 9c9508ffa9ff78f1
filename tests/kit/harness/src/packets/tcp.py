"""Without arguments, echoes at TCP port 80. With an address, prints whether all, some or none of its connections work."""

import contextlib
import socket
import sys
import threading

# Enough connections to take each path of ECMP, and enough bytes for packets of the full MTU.
CONNECTIONS = 40
MESSAGE = b"x" * 3000


def answer(peer):
    with peer, contextlib.suppress(OSError):
        peer.sendall(peer.recv(len(MESSAGE), socket.MSG_WAITALL))


def call(address, replies):
    with contextlib.suppress(OSError), socket.create_connection((address, 80), timeout=2) as peer:
        peer.sendall(MESSAGE)
        replies.append(peer.makefile("rb").read(len(MESSAGE)))


if len(sys.argv) == 1:
    server = socket.create_server(("::", 80), family=socket.AF_INET6, dualstack_ipv6=True)
    while True:
        threading.Thread(target=answer, args=[server.accept()[0]]).start()

replies = []
callers = [threading.Thread(target=call, args=[sys.argv[1], replies]) for _ in range(CONNECTIONS)]
for caller in callers:
    caller.start()
for caller in callers:
    caller.join()
print({0: "none", CONNECTIONS: "all"}.get(replies.count(MESSAGE), "some"))
