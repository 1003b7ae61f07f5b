/* topic_settings.c: see topic_settings.h. */
#include "server/state/map/topic_settings.h"

#include <stdlib.h>

#include "proto/base.h"

enum { KINESIS_MIN_HOURS = 24, KINESIS_MAX_HOURS = 8760 };

void topic_change_encode(const struct topic_change *t, struct out_buffer *out)
{
    out_u64(out, t->retention_ms);
    out_u64(out, t->retention_bytes);
    out_u8(out, t->cleanup);
    out_u8(out, t->replace);
    map_tags_encode(t->set, t->n_set, out);
    map_tags_encode(t->unset, t->n_unset, out);
}

void topic_change_decode(struct topic_change *t, struct cursor *c)
{
    t->retention_ms = cursor_u64(c);
    t->retention_bytes = cursor_u64(c);
    t->cleanup = cursor_u8(c);
    t->replace = cursor_bool(c);
    c->bad |= (t->retention_ms != 0 && t->retention_ms < RETENTION_MIN_MS) ||
              t->retention_ms > RETENTION_FOREVER_MS || t->cleanup > CLEANUP_COMPACT_DELETE + 1;
    char *next = t->strings = xmalloc(c->left + 1); /* a NUL is shorter than a length */
    t->set = xcalloc(TAGS_MAX, sizeof *t->set);
    t->unset = xcalloc(TAGS_MAX, sizeof *t->unset);
    t->n_set = map_tags_decode(t->set, c, &next);
    t->n_unset = map_tags_decode(t->unset, c, &next);
}

void topic_change_deinit(struct topic_change *t)
{
    free(t->set);
    free(t->unset);
    free(t->strings);
    *t = (struct topic_change){0};
}

static uint32_t effective_hours(const struct stream_settings *s)
{
    return s->cleanup == CLEANUP_COMPACT
               ? RETENTION_FOREVER_HOURS
               : (uint32_t)((s->retention_ms + RETENTION_HOUR_MS - 1) / RETENTION_HOUR_MS);
}

bool topic_change_apply(const struct topic_change *t, uint32_t hours, struct stream_settings *s)
{
    const struct stream_settings old = *s;
    if (t->retention_ms != 0 || hours != 0) {
        s->retention_ms = retention_period_ms(t->retention_ms, hours);
    }
    if (t->retention_bytes != 0) {
        s->retention_bytes =
            t->retention_bytes != RETENTION_BYTES_UNLIMITED ? t->retention_bytes : 0;
    }
    if (t->cleanup != 0) {
        s->cleanup = (enum cleanup_policy)(t->cleanup - 1);
    }
    s->retention_hours = effective_hours(s);
    return s->retention_ms != old.retention_ms || s->retention_bytes != old.retention_bytes ||
           s->cleanup != old.cleanup;
}

void topic_settings_encode(const struct map_stream *s, struct out_buffer *out)
{
    out_u64(out, s->settings.retention_ms);
    out_u64(out, s->settings.retention_bytes);
    out_u8(out, (uint8_t)s->settings.cleanup);
    map_resource_encode(&s->configs, out);
}

void topic_settings_decode(struct map_stream *s, struct cursor *c)
{
    s->settings.retention_ms = cursor_u64(c);
    s->settings.retention_bytes = cursor_u64(c);
    s->settings.cleanup = cursor_u8(c);
    c->bad |= s->settings.cleanup > CLEANUP_COMPACT_DELETE ||
              s->settings.retention_hours != effective_hours(&s->settings);
    map_resource_decode(&s->configs, 0, c);
}

bool topic_settings_are_used(const struct map_stream *s)
{
    const struct stream_settings *x = &s->settings;
    return x->retention_ms % RETENTION_HOUR_MS != 0 || x->retention_hours < KINESIS_MIN_HOURS ||
           x->retention_hours > KINESIS_MAX_HOURS || x->retention_bytes != 0 ||
           x->cleanup != CLEANUP_DELETE || s->configs.n_tags > 0 || s->by_partition;
}
