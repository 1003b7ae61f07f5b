"""The operator's checkers accept a sound history, and reject each kind of missing progress."""

import json
import tempfile
from pathlib import Path

from harness.faults_conditions import MB, Transfer
from harness.progress import NS, check_progress
from harness.status import check_verdicts

FAULT = {'op': 'fault', 'row': 'O2', 'kind': 'one-link', 's': 10 * NS, 'e': 40 * NS}
READERS = {1000: 'native', 1001: 'native', 1002: 'kinesis'}
SECONDS = range(50)


def make_history():
    puts = [
        {'op': 'put', 'via': via, 'r': 'ok', 's': t * NS, 'e': t * NS + 1, 'val': 2 * t + i}
        for t in SECONDS
        for i, via in enumerate(('native', 'kinesis'))
    ]
    return puts + [
        {'op': 'read', 'via': via, 'p': p, 'e': put['e'] + 1, 'recs': [put['val']]}
        for put in puts
        for p, via in READERS.items()
    ]


def check_changed(change, selector, last_s):
    """Changes the matching calls from the 15th second on. Returns the checker's messages."""
    history = []
    for line in make_history():
        matches = selector.items() <= line.items() and 15 * NS <= line['e'] < last_s * NS
        history.append(line | change if matches else line)
    return check_history(history)


def check_history(history):
    with tempfile.TemporaryDirectory() as directory:
        for name, lines in (('clients.jsonl', history), ('events.jsonl', [FAULT])):
            Path(directory, name).write_text(''.join(json.dumps(line) + '\n' for line in lines))
        return check_progress(directory, 10, lambda _: None)


def expect(problems, text):
    assert len(problems) == 1 and text in problems[0], (problems, text)


def make_samples(verdict_at):
    return [(t * NS, t * NS + 1, verdict_at(t)) for t in SECONDS]


kinesis_puts = {'op': 'put', 'via': 'kinesis'}
assert check_history(make_history()) == []
assert check_changed({'r': 'fail'}, kinesis_puts, 24) == []
expect(check_changed({'r': 'fail'}, kinesis_puts, 27), 'a kinesis put waited 12.0 s')
assert check_changed({'e': 24 * NS}, {'p': 1001}, 24) == []
expect(check_changed({'e': 27 * NS}, {'p': 1001}, 27), 'a native read waited 12.0 s')
expect(check_history([c for c in make_history() if c.get('p') != 1002]), 'without a kinesis read')

late = make_samples(lambda t: 'degraded' if 19 <= t < 40 else 'healthy')
assert check_verdicts(late, FAULT, 10) == []
relapse = make_samples(lambda t: 'healthy' if t == 30 else 'degraded')
expect(check_verdicts(relapse, FAULT, 10), 'healthy 20 s into')
expect(check_verdicts(make_samples(lambda _: 'unknown'), FAULT, 10), 'no verdict')
moved = FAULT | {'kind': 'new-address', 's': 0, 'e': 50 * NS}
slow_restart = make_samples(lambda t: 'healthy' if 31 <= t < 45 else 'degraded')
assert check_verdicts(slow_restart, moved, 10) == []
unreported = make_samples(lambda t: 'healthy' if t >= 31 else 'degraded')
expect(check_verdicts(unreported, moved, 10), 'healthy 47 s into')
expect(check_verdicts(make_samples(lambda _: 'healthy'), moved, 10), 'healthy 31 s into')

assert Transfer(100 * MB, 5 * MB, received=110 * MB, seconds=25).find_problem() is None
assert 'wastes' in Transfer(100 * MB, 5 * MB, received=140 * MB, seconds=28).find_problem()
assert 'not catch up' in Transfer(100 * MB, 5 * MB, received=50 * MB, seconds=91).find_problem()
print('the checkers found every fault')
