"""Builds a program with changed copies of a few source files, in seconds.

Each copy is compiled alone and linked before the libraries, which then omit their own versions.
"""

import functools
import shlex
import shutil
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


class Wrong(Exception):
    """A mutant that is not found, or cannot be tried."""


@functools.cache
def read_commands(build: Path, program: str) -> tuple[dict[str, list[str]], list[str]]:
    """Returns the compiler's command for each source file of a program, and the linker's."""
    query = ["ninja", "-C", str(build), "-t", "commands", program]
    compiled, link = {}, None
    for line in subprocess.run(query, capture_output=True, text=True).stdout.splitlines():
        words = shlex.split(line.replace(": && ", "").replace(" && :", ""))
        if "-c" in words:
            source = (build / words[words.index("-c") + 1]).resolve()
            if source.is_relative_to(ROOT):
                compiled[str(source.relative_to(ROOT))] = words
        elif "-o" in words and words[words.index("-o") + 1] == program:
            link = words
    if link is None:
        raise Wrong(f"{program} is not in the build directory")
    return compiled, link


def shell(words: list[str], directory: Path, what: str) -> None:
    done = subprocess.run(words, cwd=directory, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise Wrong(f"{what}:\n{(done.stdout + done.stderr)[-1500:]}")


def compile_copy(build: Path, program: str, path: str, directory: Path) -> Path:
    """Compiles directory/path as the program's source file `path`. Returns the object file."""
    words = list(read_commands(build, program)[0][path])
    made = directory / (path.replace("/", "_") + ".o")
    words[words.index("-o") + 1] = str(made)
    words[words.index("-c") + 1] = str(directory / path)
    if "-MF" in words:
        words[words.index("-MF") + 1] = f"{made}.d"
    shell([*words, "-iquote", str((ROOT / path).parent), "-w"], build, "it does not compile")
    return made


def link_program(build: Path, program: str, objects: dict[str, Path], made: Path) -> None:
    """Links the program as `made`. `objects` has the replacement of each changed source file."""
    compiled, link = read_commands(build, program)
    replaced = {compiled[path][compiled[path].index("-o") + 1] for path in objects}
    words = [word for word in link if word not in replaced]
    out = words.index("-o") + 1
    words[out : out + 1] = map(str, [made, *objects.values()])
    shell(words + (["-fuse-ld=mold"] if shutil.which("mold") else []), build, "it does not link")
