"""The harness behind jepsen/run: a cluster of real processes in network namespaces, faults, workloads, a verdict. Its chapter is jepsen/README.md."""

import os
import sys

LIB = os.path.join(os.path.dirname(os.path.realpath(__file__)), '../../tests/lib')
sys.path.append(LIB)
