"""Reads and judges histories on its own (jepsen/README.md, "History"), and compares sluice-check with that.

Nothing here comes from the judge in C: the lines are made and read by this file, sequence numbers are put together anew, and a few anomalies are looked for in the plainest
way. So a mistake in the format, or in how the judge reads it, shows as a difference.

usage: history_lines.py SLUICE-CHECK FOLDER [HISTORY...]     without histories it makes its own
"""
import json
import random
import subprocess
import sys
from collections import defaultdict

import checks

MS = 1_000_000
CREATED = 1_700_000_000


def sequence(shard, offset, created=CREATED):
    """proto/seqno.h: 2, create seconds (9 digits), shard & 15, offset (16), 00, time (9), shard (8), 2; hexadecimal, told in decimal."""
    return str(int(f'2{created:09x}{shard & 15:x}{offset:016x}00{created + 5:09x}{shard:08x}2', 16))


def parts_of(text):
    """(shard, offset) of a sequence number."""
    digits = f'{int(text):x}'
    assert len(digits) == 47 and digits[0] == '2' and digits[-1] == '2', text
    return int(digits[38:46], 16), int(digits[11:27], 16)


def make(seed, shards=4, seconds=10, strikes=((2, 4, 'kill', 'B1'), (6, 8, 'isolate', 'A1'))):
    """A valid history: every 2 ms a put; while a fault strikes the leader of shards 0 and 1 these are silent for a second."""
    rng = random.Random(seed)
    lines = [{'op': 'conf', 'seed': seed, 'commit': '0123456789ab', 'workload': 'W1', 'faults': [s[2] for s in strikes], 'stream': 's', 'retain': 86400 * 1000 * MS, 'skew': 60000 * MS}]
    logs, start, value, done = [[] for _ in range(shards)], 5000 * MS, 0, []
    for step in range(seconds * 500):
        at, shard, value = start + step * 2 * MS, rng.randrange(shards), value + 1
        end = at + rng.randrange(1, 4) * MS
        for begin, _, _, _ in strikes:
            if shard < 2 and begin * 1000 <= (at - start) // MS < begin * 1000 + 900:
                end = start + (begin * 1000 + 902) * MS + step
        put = {'op': 'put', 'p': 1, 's': at, 'e': end, 'r': 'ok', 'stream': 's', 'val': value, 'shard': shard, 'idem': True}
        kind = rng.random()
        if kind < .01:
            put['r'] = 'fail'
        else:
            put['r'] = 'info' if kind < .02 else 'ok'
            if put['r'] == 'ok':
                put['seq'] = sequence(shard, len(logs[shard]))
            logs[shard].append([sequence(shard, len(logs[shard])), value])
        done.append(put)
    lines += sorted(done, key=lambda p: p['e'])
    last = max(p['e'] for p in done)
    for shard, log in enumerate(logs):
        for first in range(0, len(log), 700):
            lines.append({'op': 'read', 'p': 9, 's': last, 'e': last + 1, 'r': 'ok', 'stream': 's', 'shard': shard, 'sess': shard + 1, 'from': first or 'horizon', 'recs': log[first:first + 700]})
        width = 2 ** 128 // shards
        lines.append({'op': 'shard', 'stream': 's', 'shard': shard, 'parents': [], 'lo': str(width * shard), 'hi': str(width * (shard + 1) - 1 if shard + 1 < shards else 2 ** 128 - 1), 'closed': False})
        for node in (1, 2, 3):
            lines.append({'op': 'final', 'stream': 's', 'shard': shard, 'node': node, 'trim': 0, 'closed': False, 'recs': log})
        lines.append({'op': 'leader', 'stream': 's', 'shard': shard, 'node': 1 + shard // 2, 'at': start})
    lines.append({'op': 'drained', 'app': 9, 'at': last})
    for begin, end, kind, row in strikes:
        lines.append({'op': 'fault', 'kind': kind, 'row': row, 's': start + begin * 1000 * MS, 'e': start + end * 1000 * MS, 'nodes': [1], 'target': 'leader', 'disturbs': True, 'majority': True,
                      'what': 'processes ended', 'seen': [[1, 1]]})
        for shard in (0, 1):
            lines.append({'op': 'leader', 'stream': 's', 'shard': shard, 'node': 2 + (begin + shard) % 2, 'at': start + (begin * 1000 + 850) * MS})
            lines.append({'op': 'leader', 'stream': 's', 'shard': shard, 'node': 1, 'at': start + (end * 1000 + 300) * MS})
        if kind == 'kill':
            lines.append({'op': 'exit', 'node': 1, 'at': start + begin * 1000 * MS, 'code': -9, 'planned': True, 'text': ''})
    return lines


def judge(lines):
    """Counts, and what is plainly wrong: {number of the anomaly: how often}."""
    found, counts, logs, acked, put = defaultdict(int), defaultdict(int), defaultdict(dict), {}, {}
    for line in lines:
        if line['op'] == 'put':
            put[line['val']] = line['r']
            counts[{'ok': 'acked', 'fail': 'failed', 'info': 'unknown'}[line['r']]] += 1
            if line['r'] == 'ok':
                shard, offset = parts_of(line['seq'])
                assert shard == line['shard']
                acked[shard, offset] = line['val']
        elif line['op'] == 'final':
            counts['records_final'] += len(line['recs'])
            logs[line['shard']][line['node']] = {parts_of(seq)[1]: value for seq, value in line['recs']}
    for line in lines:
        if line['op'] == 'read':
            counts['records_read'] += len(line['recs'])
            found[8] += sum(parts_of(b[0])[1] != parts_of(a[0])[1] + 1 for a, b in zip(line['recs'], line['recs'][1:]))
    for shard, nodes in logs.items():
        longest = max(nodes.values(), key=len)
        found[1] += sum(log != longest for log in nodes.values())
        found[2] += sum(longest.get(offset) != value for (s, offset), value in acked.items() if s == shard)
        found[4] += sum(put.get(value, 'fail') == 'fail' for value in longest.values())
        found[5] += len(longest) - len(set(longest.values()))
    return {k: n for k, n in found.items() if n}, dict(counts)


def run_check(check, folder, lines, name):
    """(exit status, {number: how often}, counts) of sluice-check."""
    history, summary = f'{folder}/{name}.jsonl', f'{folder}/{name}.json'
    with open(history, 'w', encoding='utf-8') as f:
        f.writelines(json.dumps(line) + '\n' for line in lines)
    done = subprocess.run([check, '--json', summary, history], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    if done.returncode == 2:
        return 2, {}, {}, done.stdout
    with open(summary, encoding='utf-8') as f:
        told = json.load(f)
    return done.returncode, {a['number']: a['count'] for a in told['anomalies']}, told['counts'], done.stdout


def finals(lines, shard):
    return [line for line in lines if line['op'] == 'final' and line['shard'] == shard]


def spoil(lines, how, rng):
    """Changes a valid history; what it returns is the number under which that must be found."""
    shard = rng.randrange(4)
    if how == 'diverge':
        f = finals(lines, shard)[rng.randrange(3)]
        f['recs'] = f['recs'][:-1]
        return 1
    if how == 'lose':
        last = max(i for i, r in enumerate(finals(lines, shard)[0]['recs']) if any(p['op'] == 'put' and p['val'] == r[1] and p['r'] == 'ok' for p in lines))
        for f in finals(lines, shard):
            f['recs'] = f['recs'][:last]
        return 2
    if how == 'phantom':
        failed = next(p['val'] for p in lines if p['op'] == 'put' and p['r'] == 'fail')
        for f in finals(lines, shard):
            f['recs'] = f['recs'] + [[sequence(shard, len(f['recs'])), failed]]
        return 4
    if how == 'repeat':
        for f in finals(lines, shard):
            f['recs'] = f['recs'] + [[sequence(shard, len(f['recs'])), f['recs'][5][1]]]
        return 5
    read = next(r for r in lines if r['op'] == 'read' and r['shard'] == shard)
    read['recs'] = read['recs'][:300] + read['recs'][301:]
    return 8


def main():
    check, folder = sys.argv[1:3]

    def expect(what, got, wanted, text=''):
        checks.check(what, got == wanted, f'{got} instead of {wanted}\n{text}')

    for path in sys.argv[3:]:
        with open(path, encoding='utf-8') as f:
            lines = [json.loads(line) for line in f]
        found, counts = judge(lines)
        _, told, told_counts, text = run_check(check, folder, lines, 'given')
        expect(path, {k: k in told for k in found}, {k: True for k in found}, text)
        expect(path, {k: told_counts.get(k) for k in counts}, counts, text)
    for seed in range(1, 3) if len(sys.argv) == 3 else ():
        lines = make(seed)
        found, counts = judge(lines)
        status, told, told_counts, text = run_check(check, folder, lines, f'valid-{seed}')
        expect('a valid history', (status, told, found), (0, {}, {}), text)
        expect('its counts', {k: told_counts[k] for k in counts}, counts, text)
        for how in ('diverge', 'lose', 'phantom', 'repeat', 'skip'):
            lines = json.loads(json.dumps(make(seed)))
            number = spoil(lines, how, random.Random(seed))
            status, told, _, text = run_check(check, folder, lines, f'{how}-{seed}')
            expect(f'{how}: exit status', status, 1, text)
            expect(f'{how}: found by both', (number in told, number in judge(lines)[0]), (True, True), text)
    if len(sys.argv) == 3:
        expect('few puts: exit status', run_check(check, folder, make(1, seconds=1, strikes=()), 'idle')[0], 3)
        for what, changes in (('seen nowhere', {'seen': []}), ('seen on one of two nodes', {'seen': [[1, 1], [2, 0]]}), ('not told', {'seen': None})):
            # Announced faults, of which nobody can show that they struck: else the history is as good as the valid one.
            lines = [{**line, **changes} if line['op'] == 'fault' else line for line in make(1)]
            expect(f'faults {what}: exit status', run_check(check, folder, lines, 'announced')[0], 3)
        for wrong in ({'op': 'put', 'p': 1}, {'op': 'final', 'shard': 0, 'node': 1, 'trim': 0, 'recs': [['12', 1]]}, {'p': 1}):
            expect(f'{wrong}: exit status', run_check(check, folder, [wrong], 'wrong')[0], 2)
    checks.finish('history_lines')


if __name__ == '__main__':
    main()
