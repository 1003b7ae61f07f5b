-- The queries for tests/bench/nexmark whose text differs in Flink SQL. Flink runs the others as
-- they are in sluice.sql, after flink.py has replaced strftime(). It cannot run q6.

-- q5:
SELECT counts.auction, counts.bids, counts.window_end
FROM (
    SELECT auction, count(*) AS bids, window_start, window_end
    FROM TABLE(HOP(TABLE bid, DESCRIPTOR(ts), INTERVAL '2' SECOND, INTERVAL '10' SECOND))
    GROUP BY auction, window_start, window_end
) counts
JOIN (
    SELECT max(bids) AS most, window_start, window_end
    FROM (
        SELECT count(*) AS bids, window_start, window_end
        FROM TABLE(HOP(TABLE bid, DESCRIPTOR(ts), INTERVAL '2' SECOND, INTERVAL '10' SECOND))
        GROUP BY auction, window_start, window_end
    )
    GROUP BY window_start, window_end
) peaks
ON counts.window_start = peaks.window_start AND counts.window_end = peaks.window_end
    AND counts.bids >= peaks.most;

-- q7:
SELECT b.auction, b.bidder, b.price, b.ts, b.extra
FROM bid b
JOIN (
    SELECT max(price) AS highest, window_end
    FROM TABLE(TUMBLE(TABLE bid, DESCRIPTOR(ts), INTERVAL '10' SECOND))
    GROUP BY window_start, window_end
) peaks ON b.price = peaks.highest
WHERE b.ts BETWEEN peaks.window_end - INTERVAL '10' SECOND AND peaks.window_end;

-- q8:
SELECT p.id, p.name, p.window_start
FROM (
    SELECT id, name, window_start, window_end
    FROM TABLE(TUMBLE(TABLE person, DESCRIPTOR(ts), INTERVAL '10' SECOND))
    GROUP BY id, name, window_start, window_end
) p
JOIN (
    SELECT seller, window_start, window_end
    FROM TABLE(TUMBLE(TABLE auction, DESCRIPTOR(ts), INTERVAL '10' SECOND))
    GROUP BY seller, window_start, window_end
) a ON a.seller = p.id AND a.window_start = p.window_start AND a.window_end = p.window_end;

-- q11: Flink also merges sessions that only touch, so its gap is one millisecond shorter
SELECT bidder, count(*) AS bids, SESSION_START(ts, INTERVAL '9.999' SECOND) AS since,
    SESSION_END(ts, INTERVAL '9.999' SECOND) AS till
FROM bid
GROUP BY bidder, SESSION(ts, INTERVAL '9.999' SECOND);

-- q12:
SELECT bidder, count(*) AS bids, window_start, window_end
FROM TABLE(TUMBLE(TABLE timed_bid, DESCRIPTOR(seen), INTERVAL '10' SECOND))
GROUP BY bidder, window_start, window_end;

-- q13:
SELECT b.auction, b.bidder, b.price, b.ts, l.label
FROM timed_bid b JOIN labels FOR SYSTEM_TIME AS OF b.seen l ON l.id = MOD(b.auction, 5000);

-- q14:
SELECT auction, bidder, price * 0.908 AS euros,
    CASE
        WHEN hour(ts) BETWEEN 8 AND 18 THEN 'day'
        WHEN hour(ts) <= 6 OR hour(ts) >= 20 THEN 'night'
        ELSE 'twilight'
    END AS time_of_day,
    ts, extra, char_length(extra) - char_length(replace(extra, 'c', '')) AS letters
FROM bid
WHERE price * 0.908 > 1000000 AND price * 0.908 < 50000000;

-- q21:
SELECT auction, bidder, price, channel,
    CASE lower(channel)
        WHEN 'apple' THEN '0'
        WHEN 'google' THEN '1'
        WHEN 'facebook' THEN '2'
        WHEN 'baidu' THEN '3'
        ELSE regexp_extract(url, '(&|^)channel_id=([^&]*)', 2)
    END AS channel_id
FROM bid
WHERE lower(channel) IN ('apple', 'google', 'facebook', 'baidu')
    OR regexp_extract(url, '(&|^)channel_id=([^&]*)', 2) IS NOT NULL;

-- q22:
SELECT auction, bidder, price, channel,
    split_index(url, '/', 3) AS dir1, split_index(url, '/', 4) AS dir2,
    split_index(url, '/', 5) AS dir3
FROM bid;
