"""Tests of this directory; tests/script/test_lib.sh runs them."""

import http.client
import json
import os
import socket
import ssl
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

from mock_http import Handler, Server, tls

LIB = Path(__file__).resolve().parent


class Programs(unittest.TestCase):
    """Runs short programs, because the exit status is what matters most."""

    command: list[str]
    prelude: str

    def expect(self, status, output, source, min_seconds=0.0):
        start = time.monotonic()
        with tempfile.TemporaryDirectory() as work:
            done = subprocess.run(
                [*self.command, f"{self.prelude}\n{source}"],
                capture_output=True,
                text=True,
                timeout=100,
                env=os.environ | {"CHECKS_VERBOSE": "", "TMPDIR": work, "SLUICE_BUILD": work},
            )
        self.assertEqual(done.returncode, status, f"{source}\n{done.stdout}{done.stderr}")
        self.assertRegex(done.stdout + done.stderr, f"(?s){output}")
        self.assertGreaterEqual(time.monotonic() - start, min_seconds)


class Shell(Programs):
    command, prelude = ["bash", "-euo", "pipefail", "-c"], f". '{LIB}/checks.bash'"

    def test_check_continues(self):
        self.expect(0, "^ok a\n$", 'check a [ "x y" = "x y" ]; exit "$failed"')
        self.expect(1, "^FAIL: a\nok b\n$", 'check a false; check b true; exit "$failed"')
        self.expect(1, "^FAIL: no command\n$", 'check "no command"; exit "$failed"')

    def test_must_stops(self):
        self.expect(1, "^ok a\nFAIL: b\n$", "must a true; must b false; echo continued")

    def test_output_is_shown(self):
        source = 'f=$TMPDIR/out; echo hint >"$f"; shown_on_failure=("$f" "$f.none"); check a false'
        self.expect(0, r"\| hint.*continued", source + "; echo continued")

    def test_both_kinds_of_script_fail(self):
        common = f". '{LIB}/../integration/common.bash'; "
        self.expect(0, "1 checks passed", common + "check a true")
        self.expect(1, "1 of 2 checks.*reason: a", common + "check a false; check b true; exit 0")
        script = f". '{LIB}/../script/checks.bash'; "
        self.expect(0, "^t: 2 checks", script + "ok; same a 1 1; checked t")
        for failure in ("fail a", "same a 1 2", "check a false"):
            self.expect(1, "^FAIL: a", script + failure + "; ok; checked t")

    def test_until(self):
        self.expect(0, "^3$", "n=0; third() { ((++n == 3)); }; until_ok 20 third; echo $n")
        self.expect(1, "^$", "until_ok 1 false", min_seconds=4.9)
        for arguments in ("5", "label true"):
            self.expect(1, "usage", f"until_ok {arguments} || true")

    def test_until_prints(self):
        self.expect(0, "^$", "until_prints 20 xxx eval 'printf x >>$TMPDIR/f; cat $TMPDIR/f'")
        self.expect(1, "^expected 'a', got 'a b'\n$", "until_prints 0 a echo a b")

    def test_python_finds_the_library(self):
        source = f"unset PYTHONPATH; {self.prelude}; cd /; python3 -c 'import checks, mock_http'"
        self.expect(0, "^$", source)


class Python(Programs):
    command, prelude = [sys.executable, "-B", "-c"], "from checks import *"

    def test_check_continues(self):
        self.expect(0, "^t: 2 checks, 0 failed\n$", "check('a', 1); equal('b', 1, 1); finish('t')")
        source = "print(check('a', [], 'seen'), check('b', [0])); finish('t')"
        self.expect(1, "^FAIL: a: seen\nFalse True\nt: 2 checks, 1 failed\n$", source)
        self.expect(1, "FAIL: a: 1 instead of '1'", "equal('a', 1, '1'); finish('t')")

    def test_a_failure_decides_the_status(self):
        for end in ("", "sys.exit(0)", "sys.exit(77)"):
            self.expect(1, "FAIL: a\nend\n", f"import sys; check('a', False); print('end'); {end}")

    def test_no_check_is_a_failure(self):
        self.expect(1, "0 checks", "finish('t')")

    def test_arguments_that_would_always_pass(self):
        for arguments in ("False, 'a'", "'a', lambda: False", "'a', (x for x in [])"):
            self.expect(1, "TypeError", f"check({arguments})")

    def test_until(self):
        for call in ("until(", "wait_for('a', "):
            self.expect(0, "^7$", f"print({call}20, iter([0, None, 7]).__next__))")
        self.expect(0, r"^\[\]$", "print(until(0.1, list))", min_seconds=0.5)
        self.expect(0, "^0$", "print(until_equal(20, iter([1, 0, 2]).__next__, 0))")
        self.expect(0, "^1$", "print(until_equal(0.1, lambda: 1, 2))", min_seconds=0.5)
        self.expect(1, "ZeroDivisionError", "until(20, lambda: 1 / 0)")
        for what in ("'a'", "lambda: 'a'"):
            self.expect(1, "AssertionError: timed out after 0 s: a", f"wait_for({what}, 0, list)")


class JavaScript(Programs):
    command = ["node", "--input-type=module", "-e"]
    prelude = f"import {{ check, step, finish, until }} from '{LIB}/checks.mjs';"

    def test_check_continues(self):
        self.expect(0, "t: 2 checks, 0", "check('a', 1); await step('b', () => {}); finish('t')")
        source = "check('a', 0, 'seen'); check('b', 1); finish('t')"
        self.expect(1, "^FAIL: a: seen\nt: 2 checks, 1 failed\n$", source)
        self.expect(1, "0 checks", "finish('t')")

    def test_a_failure_decides_the_status(self):
        self.expect(1, "FAIL: a", "check('a', false); process.exit(0)")
        self.expect(1, "FAIL: a: no", "await step('a', async () => { throw new Error('no') })")

    def test_arguments_that_would_always_pass(self):
        for arguments in ("false, 'a'", "'a', () => false", "'a', Promise.resolve(false)"):
            self.expect(1, "TypeError", f"check({arguments})")

    def test_until(self):
        source = "const v = [7, 0]; console.log(await until(20000, async () => v.pop()))"
        self.expect(0, "^7$", source)
        self.expect(0, "^null$", "console.log(await until(100, () => null))", min_seconds=0.5)

    def test_mock(self):
        source = (
            f"import {{ serve }} from '{LIB}/mock_http.mjs';"
            + """
            const server = await serve(0, (request) => ({ status: 201, body: request.url }));
            const response = await fetch(`http://127.0.0.1:${server.address().port}/a`);
            console.log(response.status, await response.text());
            process.exit();"""
        )
        self.expect(0, "^201 /a\n", source)


class Echo(Handler):
    def do_POST(self):
        self.server.bodies.append(self.body)
        self.respond(201, *json.loads(self.body))

    do_HEAD = do_POST


class Mock(unittest.TestCase):
    def start(self, **options):
        server = Server(Echo, **options).start()
        server.bodies = []
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return server

    def call(self, client, *arguments, method="POST"):
        self.addCleanup(client.close)
        client.request(method, "/", json.dumps(arguments))
        response = client.getresponse()
        self.assertEqual(response.status, 201)
        return response.read(), response.getheader("Content-Type")

    def test_responses_share_a_connection(self):
        client = http.client.HTTPConnection(*self.start().server_address, timeout=60)
        self.assertEqual(self.call(client, "é"), (b"\xc3\xa9", None))
        first = client.sock
        self.assertEqual(self.call(client, "abc", method="HEAD"), (b"", None))
        self.assertEqual(self.call(client, {"a": 1}), (b'{"a": 1}', "application/json"))
        self.assertEqual(self.call(client, [], {"Content-Type": None}), (b"[]", None))
        self.assertIsNotNone(first)
        self.assertIs(client.sock, first)

    def test_an_incomplete_request_is_not_handled(self):
        server = self.start()
        with socket.create_connection(server.server_address, timeout=60) as client:
            client.sendall(b'POST / HTTP/1.1\r\nContent-Length: 9\r\n\r\n["a"]')
            client.shutdown(socket.SHUT_WR)
            self.assertEqual(client.recv(100), b"")
        self.assertEqual(server.bodies, [])

    def test_tls(self):
        with tempfile.TemporaryDirectory() as work:
            words = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=mock -keyout key -out cert"
            words += " -addext subjectAltName=IP:127.0.0.1"
            subprocess.run(words.split(), cwd=work, check=True, capture_output=True)
            address = self.start(wrap=tls(f"{work}/cert", f"{work}/key")).server_address
            context = ssl.create_default_context(cafile=f"{work}/cert")
        with socket.create_connection(address):  # a silent client does not block the others
            with self.assertRaises(ssl.SSLCertVerificationError):
                self.call(http.client.HTTPSConnection(*address, timeout=60), "a")
            client = http.client.HTTPSConnection(*address, timeout=60, context=context)
            self.assertEqual(self.call(client, "a"), (b"a", None))


if __name__ == "__main__":
    unittest.main()
