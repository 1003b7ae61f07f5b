"""Creates markers, and finds them in bytes: raw, hexadecimal, and base64 at each alignment."""

import base64
import os


def encodings(value):
    forms = [value, value.hex().encode(), value.hex().upper().encode()]
    for shift in range(3):
        # The first and last group of four characters also depend on the surrounding bytes.
        forms.append(base64.b64encode(bytes(shift) + value)[4:-4])
    return forms


class Markers:
    """All planted values. Each has an owner, such as "victim", and a kind, such as "record"."""

    def __init__(self):
        self.values = {}
        self.forms = []

    def register(self, owner, kind, value):
        self.forms += [(form, (owner, kind)) for form in encodings(value.encode())]

    def get(self, owner, kind):
        """Returns the marker: 32 random letters and digits that are valid in any field."""
        if (owner, kind) not in self.values:
            self.values[owner, kind] = "m" + os.urandom(16).hex()[1:]
            self.register(owner, kind, self.values[owner, kind])
        return self.values[owner, kind]

    def find(self, data):
        """Returns the set of (owner, kind) of the markers that occur in the data."""
        return {name for form, name in self.forms if form in data}
