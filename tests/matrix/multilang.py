"""A record processor for the MultiLangDaemon's protocol. It appends its records to a file."""

import json
import sys

shard = None
with open(sys.argv[1], "ab", buffering=0) as out:
    for line in sys.stdin:
        message = json.loads(line)
        action, shard = message["action"], message.get("shardId", shard)
        for record in message.get("records", ()):
            out.write(json.dumps(record | {"shardId": shard}).encode() + b"\n")
        if action in ("processRecords", "shardEnded"):
            print(json.dumps({"action": "checkpoint", "sequenceNumber": None}), flush=True)
            sys.stdin.readline()
        print(json.dumps({"action": "status", "responseFor": action}), flush=True)
