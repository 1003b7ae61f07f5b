"""A DNS server for tests.

Usage: name_server.py TABLE ADDRESS SILENT

Responds on ADDRESS, port 53, from the "name address..." lines of TABLE, which is reread for each
query. Accepts queries on SILENT but never responds. Prints "ready".
"""

import socket
import struct
import sys

table, address, silent = sys.argv[1:]


def addresses_of(name):
    with open(table, encoding="ascii") as lines:
        for line in lines:
            words = line.split()
            if words and words[0] == name:
                return words[1:]
    return None


def answer(question):
    labels, at = [], 12
    while question[at]:
        labels.append(question[at + 1 : at + 1 + question[at]].decode("ascii"))
        at += 1 + question[at]
    (kind,) = struct.unpack(">H", question[at + 1 : at + 3])
    found = addresses_of(".".join(labels).lower())
    records = [socket.inet_aton(a) for a in found or []] if kind == 1 else []
    head = question[:2] + struct.pack(
        ">HHHHH", 0x8180 if found is not None else 0x8183, 1, len(records), 0, 0
    )
    return (
        head
        + question[12 : at + 5]
        + b"".join(struct.pack(">HHHIH", 0xC00C, 1, 1, 0, 4) + r for r in records)
    )


deaf = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
deaf.bind((silent, 53))
server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
server.bind((address, 53))
print("ready", flush=True)
while True:
    asked, client = server.recvfrom(512)
    server.sendto(answer(asked), client)
