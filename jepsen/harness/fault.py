"""What a kind of fault is, and the table of all of them.

A module faults_*.py defines subclasses of Fault and decorates each with @fault; importing the module is enough to make it known to jepsen/run. The
driver draws targets, calls strike(), lets the fault last, calls heal(), and writes both moments into the history.
"""

FAULTS = {}  # by name, in the order of definition


def fault(cls):
    """Adds an instance of a Fault to the table."""
    assert cls.name and cls.row and cls.text and cls.name not in FAULTS
    FAULTS[cls.name] = cls()
    return cls


class Fault:
    name = ''          # as in --faults NAME[@TARGET]
    row = ''           # row of the fault matrix: 'A1'
    text = ''          # a sentence for --list
    targets: tuple[str, ...] = ('leader', 'follower', 'minority', 'majority', 'all', 'controller')  # which of them make sense; the first is the default
    seconds = (1, 8)   # how long it lasts, drawn from this range; (0, 0): over when strike() returns
    disturbs = True    # True: where it takes a leader or a majority away calls must be seen to fail, hang or move meanwhile, else the run was idle
    keeps_majority: bool | None = None  # True: shards must go on being written (liveness during the fault is judged); None: by the number of targets
    loses = False      # True: its node may lose replicas, which come back from the others; so it never strikes while another such fault is on elsewhere
    what = 'processes ended'  # what seen() counts
    needs: tuple[str, ...] = () # names of what the harness must have set up from the start: 'inject', 'switch', 'faultblk', 'zones'

    def missing(self):
        """Why this machine cannot do it, as a sentence; None if it can. Changes nothing."""
        return None

    def strike(self, cluster, nodes, rng):
        """Begins the fault on `nodes` (list of cluster.Node). Every random choice comes from `rng`. Raises only if the harness itself is broken."""
        raise NotImplementedError

    def seen(self, cluster, nodes, since):
        """The proof that it struck, asked for just before heal(): {number of a node: how often the harness itself saw there what it was to do}, with every node
        on which that must show. `since`: when it began, by time.monotonic_ns()."""
        return {node.number: sum(end.at >= since for end in node.ends) for node in nodes}

    def heal(self, cluster, nodes):
        """Ends it: afterwards all of `nodes` run, or are being started, and nothing of the fault is left. Also called, once, when a run is broken off."""
