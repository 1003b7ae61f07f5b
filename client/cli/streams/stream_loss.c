/* stream_loss.c: see stream_loss.h. */
#include "client/cli/streams/stream_loss.h"

#include <inttypes.h>
#include <stdlib.h>

#include "client/cli/streams/stream_compaction.h"
#include "client/cli/streams/stream_topic.h"
#include "proto/retention.h"

enum { QUERY_TIMEOUT_MS = 3000, FAILURES_MAX = 3, DIGITS_SIZE = 32 };

static const char *group_digits(uint64_t n, char text[DIGITS_SIZE])
{
    char *at = text + DIGITS_SIZE - 1;
    *at = '\0';
    for (unsigned i = 0; i == 0 || n > 0; i++, n /= 10) {
        if (i > 0 && i % 3 == 0) {
            *--at = ',';
        }
        *--at = (char)('0' + n % 10);
    }
    return at;
}

int stream_loss_describe(struct cli *c, const char *name, Sluice__StreamReply **reply)
{
    const struct sluice_call_options o = {.timeout_ms = QUERY_TIMEOUT_MS};
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.name = (char *)(uintptr_t)name;
    int code = cli_ask(c, FRAME_STREAM_DESCRIBE, &m.base, &o, reply, NULL, 0);
    if (code == 0 && (*reply)->stream == NULL) {
        cli_free(*reply);
        *reply = NULL;
        return SLUICE_E_PROTOCOL;
    }
    return code;
}

const char *stream_loss_text(const struct stream_loss *loss, char text[LOSS_COUNT_MAX])
{
    char digits[DIGITS_SIZE];
    uint64_t n = loss->records + loss->compacted;
    if (loss->partial && n == 0) {
        return "an unknown number of records";
    }
    const char *qualifier = loss->partial ? "at least " : loss->estimated ? "about " : "";
    snprintf(text, LOSS_COUNT_MAX, "%s%s record%s", qualifier, group_digits(n, digits),
             n == 1 ? "" : "s");
    return text;
}

uint64_t stream_loss_count_compacted(struct cli *c, const Sluice__StreamInfo *s)
{
    json_t *status = stream_compaction_status(c, s);
    uint64_t n = (uint64_t)json_integer_value(json_object_get(status, "records"));
    json_decref(status);
    return n;
}

/* ---- retention ---- */

bool retention_is_lower(const struct retention_limits *old, const struct retention_limits *next)
{
    return next->ms < old->ms || next->bytes < old->bytes;
}

/* Returns the setting by which test clusters divide every retention period. */
static uint64_t fetch_time_scale(struct cli *c)
{
    const Sluice__Empty m = SLUICE__EMPTY__INIT;
    const struct sluice_call_options o = {.timeout_ms = QUERY_TIMEOUT_MS};
    Sluice__ConfigReply *r;
    uint64_t scale = 1;
    if (cli_ask(c, FRAME_CONFIG_LIST, &m.base, &o, &r, NULL, 0) != 0) {
        return scale;
    }
    for (size_t i = 0; r->config != NULL && i < r->config->n_settings; i++) {
        const Sluice__ClusterSetting *s = r->config->settings[i];
        if (strcmp(s->name, "time-scale") == 0 && !cli_parse_number(s->value, &scale)) {
            scale = 1;
        }
    }
    cli_free(r);
    return max_u64(scale, 1);
}

/* Returns true if the shard fills the size limit, which empties its partition's older shards. */
static bool count_shard(const Sluice__PositionReply *p, uint64_t max_bytes, bool superseded,
                        struct stream_loss *loss)
{
    uint64_t total = p->end_offset - min_u64(p->first_offset, p->end_offset);
    uint64_t expired = superseded ? total : p->offset - min_u64(p->first_offset, p->offset);
    bool full = p->stored_bytes > max_bytes;
    uint64_t excess =
        full ? (uint64_t)((double)total * (1 - (double)max_bytes / (double)p->stored_bytes)) : 0;
    loss->total += total;
    loss->records += max_u64(expired, excess);
    loss->estimated = loss->estimated || excess > expired;
    return full || superseded;
}

static struct stream_loss count_expiring(struct cli *c, const Sluice__StreamInfo *s,
                                         const struct retention_limits *next)
{
    struct stream_loss loss = {0};
    Sluice__Position m = SLUICE__POSITION__INIT;
    m.log_only = m.uncommitted = true;
    if (next->ms < RETENTION_FOREVER_MS) {
        uint64_t age_ms = next->ms / fetch_time_scale(c), now = env_wall_ms(c->env);
        m.kind = SLUICE__POSITION__KIND__AT_TIME;
        m.time_ms = now - min_u64(age_ms, now - 1);
    }
    bool *full = xcalloc((size_t)s->partitions + 1, sizeof *full);
    unsigned failures = 0;
    for (size_t i = s->n_shards; i-- > 0 && failures < FAILURES_MAX;) { /* children first */
        m.shard = s->shards[i]->shard;
        const struct sluice_call_options o = {
            .stream = s->name, .shard = m.shard, .timeout_ms = QUERY_TIMEOUT_MS};
        Sluice__PositionReply *p;
        if (cli_ask(c, FRAME_POSITION, &m.base, &o, &p, NULL, 0) != 0) {
            failures++;
            continue;
        }
        uint32_t partition = (uint32_t)min_u64(s->shards[i]->partition, s->partitions);
        full[partition] = count_shard(p, next->bytes, full[partition], &loss);
        cli_free(p);
    }
    free(full);
    loss.partial = failures > 0;
    return loss;
}

const char *stream_loss_of_retention(struct cli *c, const Sluice__StreamInfo *s, const char *title,
                                     const struct retention_limits *next, char text[LOSS_TEXT_MAX],
                                     bool *deletes_now)
{
    const struct stream_loss loss = count_expiring(c, s, next);
    uint64_t compacted = stream_loss_count_compacted(c, s);
    char count[LOSS_COUNT_MAX], digits[DIGITS_SIZE], period[STREAM_PERIOD_MAX];
    char size[UNITS_TEXT_MAX];
    bool sized = next->bytes != UINT64_MAX;
    int n = snprintf(text, LOSS_TEXT_MAX, "Keeping records %s%s%s%s deletes %s of %.600s now",
                     stream_period_text(next->ms, period), sized ? " and up to " : "",
                     sized ? units_format_size(next->bytes, size) : "",
                     sized && s->partitions > 1 ? " per partition" : "",
                     stream_loss_text(&loss, count), title);
    if (!loss.partial) {
        n += snprintf(text + n, LOSS_TEXT_MAX - (size_t)n, ", out of %s",
                      group_digits(loss.total, digits));
    }
    if (compacted > 0) {
        n += snprintf(text + n, LOSS_TEXT_MAX - (size_t)n, ", and up to %s compacted ones",
                      group_digits(compacted, digits));
    }
    snprintf(text + n, LOSS_TEXT_MAX - (size_t)n, ".");
    *deletes_now = loss.partial || loss.records + compacted > 0;
    return loss.partial || loss.total + compacted > 0 ? text : NULL;
}

/* ---- deletion ---- */

const char *stream_loss_of_deletion(struct cli *c, Sluice__StreamInfo *s, const char *title,
                                    char text[LOSS_TEXT_MAX])
{
    struct stream_loss loss = {.partial = true};
    char count[LOSS_COUNT_MAX];
    if (s != NULL) {
        cli_ask_ends(c, s);
        loss.partial = !cli_records(s, &loss.records);
        loss.compacted = stream_loss_count_compacted(c, s);
    }
    if (loss.compacted > 0) { /* only some nodes include those in a shard's count */
        const struct retention_limits none = {.ms = RETENTION_FOREVER_MS, .bytes = UINT64_MAX};
        loss.records = count_expiring(c, s, &none).total;
    }
    snprintf(text, LOSS_TEXT_MAX, "This deletes %s with %s.", title,
             stream_loss_text(&loss, count));
    return loss.partial || loss.records + loss.compacted > 0 ? text : NULL;
}
