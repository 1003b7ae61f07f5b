-- Counts the orders per region in 10-second windows, and writes the counts to another stream.
SET 'parallelism.default' = '4';
SET 'table.exec.source.idle-timeout' = '1 min';
SET 'table.optimizer.agg-phase-strategy' = 'ONE_PHASE';
SET 'execution.checkpointing.interval' = '10 s';

CREATE TABLE orders (
    id BIGINT,
    region STRING,
    price DOUBLE,
    arrived TIMESTAMP_LTZ(3) METADATA FROM 'timestamp' VIRTUAL,
    WATERMARK FOR arrived AS arrived - INTERVAL '20' SECOND
) WITH (
    'connector' = 'kinesis',
    'stream' = 'orders',
    'aws.endpoint' = 'http://127.0.0.1:4567',
    'aws.region' = 'us-east-1',
    'scan.stream.initpos' = 'TRIM_HORIZON',
    'scan.shard-assigner' = 'uniform',
    'scan.shard.discovery.intervalmillis' = '1000',
    'format' = 'json'
);

CREATE TABLE regions (
    since TIMESTAMP_LTZ(3),
    region STRING,
    orders BIGINT,
    total DOUBLE
) PARTITIONED BY (region) WITH (
    'connector' = 'kinesis',
    'stream' = 'regions',
    'aws.endpoint' = 'http://127.0.0.1:4567',
    'aws.region' = 'us-east-1',
    'format' = 'json',
    'json.timestamp-format.standard' = 'ISO-8601'
);

INSERT INTO regions
SELECT window_start, region, count(*), sum(price)
FROM TABLE(TUMBLE(TABLE orders, DESCRIPTOR(arrived), INTERVAL '10' SECOND))
GROUP BY window_start, window_end, region;
