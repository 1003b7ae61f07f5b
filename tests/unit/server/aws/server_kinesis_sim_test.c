/* The Kinesis endpoint of a simulated node, whose clock can be played forward: what names nothing, iterators that expire, and the 5 minutes of SubscribeToShard. */
#include "tests/unit/server/aws/server_endpoint_fixture.h"

#include "proto/seqno.h"

static void open_alone(struct world *w)
{
    w->tune = endpoint;
    world_open(w, 1);
    create_stream(w, 0, "s", 1);
}

STORY(shards_that_are_none)
{
    open_alone(w);
    static const char *const nonsense[] = {"nonsense", "shardId-", "shardId-x", "shardId-1x", "shardId-2147483648", "-1-2"};
    for (unsigned i = 0; i < ARRAY_LEN(nonsense); i++) {
        char body[256], words[256];
        snprintf(body, sizeof body, "{\"StreamName\":\"s\",\"ShardId\":\"%s\",\"ShardIteratorType\":\"LATEST\"}", nonsense[i]);
        snprintf(words, sizeof words, "Could not find shard %s in stream s under account 000000000000.\"", nonsense[i]);
        const char *answer = call(w, 400, "GetShardIterator", body);
        CHECK(strstr(answer, "ResourceNotFoundException") != NULL && strstr(answer, words) != NULL);
    }
    const char *answer = call(w, 400, "GetShardIterator", "{\"StreamName\":\"s\",\"ShardId\":\"9\",\"ShardIteratorType\":\"LATEST\"}");
    CHECK(strstr(answer, "Shard shardId-000000000009 in stream s under account 000000000000 does not exist\"") != NULL);
    call(w, 200, "GetShardIterator", "{\"StreamName\":\"s\",\"ShardId\":\"0\",\"ShardIteratorType\":\"LATEST\"}");
}

#define NAMED "{\"StreamName\":\"s\","
#define ARN(region, rest) "arn:aws:kinesis:" region ":000000000000:stream/" rest

/* What is refused, and the words that name the cause. */
STORY(refusals_name_the_cause)
{
    open_alone(w);
    char future[2][SEQNO_TEXT_MAX], orderings[2][256];
    uint64_t now_s = env_wall_ms(w->env) / 1000;
    seqno_format(&(struct seqno){.shard_created_s = now_s - 5, .time_s = now_s + 60}, future[0]);
    seqno_format(&(struct seqno){.shard_created_s = now_s + 60, .shard = 5, .time_s = 0}, future[1]);
    for (unsigned i = 0; i < 2; i++) {
        snprintf(orderings[i], sizeof orderings[i], NAMED "\"PartitionKey\":\"k\",\"Data\":\"\",\"SequenceNumberForOrdering\":\"%s\"}", future[i]);
    }
    call(w, 200, "SplitShard", NAMED "\"ShardToSplit\":\"0\",\"NewStartingHashKey\":\"1000\"}");
    run_ms(w, 10000);
    const struct { const char *operation, *body, *error, *words; } refused[] = {
        {"SplitShard", NAMED "\"ShardToSplit\":\"7\",\"NewStartingHashKey\":\"9\"}", "ResourceNotFoundException", "Could not find shard shardId-000000000007 in stream s under account 000000000000."},
        {"MergeShards", NAMED "\"ShardToMerge\":\"1\",\"AdjacentShardToMerge\":\"x-8\"}", "ResourceNotFoundException", "Could not find shard shardId-000000000008 in stream s"},
        {"SplitShard", NAMED "\"ShardToSplit\":\"0\",\"NewStartingHashKey\":\"9\"}", "InvalidArgumentException", "Shard shardId-000000000000 in stream s under account 000000000000 has already been merged or split"},
        {"AddTagsToStream", NAMED "\"Tags\":{\"a\":\"a\\tb\"}}", "InvalidArgumentException", "Some tags contain invalid characters"},
        {"AddTagsToStream", NAMED "\"Tags\":{\"a\\n\":\"b\"}}", "InvalidArgumentException", "Some tags contain invalid characters"},
        {"PutRecord", orderings[0], "InvalidArgumentException", "used in PutRecord on stream s under account 000000000000 is invalid."},
        {"PutRecord", orderings[1], "InvalidArgumentException", "used in PutRecord on stream s under account 000000000000 is invalid."},
        {"DescribeStream", NAMED "\"StreamARN\":\"" ARN("eu-west-1", "s") "\"}", "ResourceNotFoundException", "StreamARN names region eu-west-1, and this endpoint is of region us-east-1."},
        {"DescribeStreamConsumer", "{\"ConsumerARN\":\"" ARN("eu-west-1", "s/consumer/c:1") "\"}", "ResourceNotFoundException", "ConsumerARN names region eu-west-1"},
        {"CreateQueue", "{\"QueueName\":\"q\"}", "UnsupportedOperationException", "CreateQueue is not supported"},
        {"UpdateQueueRecordsVisibility", "{}", "UnsupportedOperationException", "UpdateQueueRecordsVisibility is not supported"},
    };
    unsigned right = 0;
    for (unsigned i = 0; i < ARRAY_LEN(refused); i++) {
        const char *answer = call_ended(w, 0, refused[i].operation, refused[i].body)->answer;
        if (strncmp(answer, "HTTP/1.1 400 ", 13) == 0 && strstr(answer, refused[i].error) != NULL && strstr(answer, refused[i].words) != NULL) {
            right++;
        } else {
            fprintf(stderr, "%s %s: %s\n", refused[i].operation, refused[i].body, answer);
        }
    }
    CHECK(right == ARRAY_LEN(refused));
    CHECK(strcmp(call(w, 200, "ListQueues", "{}"), "{\"QueueSummaries\":[]}") == 0);
}

/* Programs ask a stream on demand how its records are distributed; of others it is not told. */
STORY(distribution_is_told)
{
    open_alone(w);
    call(w, 200, "CreateStream", "{\"StreamName\":\"d\",\"StreamModeDetails\":{\"StreamMode\":\"ON_DEMAND\"}}");
    CHECK(strstr(call(w, 200, "DescribeStreamSummary", "{\"StreamName\":\"d\"}"), "\"RecordDistributionStrategy\":\"USER_PARTITION_KEY\"") != NULL);
    CHECK(strstr(call(w, 200, "DescribeStreamSummary", "{\"StreamName\":\"s\"}"), "RecordDistributionStrategy") == NULL);
}

static bool summary_has(struct world *w, const char *text)
{
    return strstr(call(w, 200, "DescribeStreamSummary", "{\"StreamName\":\"d\"}"), text) != NULL;
}

/* Warm throughput: the stream is UPDATING until there are shards for all of it, and what is told as current can be had. A provisioned stream has none. */
STORY(warm_throughput_is_told_when_it_is_there)
{
    open_alone(w);
    call(w, 400, "CreateStream", "{\"StreamName\":\"d\",\"ShardCount\":1,\"WarmThroughputMiBps\":6}");
    call(w, 200, "CreateStream", "{\"StreamName\":\"d\",\"StreamModeDetails\":{\"StreamMode\":\"ON_DEMAND\"},\"WarmThroughputMiBps\":6}");
    CHECK(summary_has(w, "\"StreamStatus\":\"ACTIVE\"") && summary_has(w, "\"OpenShardCount\":6") && summary_has(w, "{\"TargetMiBps\":6,\"CurrentMiBps\":6}"));
    CHECK(strstr(call(w, 400, "UpdateStreamWarmThroughput", "{\"StreamName\":\"d\",\"WarmThroughputMiBps\":10001}"), "LimitExceededException") != NULL);
    CHECK(strstr(call(w, 200, "UpdateStreamWarmThroughput", "{\"StreamName\":\"d\",\"WarmThroughputMiBps\":20}"), "{\"TargetMiBps\":20,\"CurrentMiBps\":6}") != NULL);
    unsigned updating = 0;
    for (; updating < 1000 && summary_has(w, "\"StreamStatus\":\"UPDATING\""); updating++) {
        run_ms(w, 20);
    }
    CHECK(updating > 0 && summary_has(w, "\"StreamStatus\":\"ACTIVE\"") && summary_has(w, "{\"TargetMiBps\":20,\"CurrentMiBps\":20}"));
    call(w, 200, "UpdateStreamMode", "{\"StreamARN\":\"" ARN("us-east-1", "d") "\",\"StreamModeDetails\":{\"StreamMode\":\"PROVISIONED\"}}");
    CHECK(!summary_has(w, "WarmThroughput") && summary_has(w, "\"OpenShardCount\":20"));
    call(w, 200, "UpdateStreamMode", "{\"StreamARN\":\"" ARN("us-east-1", "d") "\",\"StreamModeDetails\":{\"StreamMode\":\"ON_DEMAND\"}}");
    CHECK(!summary_has(w, "WarmThroughput"));
}

static void wide_shards(struct settings *s, unsigned node)
{
    endpoint(s, node);
    s->shard_bytes_per_s = 2 << 20;
}

/* Shards that take more make up the same throughput with fewer. */
STORY(warm_throughput_goes_by_what_shards_take)
{
    w->tune = wide_shards;
    world_open(w, 1);
    run_ms(w, 2000);
    call(w, 200, "CreateStream", "{\"StreamName\":\"d\",\"StreamModeDetails\":{\"StreamMode\":\"ON_DEMAND\"}}");
    call(w, 200, "UpdateStreamWarmThroughput", "{\"StreamName\":\"d\",\"WarmThroughputMiBps\":20}");
    run_ms(w, 20000);
    CHECK(summary_has(w, "\"StreamStatus\":\"ACTIVE\"") && summary_has(w, "\"OpenShardCount\":10") && summary_has(w, "{\"TargetMiBps\":20,\"CurrentMiBps\":20}"));
}

/* How many records a shard has, from its beginning. */
static unsigned count_records(struct world *w, const char *stream, unsigned shard)
{
    char body[1200], at[1024];
    snprintf(body, sizeof body, "{\"StreamName\":\"%s\",\"ShardId\":\"%u\",\"ShardIteratorType\":\"TRIM_HORIZON\"}", stream, shard);
    member(call(w, 200, "GetShardIterator", body), "ShardIterator", at);
    unsigned n = 0, before;
    do {
        before = n;
        snprintf(body, sizeof body, "{\"ShardIterator\":\"%s\",\"Limit\":100}", at);
        const char *answer = call(w, 200, "GetRecords", body);
        for (const char *r = answer; (r = strstr(r, "\"SequenceNumber\"")) != NULL; r++) {
            n++;
        }
        member(answer, "NextShardIterator", at);
    } while (n > before);
    return n;
}

/* Distribution AUTO: a thousand records of one key fill four shards evenly, and a call's go there in blocks. Keys may be missing, and what wants an order is refused. */
STORY(auto_fills_shards_evenly)
{
    open_alone(w);
    static const char mode[] = "\"StreamModeDetails\":{\"StreamMode\":\"%s\"},\"RecordDistributionStrategy\":\"AUTO\"";
    char body[8000], text[200];
    snprintf(text, sizeof text, mode, "PROVISIONED");
    snprintf(body, sizeof body, "{\"StreamName\":\"p\",\"ShardCount\":1,%s}", text);
    CHECK(strstr(call(w, 400, "CreateStream", body), "InvalidArgumentException") != NULL);
    snprintf(text, sizeof text, mode, "ON_DEMAND");
    snprintf(body, sizeof body, "{\"StreamName\":\"a\",%s}", text);
    call(w, 200, "CreateStream", body);
    CHECK(strstr(call(w, 200, "DescribeStreamSummary", "{\"StreamName\":\"a\"}"), "\"RecordDistributionStrategy\":\"AUTO\"") != NULL);
    for (unsigned i = 0; i < 10; i++) {
        size_t n = (size_t)snprintf(body, sizeof body, "{\"StreamName\":\"a\",\"Records\":[");
        for (unsigned k = 0; k < 100; k++) {
            n += (size_t)snprintf(body + n, sizeof body - n, "%s{\"Data\":\"eA==\",\"PartitionKey\":\"k\",\"ExplicitHashKey\":\"0\"}", k > 0 ? "," : "");
        }
        snprintf(body + n, sizeof body - n, "]}");
        CHECK(strstr(call(w, 200, "PutRecords", body), "\"FailedRecordCount\":0") != NULL);
    }
    for (unsigned s = 0; s < 4; s++) {
        CHECK(count_records(w, "a", s) == 250);
    }
    char shards[4][1024];
    for (unsigned i = 0; i < 4; i++) {
        member(call(w, 200, "PutRecord", "{\"StreamName\":\"a\",\"Data\":\"eA==\"}"), "ShardId", shards[i]);
        CHECK(i == 0 || strcmp(shards[i], shards[i - 1]) != 0);
    }
    CHECK(count_records(w, "a", 0) == 251);
    CHECK(strstr(call(w, 400, "PutRecord", "{\"StreamName\":\"a\",\"Data\":\"eA==\",\"SequenceNumberForOrdering\":\"0\"}"), "InvalidArgumentException") != NULL);
}

/* The change counts from the next record on, through each node. A provisioned stream cannot have it. */
STORY(distribution_changes)
{
    w->tune = endpoint;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    static const char *const change = "UpdateStreamRecordDistributionStrategy", *const keyless = "{\"StreamName\":\"d\",\"Data\":\"eA==\"}";
    CHECK(strstr(call(w, 400, change, "{\"StreamARN\":\"" ARN("us-east-1", "s") "\",\"RecordDistributionStrategy\":\"AUTO\"}"), "InvalidArgumentException") != NULL);
    call(w, 200, "CreateStream", "{\"StreamName\":\"d\",\"StreamModeDetails\":{\"StreamMode\":\"ON_DEMAND\"}}");
    CHECK(strstr(call(w, 400, "PutRecord", keyless), "Value null at 'partitionKey'") != NULL);
    call(w, 200, change, "{\"StreamARN\":\"" ARN("us-east-1", "d") "\",\"RecordDistributionStrategy\":\"AUTO\"}");
    for (unsigned i = 0; i < 3; i++) {
        call_at(w, i, 200, "PutRecord", keyless);
    }
    call(w, 200, change, "{\"StreamARN\":\"" ARN("us-east-1", "d") "\",\"RecordDistributionStrategy\":\"USER_PARTITION_KEY\"}");
    CHECK(strstr(call(w, 400, "PutRecord", keyless), "Value null at 'partitionKey'") != NULL);
    char first[1024], next[1024];
    member(call(w, 200, "PutRecord", "{\"StreamName\":\"d\",\"Data\":\"eA==\",\"PartitionKey\":\"k\"}"), "ShardId", first);
    for (unsigned i = 0; i < 4; i++) {
        member(call(w, 200, "PutRecord", "{\"StreamName\":\"d\",\"Data\":\"eA==\",\"PartitionKey\":\"k\"}"), "ShardId", next);
        CHECK(strcmp(first, next) == 0);
    }
}

static void limited(struct settings *s, unsigned node)
{
    endpoint(s, node);
    snprintf(s->limits, sizeof s->limits, "kinesis");
}

/* Some rates are a stream's, whoever asks and however it is named; a page has at most as many things as AWS gives. */
STORY(rates_and_pages_of_streams)
{
    w->tune = limited;
    world_open(w, 1);
    create_stream(w, 0, "s", 1);
    create_stream(w, 0, "t", 1);
    unsigned n = 0;
    while (n < 100 && strncmp(call_ended(w, 0, "ListStreamConsumers", "{\"StreamARN\":\"" ARN("us-east-1", "s") "\"}")->answer, "HTTP/1.1 200 ", 13) == 0) {
        n++;
    }
    CHECK(n >= 10 && n < 20);
    CHECK(strstr(call(w, 400, "ListStreamConsumers", "{\"StreamARN\":\"" ARN("us-east-1", "s") "\"}"), "Rate exceeded for stream s under account 000000000000.") != NULL);
    call(w, 200, "ListStreamConsumers", "{\"StreamARN\":\"" ARN("us-east-1", "t") "\"}");
    call(w, 200, "CreateStream", "{\"StreamName\":\"many\",\"ShardCount\":101}");
    char token[1024], next[1200];
    member(call(w, 200, "ListShards", "{\"StreamName\":\"many\",\"MaxResults\":100}"), "NextToken", token); /* which names the stream, too */
    snprintf(next, sizeof next, "{\"NextToken\":\"%s\"}", token);
    CHECK(strstr(call(w, 200, "ListShards", next), "shardId-000000000100") != NULL);
    CHECK(strstr(call(w, 400, "ListShards", "{\"NextToken\":\"AAAA\"}"), "InvalidArgumentException") != NULL);
    const char *answer = call(w, 200, "DescribeStream", "{\"StreamName\":\"many\",\"Limit\":10000}");
    CHECK(strstr(answer, "shardId-000000000099") != NULL && strstr(answer, "shardId-000000000100") == NULL && strstr(answer, "\"HasMoreShards\":true") != NULL);
}

/* How many records come from a position on. */
static unsigned records_from(struct world *w, const char *type, const char *number)
{
    char body[1200], iterator[1024];
    snprintf(body, sizeof body, "{\"StreamName\":\"s\",\"ShardId\":\"0\",\"ShardIteratorType\":\"%s\",\"StartingSequenceNumber\":\"%s\"}", type, number);
    member(call(w, 200, "GetShardIterator", body), "ShardIterator", iterator);
    snprintf(body, sizeof body, "{\"ShardIterator\":\"%s\"}", iterator);
    const char *answer = call(w, 200, "GetRecords", body);
    unsigned n = 0;
    while ((answer = strstr(answer, "\"PartitionKey\"")) != NULL) {
        n++;
        answer++;
    }
    return n;
}

/* The same as records_from() over the two other ways to read: the native position, and SubscribeToShard. */
static bool all_begin_at(struct world *w, const char *type, const char *number, unsigned offset, unsigned end)
{
    bool after = strcmp(type, "AFTER_SEQUENCE_NUMBER") == 0;
    struct answer a = position(dial(w, leader(w)), after ? SLUICE__POSITION__KIND__AFTER_SEQUENCE : SLUICE__POSITION__KIND__AT_SEQUENCE, number);
    char arn[1024], body[2400];
    snprintf(body, sizeof body, "{\"StreamARN\":\"arn:aws:kinesis:us-east-1:000000000000:stream/s\",\"ConsumerName\":\"c%llu\"}", (unsigned long long)now_ms(w));
    member(call(w, 200, "RegisterStreamConsumer", body), "ConsumerARN", arn);
    snprintf(body, sizeof body, "{\"ConsumerARN\":\"%s\",\"ShardId\":\"0\",\"StartingPosition\":{\"Type\":\"%s\",\"SequenceNumber\":\"%s\"}}", arn, type, number);
    struct call *c = call_begin(w, 0, "SubscribeToShard", body);
    run_ms(w, 500);
    unsigned pushed = 0;
    for (size_t i = 0; i + 14 < c->n; i++) {
        pushed += memcmp(c->answer + i, "\"PartitionKey\"", 14) == 0;
    }
    return records_from(w, type, number) == end - offset && a.code == 0 && a.offset == offset && pushed == end - offset;
}

/* A shard's start lies before its first record, however quickly that came: "after" it is everything. So it is after the start that older versions told. */
STORY(starts_lie_before_records)
{
    open_alone(w);
    char start[1024], first[1024], old[SEQNO_TEXT_MAX];
    struct seqno number;
    member(call(w, 200, "ListShards", "{\"StreamName\":\"s\"}"), "StartingSequenceNumber", start);
    CHECK(all_begin_at(w, "AFTER_SEQUENCE_NUMBER", start, 0, 0) && all_begin_at(w, "AT_SEQUENCE_NUMBER", start, 0, 0));
    member(call(w, 200, "PutRecord", "{\"StreamName\":\"s\",\"PartitionKey\":\"k\",\"Data\":\"\"}"), "SequenceNumber", first);
    put_some(w, 2);
    CHECK(seqno_compare_text(start, first) < 0);
    CHECK(all_begin_at(w, "AFTER_SEQUENCE_NUMBER", start, 0, 3) && all_begin_at(w, "AT_SEQUENCE_NUMBER", start, 0, 3));
    CHECK(all_begin_at(w, "AFTER_SEQUENCE_NUMBER", first, 1, 3) && all_begin_at(w, "AT_SEQUENCE_NUMBER", first, 0, 3));
    CHECK(seqno_parse(start, &number));
    number.time_s = number.shard_created_s;
    seqno_format(&number, old);
    CHECK(strcmp(old, first) != 0 && all_begin_at(w, "AFTER_SEQUENCE_NUMBER", old, 0, 3));
}

static void as_before(struct settings *s, unsigned node)
{
    endpoint(s, node);
    s->test_features = 4;
}

/* In a shard that an older version made, the first record may have the very number that was told as the start: it is read twice rather than lost. */
STORY(starts_that_are_records)
{
    w->tune = as_before;
    world_open(w, 1);
    char first[1024];
    do {
        run_ms(w, 1);
    } while (env_wall_ms(w->env) % 1000 > 100); /* the second has just begun */
    call(w, 200, "CreateStream", "{\"StreamName\":\"s\",\"ShardCount\":1}");
    member(call(w, 200, "PutRecord", "{\"StreamName\":\"s\",\"PartitionKey\":\"k\",\"Data\":\"\"}"), "SequenceNumber", first);
    struct seqno number;
    CHECK(seqno_parse(first, &number) && number.time_s == number.shard_created_s);
    CHECK(records_from(w, "AFTER_SEQUENCE_NUMBER", first) == 1);
}

/* A call with DryRun is checked like any other, and then nothing is done. */
STORY(dry_runs_do_nothing)
{
    open_alone(w);
    char arn[1024], iterator[1024], body[4096];
    member(call(w, 200, "RegisterStreamConsumer", "{\"StreamARN\":\"arn:aws:kinesis:us-east-1:000000000000:stream/s\",\"ConsumerName\":\"c\"}"), "ConsumerARN", arn);
    member(call(w, 200, "GetShardIterator", "{\"StreamName\":\"s\",\"ShardId\":\"0\",\"ShardIteratorType\":\"TRIM_HORIZON\"}"), "ShardIterator", iterator);
    const struct { const char *operation, *good, *bad, *error; } calls[] = {
        {"PutRecord", "\"StreamName\":\"s\",\"PartitionKey\":\"k\",\"Data\":\"\"", "\"StreamName\":\"s\",\"PartitionKey\":\"k\",\"Data\":\"\",\"SequenceNumberForOrdering\":\"1\"", "InvalidArgumentException"},
        {"PutRecords", "\"StreamName\":\"s\",\"Records\":[{\"PartitionKey\":\"k\",\"Data\":\"\"}]", "\"StreamName\":\"t\",\"Records\":[{\"PartitionKey\":\"k\",\"Data\":\"\"}]", "ResourceNotFoundException"},
        {"GetRecords", "\"ShardIterator\":\"%s\"", "\"ShardIterator\":\"AAAA\"", "InvalidArgumentException"},
        {"GetShardIterator", "\"StreamName\":\"s\",\"ShardId\":\"0\",\"ShardIteratorType\":\"LATEST\"", "\"StreamName\":\"s\",\"ShardId\":\"1\",\"ShardIteratorType\":\"LATEST\"", "ResourceNotFoundException"},
        {"SubscribeToShard", "\"ConsumerARN\":\"%s\",\"ShardId\":\"0\",\"StartingPosition\":{\"Type\":\"LATEST\"}", "\"ConsumerARN\":\"%s\",\"ShardId\":\"0\",\"StartingPosition\":{\"Type\":\"AT_TIMESTAMP\"}", "InvalidArgumentException"},
    };
    for (unsigned i = 0; i < ARRAY_LEN(calls); i++) {
        for (unsigned good = 0; good < 2; good++) {
            char members[2048];
            const char *form = good ? calls[i].good : calls[i].bad, *at = strstr(form, "%s");
            snprintf(members, sizeof members, "%.*s%s%s", at != NULL ? (int)(at - form) : (int)strlen(form), form, at == NULL ? "" : i == 2 ? iterator : arn, at != NULL ? at + 2 : "");
            snprintf(body, sizeof body, "{%s,\"DryRun\":true}", members);
            CHECK(strstr(call(w, 400, calls[i].operation, body), good ? "DryRunOperationException" : calls[i].error) != NULL);
        }
    }
    struct answer a = position(dial(w, leader(w)), SLUICE__POSITION__KIND__LATEST, "");
    CHECK(a.code == 0 && a.offset == 0);
}

static void get(struct world *w, unsigned status, const char *iterator, char out[2048])
{
    char body[1200];
    snprintf(body, sizeof body, "{\"ShardIterator\":\"%s\"}", iterator);
    snprintf(out, 2048, "%s", call(w, status, "GetRecords", body));
}

/* Good for five minutes, and each call gives one that is good for five more. */
STORY(iterators_expire)
{
    open_alone(w);
    char first[1024], next[1024], answer[2048];
    member(call(w, 200, "GetShardIterator", "{\"StreamName\":\"s\",\"ShardId\":\"0\",\"ShardIteratorType\":\"TRIM_HORIZON\"}"), "ShardIterator", first);
    run_ms(w, 295000);
    get(w, 200, first, answer);
    member(answer, "NextShardIterator", next);
    run_ms(w, 10000);
    get(w, 400, first, answer);
    CHECK(strstr(answer, "ExpiredIteratorException") != NULL && strstr(answer, "Iterator expired. The iterator was created at time ") != NULL &&
          strstr(answer, "further in the future than the tolerated delay of 300000 milliseconds.") != NULL);
    get(w, 200, next, answer);
    run_ms(w, 305000);
    get(w, 400, next, answer);
    CHECK(strstr(answer, "ExpiredIteratorException") != NULL);
}

static unsigned count(const struct call *c, const char *words)
{
    unsigned n = 0;
    for (size_t i = 0; i + strlen(words) <= c->n; i++) {
        n += memcmp(c->answer + i, words, strlen(words)) == 0;
    }
    return n;
}

/* An idle subscription has an event at least every 5 s and a clean end after 5 minutes; the next one goes on at its last number. */
STORY(subscriptions_end)
{
    open_alone(w);
    char arn[1024], body[2400];
    member(call(w, 200, "RegisterStreamConsumer", "{\"StreamARN\":\"arn:aws:kinesis:us-east-1:000000000000:stream/s\",\"ConsumerName\":\"c\"}"), "ConsumerARN", arn);
    run_ms(w, 1000);
    snprintf(body, sizeof body, "{\"ConsumerARN\":\"%s\",\"ShardId\":\"shardId-000000000000\",\"StartingPosition\":{\"Type\":\"LATEST\"}}", arn);
    struct call *c = call_begin(w, 0, "SubscribeToShard", body);
    uint64_t began = now_ms(w);
    unsigned events = 0;
    while (!c->ended && now_ms(w) - began < 320000) {
        run_ms(w, 5000);
        unsigned seen = count(c, "SubscribeToShardEvent");
        CHECK(seen > events || c->ended || count(c, "\r\n0\r\n\r\n") == 1);
        events = seen;
    }
    uint64_t lasted = now_ms(w) - began;
    CHECK(c->ended && lasted >= 300000 && lasted <= 306000);
    CHECK(strncmp(c->answer, "HTTP/1.1 200 ", 13) == 0 && count(c, "initial-response") == 1 && count(c, "exception") == 0 && count(c, "\r\n0\r\n\r\n") == 1);
    char number[1024] = "";
    for (size_t i = 0; i + 40 < c->n; i++) {
        if (memcmp(c->answer + i, "\"ContinuationSequenceNumber\":\"", 30) == 0) {
            member(c->answer + i, "ContinuationSequenceNumber", number);
        }
    }
    put_some(w, 1);
    snprintf(body, sizeof body, "{\"ConsumerARN\":\"%s\",\"ShardId\":\"shardId-000000000000\",\"StartingPosition\":{\"Type\":\"AFTER_SEQUENCE_NUMBER\",\"SequenceNumber\":\"%s\"}}", arn, number);
    c = call_begin(w, 0, "SubscribeToShard", body);
    run_ms(w, 500);
    CHECK(count(c, "\"PartitionKey\":\"key\"") == 1);
}

/* What was changed through one node is what the next change, through another one, begins with. */
STORY(metrics_over_nodes)
{
    w->tune = endpoint;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    run_ms(w, 1000);
    for (unsigned i = 0; i < 30; i++) {
        const char *answer = call_at(w, i % 3, 200, "EnableEnhancedMonitoring", "{\"StreamName\":\"s\",\"ShardLevelMetrics\":[\"IncomingBytes\"]}");
        CHECK(strstr(answer, "\"CurrentShardLevelMetrics\":[]") != NULL && strstr(answer, "\"DesiredShardLevelMetrics\":[\"IncomingBytes\"]") != NULL);
        answer = call_at(w, (i + 1) % 3, 200, "DisableEnhancedMonitoring", "{\"StreamName\":\"s\",\"ShardLevelMetrics\":[\"ALL\"]}");
        CHECK(strstr(answer, "\"CurrentShardLevelMetrics\":[\"IncomingBytes\"]") != NULL && strstr(answer, "\"DesiredShardLevelMetrics\":[]") != NULL);
    }
}

static bool leads_controller(const struct world *w, unsigned node)
{
    struct controller_stats stats;
    controller_stats(w->nodes[node].node->controller, &stats);
    return stats.is_leader;
}

/* A stream is made while a node's disk takes so long for each sync; *slow is that node, which does not lead the controller. */
static void create_behind(struct world *w, uint64_t sync_ms, unsigned *slow)
{
    w->tune = endpoint;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    *slow = leads_controller(w, 0) ? 1 : 0;
    const struct sim_disk disk = {.sync_ns = {sync_ms * MS, sync_ms * MS}, .write_ns = {10000, 50000}, .read_ns = {10000, 50000}};
    sim_host_set_disk(w->nodes[*slow].host, &disk);
    call_at(w, (*slow + 1) % 3, 200, "CreateStream", "{\"StreamName\":\"new\",\"ShardCount\":1}");
}

static struct call *ask_for_new(struct world *w, unsigned node)
{
    return call_begin(w, node, "GetShardIterator", "{\"StreamName\":\"new\",\"ShardId\":\"0\",\"ShardIteratorType\":\"TRIM_HORIZON\"}");
}

/* A node that cannot keep up with what the controller decides does not know a new stream for long. It says so; it does not say that there is none. */
STORY(behind_is_not_without)
{
    unsigned slow;
    create_behind(w, 20000, &slow);
    struct call *calls[40]; /* more than ask the controller at a time */
    for (unsigned i = 0; i < ARRAY_LEN(calls); i++) {
        calls[i] = ask_for_new(w, slow);
    }
    run_ms(w, 5000);
    for (unsigned i = 0; i < ARRAY_LEN(calls); i++) {
        CHECK(calls[i]->ended && strncmp(calls[i]->answer, "HTTP/1.1 503 ", 13) == 0 && count(calls[i], "ServiceUnavailable") == 1);
    }
}

/* A node that has only heard of its beginning so far asks whether it is there by now. */
STORY(half_known_is_not_without)
{
    unsigned slow;
    create_behind(w, 700, &slow);
    char iterator[1024], get_records[1200];
    member(call_at(w, (slow + 1) % 3, 200, "GetShardIterator", "{\"StreamName\":\"new\",\"ShardId\":\"0\",\"ShardIteratorType\":\"TRIM_HORIZON\"}"), "ShardIterator", iterator);
    snprintf(get_records, sizeof get_records, "{\"ShardIterator\":\"%s\"}", iterator);
    struct call *calls[200];
    for (unsigned i = 0; i < ARRAY_LEN(calls); i++) {
        calls[i] = i % 2 == 0 ? ask_for_new(w, slow) : call_begin(w, slow, "GetRecords", get_records);
        run_ms(w, 50);
    }
    run_ms(w, 5000);
    for (unsigned i = 0; i < ARRAY_LEN(calls); i++) {
        CHECK(calls[i]->ended && count(calls[i], "ResourceNotFoundException") == 0);
    }
    CHECK(strncmp(calls[ARRAY_LEN(calls) - 1]->answer, "HTTP/1.1 200 ", 13) == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(behind_is_not_without), cmocka_unit_test(half_known_is_not_without), cmocka_unit_test(shards_that_are_none), cmocka_unit_test(iterators_expire), cmocka_unit_test(starts_lie_before_records), cmocka_unit_test(starts_that_are_records), cmocka_unit_test(dry_runs_do_nothing), cmocka_unit_test(refusals_name_the_cause), cmocka_unit_test(distribution_is_told), cmocka_unit_test(warm_throughput_is_told_when_it_is_there), cmocka_unit_test(warm_throughput_goes_by_what_shards_take), cmocka_unit_test(auto_fills_shards_evenly), cmocka_unit_test(distribution_changes), cmocka_unit_test(rates_and_pages_of_streams), cmocka_unit_test(subscriptions_end), cmocka_unit_test(metrics_over_nodes)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
