"""Statements that the correcting pass changes, with their results in the shell and in queries."""

from decimal import Decimal

CARD = "4111-1111"
PAYMENTS = [
    f'{{"id":1,"card":"{CARD}"}}',
    f'{{"card": "{CARD}", "id": 1}}',
    f'{{"id":2,"card":"{CARD}"}}',
]
WINDOW = "tumble(s, INTERVAL 1 MINUTE)"

# No result of these has the number.
HIDING = [
    "SELECT * EXCLUDE (card) FROM s",
    "SELECT * EXCLUDE CARD FROM s WHERE data LIKE '%id%'",
    "SELECT p.* EXCLUDE (card) FROM s p",
    "SELECT * EXCLUDE (s.card) FROM s",
    "SELECT * REPLACE (md5(card) AS card) FROM s",
    "SELECT * EXCLUDE (card) RENAME (id AS n) FROM s",
    "SELECT * EXCLUDE (c) FROM (SELECT * RENAME (card AS c) FROM s)",
    "SELECT COLUMNS(* EXCLUDE (card)) FROM s",
    "SELECT * EXCLUDE (card) FROM latest(s)",
    f"SELECT * EXCLUDE (card) FROM {WINDOW} ORDER BY data",
    "WITH w AS (SELECT * FROM s) SELECT * EXCLUDE (card) FROM w",
    "SELECT * FROM (SELECT * EXCLUDE (card) FROM s) WHERE data LIKE '%id%'",
    "SELECT to_json(t) AS j FROM (SELECT * EXCLUDE (card) FROM s) t",
    "SELECT * EXCLUDE (card) FROM (SELECT * FROM s UNION ALL SELECT * FROM s)",
    "SELECT * EXCLUDE (card) FROM s UNION ALL SELECT * EXCLUDE (card) FROM s",
    "SELECT a.* EXCLUDE (card) FROM s a JOIN s b USING (id)",
    "SELECT * EXCLUDE (card) FROM s JOIN (SELECT id, 1 AS data FROM s) b USING (id)",
    "SELECT x.* EXCLUDE (card) FROM (SELECT s AS x FROM s)",
]
# Up to revision 2, these write it in `data`, and get a warning.
PATTERNS = [
    "SELECT * NOT LIKE 'card%' FROM s",
    "SELECT * LIKE '%d%a%' FROM (SELECT *, 1 AS day FROM s)",
    "SELECT * NOT ILIKE 'CARD%' ESCAPE '$' FROM s",
    "SELECT * GLOB '[!c]*' FROM s",
    "SELECT * SIMILAR TO '[^c].*a.*|^id' FROM (SELECT * RENAME (card AS c) FROM s)",
    "SELECT * NOT SIMILAR TO 'card' FROM s",
    "SELECT * EXCLUDE (shard_id) NOT LIKE 'card%' FROM s",
    "SELECT p.* NOT LIKE 'card%' FROM s p",
    "SELECT * NOT LIKE 'card%' AS 'p_\\0' FROM s",
    "SELECT COLUMNS('^[^c]') FROM s",
    "SELECT COLUMNS('^' || '[^c]') FROM s",
    "SELECT COLUMNS('^([^c].*)') AS 'p_\\1' FROM s",
    "SELECT COLUMNS(lambda c: c <> 'card') FROM s",
    "SELECT COLUMNS(c -> c NOT IN ('card', 'DATA')) FROM s",
    "SELECT COLUMNS([c FOR c IN (*) IF c <> 'card']) FROM s",
    "SELECT COLUMNS('^[^c]')::VARCHAR || COLUMNS('^[^c]')::VARCHAR FROM s",
    f"SELECT max(COLUMNS('^(id|d)')) FROM {WINDOW} GROUP BY window_start",
    "SELECT to_json(struct_pack(*COLUMNS('^[^c]'))) AS j FROM s",
    "SELECT * FROM (SELECT * NOT LIKE 'card%' FROM s) WHERE data LIKE '%id%'",
    "WITH w AS (SELECT COLUMNS('^[^c]') FROM s) SELECT * EXCLUDE (id) FROM w",
    "WITH w AS (FROM s) SELECT * NOT LIKE 'card%' FROM w",
    "SELECT * NOT LIKE 'card%' FROM s UNION ALL SELECT COLUMNS('^[^c]') FROM s",
    "SELECT x.* NOT LIKE 'card%' FROM (SELECT s AS x FROM s)",
    "SELECT * EXCLUDE (card) FROM (SELECT COLUMNS('.*') FROM s)",
    "SELECT * EXCLUDE (card) FROM (SELECT COLUMNS(*)::VARCHAR FROM s)",
    "SELECT * EXCLUDE (p_card) FROM (SELECT COLUMNS(*) AS 'p_\\0' FROM s)",
    "SELECT * SIMILAR TO '^([^c].*)' AS 'p_\\1' FROM s",
]
# These omit `data` from revision 3, although they hide no field.
REMOVING = [
    "SELECT * EXCLUDE (shard_id) FROM s",
    "SELECT * REPLACE ('' AS partition_key) FROM s",
    "SELECT * EXCLUDE (n) FROM (SELECT *, 1 AS n FROM s)",
    "SELECT DISTINCT * EXCLUDE (sequence_number) FROM s",
]
# The columns that remain.
MATCHES = [
    ("SELECT * NOT LIKE '%\\_%' ESCAPE '\\' FROM s", ["id", "card"]),
    ("SELECT * SIMILAR TO '^[cd]a' FROM s", ["card"]),
    ("SELECT COLUMNS('^[cd]a') FROM s", ["card"]),
    ("SELECT COLUMNS('^(i|sh)') FROM s", ["id", "shard_id"]),
    ("SELECT DISTINCT * FROM (SELECT COLUMNS('^(i|da)') FROM s)", ["id"]),
    ("SELECT COLUMNS(['id', 'DATA']) FROM s", ["id", "data"]),
    ("SELECT COLUMNS('^data$') FROM s", ["data"]),
    ("SELECT * LIKE 'data' FROM s", ["data"]),
    ("SELECT id FROM s WHERE concat(*COLUMNS('^(id|data)$')) LIKE '%card%'", ["id"]),
]
MASKED = "SELECT * REPLACE ('' AS card) FROM s"
# These still have it in `data`.
KEEPING = [
    "SELECT * FROM s",
    "SELECT COLUMNS(*) FROM s",
    "SELECT * RENAME (id AS n) FROM s",
    "SELECT * EXCLUDE (card), data FROM s",
    "SELECT COLUMNS('data') FROM s",
    "SELECT data FROM (SELECT * EXCLUDE (card) FROM s)",
    "SELECT data FROM (SELECT * NOT LIKE 'card%' FROM s)",
]
UNIONS = [
    (f"SELECT count(*), count(data) FROM (FROM s UNION ALL {MASKED})", [(6, 3)]),
    (f"SELECT count(data) FROM ({MASKED} UNION ALL FROM ({MASKED}) UNION ALL FROM s)", [(3,)]),
    (f"SELECT count(data) FROM ({MASKED} UNION ALL {MASKED})", [(6,)]),
]
DISTINCT = [
    ("SELECT DISTINCT * FROM s", [(1, CARD), (2, CARD)]),
    ("SELECT DISTINCT * EXCLUDE (id) FROM s", [(CARD,)]),
    ("SELECT count(*) FROM (SELECT DISTINCT s.* FROM s)", [(2,)]),
]

# The name, type and text types of each column, and the rows. As text, the first row is the greater.
TEXT_COLUMNS = [
    ("id", "INTEGER", ""),
    ("span", "VARCHAR", '"interval"'),
    ("t", "TIME", '"duration"'),
    ("z", "VARCHAR", '"timetz"'),
    ("o", 'STRUCT("n" VARCHAR, "spans" VARCHAR[])', '{"n":"decimal","spans":["interval"]}'),
]
TEXT_ROWS = [
    {"id": 1, "span": "P9D", "t": "30:00:00", "z": "10:00:00Z", "o": {"n": 9, "spans": ["PT9M"]}},
    {
        "id": 2,
        "span": "P1Y2M3DT4H5M-6.000001S",
        "t": "100:00:00",
        "z": "10:00:00.5Z",
        "o": {"n": 10, "spans": ["PT10M"]},
    },
]
LONG = TEXT_ROWS[1]["span"]
TEXTS = [
    ("SELECT max(span), max(t), max(z) FROM s", [(LONG, "100:00:00", "10:00:00.5Z")]),
    ("SELECT max(o.n), min(o.spans[1]), arg_max(id, span) FROM s", [("10", "PT9M", 2)]),
    ("SELECT span FROM s WHERE span > INTERVAL 10 DAY AND span > 'P10D'", [(LONG,)]),
    ("SELECT id FROM s WHERE span IN ('PT216H', '1 day') AND span <> ''", [(1,)]),
    ("SELECT t FROM s WHERE t BETWEEN TIME '01:00' AND '31:00:00'", [("30:00:00",)]),
    ("SELECT id FROM s WHERE z > TIMETZ '12:00:00+02' AND o.n > 9.5", [(2,)]),
    ("SELECT span AS id FROM s ORDER BY id LIMIT 1", [("P9D",)]),
    ("SELECT d FROM (SELECT span AS d FROM s) ORDER BY ALL DESC LIMIT 1", [(LONG,)]),
    ("SELECT id FROM s QUALIFY row_number() OVER (ORDER BY t DESC) = 1", [(2,)]),
    ("SELECT greatest(span, 'P10D', NULL) FROM s", [("P10D",), (LONG,)]),
    ("SELECT hour(t), coalesce(t, TIME '01:00') FROM s WHERE id = 1", [(30, "30:00:00")]),
    (
        "SELECT span::INTERVAL::VARCHAR, (o.n + 0.5)::DOUBLE FROM s WHERE id = 2",
        [("1 year 2 months 3 days 04:04:53.999999", Decimal("10.5"))],
    ),
    ("SELECT max(x) FROM (SELECT unnest(o.spans) AS x FROM s)", [("PT10M",)]),
]
