"""Delays the IP packets that a router sends into a TUN device, and gives them back to it. Not every kernel has netem.

Arguments: the name of the device, then SOURCE,DESTINATION,SECONDS for each direction of a link.
"""

import fcntl
import heapq
import itertools
import os
import select
import socket
import struct
import sys
import time

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000

device = os.open("/dev/net/tun", os.O_RDWR)
fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", sys.argv[1].encode(), IFF_TUN | IFF_NO_PI))
links = (link.split(",") for link in sys.argv[2:])
delays = {socket.inet_aton(source) + socket.inet_aton(destination): float(seconds) for source, destination, seconds in links}
print("ready", flush=True)

waiting, order = [], itertools.count()
while True:
    timeout = max(0, waiting[0][0] - time.monotonic()) if waiting else None
    if select.select([device], [], [], timeout)[0]:
        packet = os.read(device, 65536)
        # The source and the destination follow each other in the header.
        if (delay := delays.get(packet[12:20])) is not None:
            heapq.heappush(waiting, (time.monotonic() + delay, next(order), packet))
    while waiting and waiting[0][0] <= time.monotonic():
        os.write(device, heapq.heappop(waiting)[2])
