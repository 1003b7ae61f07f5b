/* topic_settings.h: changes of a stream's retention, cleanup policy and Kafka settings. Pure.
 *
 *   change = u64 retention_ms | u64 retention_bytes | u8 cleanup | u8 replace
 *            | tags to set | tags to remove, with empty values          (tags: map_resource.h) */
#ifndef SLUICE_TOPIC_SETTINGS_H
#define SLUICE_TOPIC_SETTINGS_H

#include "server/state/map_resource.h"

#define RETENTION_BYTES_UNLIMITED UINT64_MAX

/* A field that is 0 changes nothing. */
struct topic_change {
    uint64_t retention_ms;    /* RETENTION_MIN_MS to RETENTION_FOREVER_MS */
    uint64_t retention_bytes; /* or RETENTION_BYTES_UNLIMITED */
    uint8_t cleanup;          /* enum cleanup_policy, plus 1 */
    bool replace;             /* removes the settings that `set` does not have */
    struct map_tag *set, *unset;
    unsigned n_set, n_unset;
    char *strings; /* of a decoded change */
};

void topic_change_encode(const struct topic_change *t, struct out_buffer *out);
/* Errors are recorded in the cursor. Call topic_change_deinit() in any case. */
void topic_change_decode(struct topic_change *t, struct cursor *c);
/* Frees `set`, `unset` and `strings`. */
void topic_change_deinit(struct topic_change *t);
/* Applies the retention and the cleanup policy. The change's own retention takes precedence over
 * `hours`, of which 0 means unchanged. Returns true if the settings have changed. */
bool topic_change_apply(const struct topic_change *t, uint32_t hours, struct stream_settings *s);

/* Encode and decode these settings of a stream, for snapshots:
 *   u64 retention_ms | u64 retention_bytes | u8 cleanup | resource (map_resource.h) */
void topic_settings_encode(const struct map_stream *s, struct out_buffer *out);
void topic_settings_decode(struct map_stream *s, struct cursor *c);
/* Returns true if the stream has settings that feature level 12 does not have. */
bool topic_settings_are_used(const struct map_stream *s);

#endif
