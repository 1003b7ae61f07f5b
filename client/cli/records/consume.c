/* sluice consume: runs a consumer instance of an application. It prints the records of its share of
 * the shards, or passes them to a program. */
#include "client/cli/records/consume.h"

#include <signal.h>
#include <unistd.h>

#include "client/common/moment.h"

int64_t consume_convert_record(const struct sluice_consumer_shard *s,
                               const struct sluice_consumer_record *r, struct batch_record *v,
                               struct sluice_records *one)
{
    *v = (struct batch_record){.offset = r->offset,
                               .key = r->key,
                               .data = r->data,
                               .key_len = (uint32_t)r->key_len,
                               .data_len = (uint32_t)r->data_len};
    *one = (struct sluice_records){.shard = s->shard,
                                   .shard_created_s = s->created_s,
                                   .time_ms = r->time_ms,
                                   .n = 1,
                                   .v = v,
                                   .extras = r->extras};
    return r->subs > 1 ? (int64_t)r->sub : RECORDS_PLAIN;
}

/* ---- printing, by one thread at a time ---- */

void consume_abort(struct consume_context *m)
{
    if (!__atomic_exchange_n(&m->broken, true, __ATOMIC_RELAXED)) {
        kill(getpid(), SIGTERM); /* makes sluice_consumer_run() shut down cleanly */
    }
}

/* Returns true if the reader of standard output has exited. This is polled because an idle stream
 * causes no write that would fail. */
static bool is_output_closed(void *user)
{
    struct consume_context *m = user;
    bool closed = records_out_gone();
    if (closed) {
        __atomic_store_n(&m->broken, true, __ATOMIC_RELAXED);
    }
    return closed;
}

bool consume_find_base(const struct sluice_consumer_shard *s, struct kafka_base *storage,
                       const struct kafka_base **base)
{
    struct consume_context *m = s->user;
    const struct kafka_base_key id = {s->stream, s->shard, s->created_s};
    *base = m->kafka != NULL ? storage : NULL;
    if (m->kafka != NULL && !kafka_offsets_find(m->kafka, &id, storage)) {
        consume_abort(m);
        return false;
    }
    return true;
}

static int print_records(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r)
{
    struct consume_context *m = s->user;
    struct kafka_base storage;
    const struct kafka_base *base;
    struct strbuf decoded = {0};
    if (!consume_find_base(s, &storage, &base) ||
        (m->decoders != NULL && !consume_decode_batch(s, r, base, &decoded))) {
        return 1;
    }
    records_out_add_lines(&m->out, &decoded);
    for (size_t i = 0; i < r->n && decoded.len == 0 && !m->out.broken; i++) {
        struct batch_record v;
        struct sluice_records one;
        int64_t sub = consume_convert_record(s, &r->v[i], &v, &one);
        records_out_add(&m->out, &one, 0, sub, base);
    }
    strbuf_free(&decoded);
    if (!records_out_flush(&m->out)) {
        consume_abort(m);
        return 1;
    }
    return 0;
}

/* ---- the command ---- */

bool consume_parse_start(struct cli *c, struct sluice_position *start)
{
    Sluice__Position parsed = SLUICE__POSITION__INIT;
    if (!cli_start_position(c, &parsed)) {
        return false;
    }
    start->kind = parsed.kind == SLUICE__POSITION__KIND__AT_TIME  ? SLUICE_AT_TIME
                  : parsed.kind == SLUICE__POSITION__KIND__LATEST ? SLUICE_LATEST
                                                                  : SLUICE_TRIM_HORIZON;
    start->time_ms = parsed.time_ms;
    return true;
}

void consume_on_error(const char *text, void *user)
{
    const struct consume_context *m = user;
    if (!__atomic_load_n(&m->broken, __ATOMIC_RELAXED)) {
        cli_error("%s: %s", m->command, text);
    }
}

static void use_multilang(struct sluice_consumer_options *o)
{
    o->initialize = multilang_initialize;
    o->process_records = multilang_process;
    o->lease_lost = multilang_lost;
    o->shard_ended = multilang_ended;
    o->shutdown_requested = multilang_shutdown;
    o->checkpoints = SLUICE_CONSUMER_MANUAL;
}

static int run_consume(struct cli *c)
{
    struct consume_context m = {
        .command = "consume", .program = c->program, .application = c->words[0], .json = c->json};
    char worker[65] = "";
    struct sluice_client_options client = {.endpoints = c->endpoints};
    struct sluice_consumer_options o = {.application = c->words[0],
                                        .streams = c->words[1],
                                        .process_records =
                                            c->program != NULL ? lines_process : print_records,
                                        .trouble = consume_on_error,
                                        .user = &m,
                                        .sparse_batches = true,
                                        .push = cli_flag(c, "push"),
                                        .worker = cli_value(c, "worker"),
                                        .client = &client};
    const char *protocol = cli_value(c, "protocol"), *format = cli_value(c, "format");
    uint64_t threads, batch_max, gather_ms, shards;
    bool multilang = protocol != NULL && strcmp(protocol, "multilang") == 0;
    if (!cli_named(c, 0, "APPLICATION") || !cli_named(c, 1, "STREAM") ||
        !consume_parse_start(c, &o.start) || !cli_number(c, "parallel", 16, 1, 1000, &threads) ||
        !cli_number(c, "batch", 0, 1, UINT32_MAX, &batch_max) ||
        !cli_duration_in(c, "gather", 1, c->program != NULL && !multilang ? 1000 : 0, 0, 3600000,
                         &gather_ms) ||
        !cli_number(c, "shards", 0, 1, 1000, &shards)) {
        return CLI_USAGE;
    }
    if (protocol != NULL && !multilang && strcmp(protocol, "lines") != 0) {
        return cli_usage(c, "--protocol: expected lines or multilang, not '%s'", protocol);
    }
    if (format != NULL && strcmp(format, "data") != 0 && strcmp(format, "json") != 0) {
        return cli_usage(c, "--format: expected data or json, not '%s'", format);
    }
    if (multilang && c->program == NULL) {
        return cli_usage(c, "--protocol multilang requires a program: -- COMMAND ...");
    }
    if (multilang && (format != NULL || cli_flag(c, "kafka-offsets") || cli_flag(c, "decode"))) {
        return cli_usage(
            c, "--%s cannot be combined with --protocol multilang, which has its own format",
            format != NULL          ? "format"
            : cli_flag(c, "decode") ? "decode"
                                    : "kafka-offsets");
    }
    if (!child_program_exists(&m)) {
        return CLI_FAILED;
    }
    if (multilang) {
        use_multilang(&o);
    }
    if (o.worker == NULL && gethostname(worker, sizeof worker - 1) == 0) {
        o.worker = worker;
    }
    m.json = format != NULL ? strcmp(format, "json") == 0 : c->json;
    o.threads = c->program != NULL ? (unsigned)threads : 1;
    o.records_max = (uint32_t)batch_max;
    o.gather_ms = (uint32_t)gather_ms;
    o.leases_max = (uint32_t)shards;
    sluice_client_environment(&client);
    records_out_open(&m.out, m.json);
    m.kafka = kafka_offsets_open(c);
    m.decoders = consume_decoders_open(c);
    m.pipe = c->program == NULL ? consume_pipe_open(&o) : NULL;
    int code = sluice_consumer_run_until(&o, c->program == NULL ? is_output_closed : NULL);
    consume_pipe_close(m.pipe);
    consume_decoders_close(m.decoders);
    kafka_offsets_close(m.kafka);
    records_out_close(&m.out);
    return code == 0 && !m.broken ? CLI_DONE : CLI_FAILED;
}

const struct cli_command cli_consume_command = {
    "consume",
    NULL,
    "APPLICATION STREAM[,STREAM...] [-- COMMAND ...]",
    2,
    2,
    "Process records as a member of a consumer group. All instances with the same APPLICATION name "
    "share the shards, and each record is processed at least once. Without COMMAND, records are "
    "printed one per line. Otherwise, each batch from a shard is passed to the standard input of "
    "COMMAND, one record per line. Exit status 0 acknowledges the batch; any other status causes a "
    "retry. The command runs until you stop it.",
    {{"start", "POSITION",
      "where a new application starts: oldest (default), latest, or a time: " MOMENT_FORMS},
     {"format", "data|json", "output only the data (default), or a JSON object per record"},
     KAFKA_OFFSETS_OPTION,
     {"decode", NULL, "decode the records by their stream's formats, as get does"},
     {"protocol", "lines|multilang",
      "multilang: run COMMAND as an AWS MultiLangDaemon record processor, one per shard"},
     {"parallel", "N", "run COMMAND for up to N shards at a time (default 16)"},
     {"batch", "N", "maximum records per batch (default: up to 10000, fewer if COMMAND is slow)"},
     {"gather", "DURATION",
      "time to wait between consecutive batches from a shard (default 1s with COMMAND, otherwise "
      "0)"},
     {"shards", "N", "lease at most N shards (default 1000)"},
     {"push", NULL,
      "receive records by push, through a registered consumer that is created if necessary"},
     {"worker", "NAME", "name of this consumer instance in listings (default: the host name)"}},
    run_consume};
