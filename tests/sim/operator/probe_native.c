/* probe_native.c: probes that use the client library with its default timeouts. */
#include "tests/sim/operator/probes.h"

struct native_probe {
    struct sluice_producer *producer;
    struct sluice_reader *reader;
    struct sluice_subscription *subscription;
    bool in_flight;
    void *scratch;
    size_t scratch_size;
};

static const struct sluice_position horizon = {.kind = SLUICE_TRIM_HORIZON};

static void put_done(const struct sluice_put_result *r, void *user)
{
    struct probe *p = user;
    struct native_probe *state = p->state;
    state->in_flight = false;
    if (r->code == 0) {
        probe_acknowledged(p, r->offset);
    } else {
        probe_failed(p, "%s: %s", sluice_error_name(r->code), r->message);
    }
}

static void step_put(struct probe *p)
{
    struct native_probe *state = p->state;
    if (state->producer == NULL) {
        const struct sluice_producer_options o = {0};
        sluice_assert(sluice_producer_open(p->client, p->stream, &o, &state->producer) == 0);
    }
    if (!state->in_flight && probe_is_due(p)) {
        const struct sluice_record record = {.key = p->key,
                                             .key_len = strlen(p->key),
                                             .data = &p->value,
                                             .data_len = sizeof p->value};
        int code = sluice_producer_put(state->producer, &record, put_done, p);
        state->in_flight = code == 0;
        if (code != 0) {
            probe_failed(p, "%s", sluice_error_name(code));
        }
    }
}

static void report_end(struct probe *p, const struct sluice_read_end *end)
{
    if (p->transactional && end->code == 0) {
        p->ended = true;
        return;
    }
    operator_fail(p->op, ANOMALY_GAP, "%s of shard %u ended: %s: %s", p->kind->name, p->shard,
                  sluice_error_name(end->code), end->message);
}

static void records_read(struct sluice_reader *r, const struct sluice_records *batch, void *user)
{
    (void)r;
    for (size_t i = 0; i < batch->n; i++) {
        probe_received(user, batch->v[i].offset, batch->v[i].data, batch->v[i].data_len);
    }
}

static void reader_ended(struct sluice_reader *r, const struct sluice_read_end *end, void *user)
{
    (void)r;
    report_end(user, end);
}

static void step_read(struct probe *p)
{
    struct native_probe *state = p->state;
    const struct sluice_reader_options o = {
        .spread = p->shard > 0, .records = records_read, .ended = reader_ended, .user = p};
    if (state->reader == NULL) {
        sluice_assert(
            sluice_reader_open(p->client, p->stream, p->shard, &horizon, &o, &state->reader) == 0);
    }
}

static void records_pushed(struct sluice_subscription *s, struct sluice_pushed *pushed, void *user)
{
    (void)s;
    struct probe *p = user;
    struct native_probe *state = p->state;
    for (size_t at = 0; at < pushed->len;) {
        uint32_t len = get_u32(pushed->data + at + 4);
        struct batch_reader reader;
        struct batch_record record;
        sluice_assert(batch_reader_open(&reader, pushed->data + at, len, &state->scratch,
                                        &state->scratch_size, NULL) == 0);
        while (batch_reader_next(&reader, &record) == 1) {
            if (record.offset >= pushed->offset) {
                probe_received(p, record.offset, record.data, record.data_len);
            }
        }
        at += len;
    }
}

static void push_ended(struct sluice_subscription *s, const struct sluice_read_end *end, void *user)
{
    (void)s;
    report_end(user, end);
}

static void step_push(struct probe *p)
{
    struct native_probe *state = p->state;
    const uint32_t accepts = p->transactional ? BATCH_ACCEPTS_SPARSE : 0;
    const struct sluice_subscription_options o = {.consumer = p->stream,
                                                  .accepts = accepts,
                                                  .pushed = records_pushed,
                                                  .ended = push_ended,
                                                  .user = p};
    if (state->subscription == NULL) {
        sluice_assert(sluice_subscription_open(p->client, p->stream, p->shard, &horizon, &o,
                                               &state->subscription) == 0);
    }
}

const struct probe_kind probe_native_put = {"native put", false, sizeof(struct native_probe),
                                            step_put};
const struct probe_kind probe_native_read = {"native read", true, sizeof(struct native_probe),
                                             step_read};
const struct probe_kind probe_push = {"push", true, sizeof(struct native_probe), step_push};
