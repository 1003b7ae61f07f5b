#!/bin/bash
# The preloaded library bends the clocks of a process as it is told, and its monotonic clock never goes back.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
. "$root/tests/lib/checks.bash"
export SLUICE_BUILD=${SLUICE_BUILD:-$root/build}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
PYTHONPATH=$root/jepsen:$PYTHONPATH python3 - <<'PYTHON'
import os
import subprocess
import sys
import time
from checks import check, finish
from harness.inject import Control

control = Control('control', '/nowhere')
clock = control.clock
# Answers each line with its two clocks; "watch" looks at the monotonic one for half a second and tells how often it went back.
program = '''
import sys, time
for line in sys.stdin:
    if line == 'watch\\n':
        end, last, back = time.monotonic() + 0.5, 0, 0
        while last < end:
            now = time.monotonic()
            back += now < last
            last = now
        print(back, flush=True)
    else:
        print(time.time(), time.monotonic(), flush=True)
'''
child = subprocess.Popen(['python3', '-c', program], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                         env={**os.environ, **control.environment(os.environ['SLUICE_BUILD'])})


def ask(line=''):
    child.stdin.write(line + '\n')
    child.stdin.flush()
    return [float(word) for word in child.stdout.readline().split()]


def ahead():
    """How far the child's clocks are ahead of ours. The answer is somewhere between two looks at ours."""
    before = time.time(), time.monotonic()
    theirs = ask()
    after = time.time(), time.monotonic()
    return [t - (x + y) / 2 for t, x, y in zip(theirs, before, after)]


def expect(what, wall, mono, slack=0.1):
    seen = ahead()
    check(what, abs(seen[0] - wall) <= slack and abs(seen[1] - mono) <= slack, f'the wall clock is {seen[0]:.3f} s ahead, not {wall}; the monotonic one {seen[1]:.3f} s, not {mono}')


ask()  # it has started
expect('at rest', 0, 0)
clock.set(wall_s=-3600)
expect('an hour back', -3600, 0)
check('wrong times', clock.wall_told >= 1 and clock.mono_told == 0, f'{clock.wall_told} wrong times of the wall clock and {clock.mono_told} of the monotonic one were counted')
clock.set(jump_s=100)
expect('a jump', 0, 100)
clock.set(strobe_s=50, every_s=0.05)
seen = {round(ahead()[0], -1) for _ in range(40) if not time.sleep(0.01)}
check('strobe', seen == {0, 50}, f'the wall clock was ahead by {seen}')
clock.set(drift_ppm=500000)
since = clock.since_ns / 1e9
time.sleep(0.6)
gained = (time.monotonic() - since) / 2
expect('drift', gained, 100 + gained, 0.15)
clock.set()
gained = clock.mono_ns / 1e9
expect('the monotonic clock keeps what it gained', 0, gained)
child.stdin.write('watch\n')
child.stdin.flush()
for i in range(200):
    clock.set(drift_ppm=(-50000, 50000)[i % 2])
    time.sleep(0.002)
back = child.stdout.readline().strip()
check('changing drift', back == '0', f'the monotonic clock went back {back} times')
clock.advance(90000)
clock.set()
expect('a day later', 90000, clock.mono_ns / 1e9)
child.stdin.close()
child.wait()
finish('jepsen_clock')
PYTHON
