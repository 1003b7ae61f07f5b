/* error_reason.c: see error_reason.h. */
#include "proto/error_reason.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/util/str.h"

int error_reason_code(enum sluice_reason reason)
{
    static const int codes[] = {
#define X(name, value, code, text) [value] = SLUICE_E_##code,
        SLUICE_REASONS(X)
#undef X
    };
    return (size_t)reason < ARRAY_LEN(codes) ? codes[reason] : 0;
}

enum sluice_reason error_reason_for(int code, enum sluice_reason earlier)
{
    int refined = error_reason_code(earlier);
    return code != 0 && (refined == 0 || refined == code) ? earlier : SLUICE_REASON_NONE;
}

/* Parses "offsets FIRST to LAST". Returns the offset after them, or 0. */
static uint64_t parse_loss_end(const char *message)
{
    const char *range = strstr(message, " offsets ");
    const char *to = range != NULL ? strstr(range, " to ") : NULL;
    return to != NULL ? strtoull(to + strlen(" to "), NULL, 10) + 1 : 0;
}

static enum sluice_reason recognize_message(int code, const char *message, uint64_t *number)
{
    static const struct {
        enum sluice_reason reason;
        const char *phrase;
    } phrases[] = {
        {SLUICE_REASON_SHARE_EXCEEDED, "would exceed their share of the pool"},
        {SLUICE_REASON_SHARD_QUOTA, "the shard quota"},
        {SLUICE_REASON_STORAGE_QUOTA, "the storage quota"},
        {SLUICE_REASON_POINT_LATE, "the backup does not have the records yet"},
        {SLUICE_REASON_STORE_MOVING, "the store has not moved yet"},
        {SLUICE_REASON_NODES_ONLY, "only nodes of the cluster"},
    };
    for (size_t i = 0; i < ARRAY_LEN(phrases); i++) {
        if (code == error_reason_code(phrases[i].reason) &&
            strstr(message, phrases[i].phrase) != NULL) {
            return phrases[i].reason;
        }
    }
    *number = code == SLUICE_E_CORRUPT ? parse_loss_end(message) : 0;
    if (*number != 0) {
        return SLUICE_REASON_RECORDS_LOST;
    }
    bool is_taken = message[0] == '\0' || strstr(message, "already exists") != NULL ||
                    strstr(message, "already has") != NULL;
    return code == SLUICE_E_EXISTS && !is_taken ? SLUICE_REASON_OBSTRUCTED : SLUICE_REASON_OTHER;
}

enum sluice_reason error_get_reason(const Sluice__Error *e, uint64_t *number)
{
    uint64_t found = e != NULL ? e->number : 0;
    enum sluice_reason reason = e == NULL ? SLUICE_REASON_NONE
                                : e->reason != 0
                                    ? (enum sluice_reason)e->reason
                                    : recognize_message((int)e->code, e->message, &found);
    if (number != NULL) {
        *number = found;
    }
    return reason;
}

static enum sluice_reason choose_reason(uint32_t sent, const char *text, const char *phrase,
                                        enum sluice_reason meaning)
{
    return sent != 0                      ? (enum sluice_reason)sent
           : strstr(text, phrase) != NULL ? meaning
                                          : SLUICE_REASON_OTHER;
}

enum sluice_reason error_get_damage_reason(const Sluice__StoreDamage *damage)
{
    return choose_reason(damage->reason, damage->problem, "at the restore",
                         SLUICE_REASON_FOUND_AT_RESTORE);
}

enum sluice_reason error_get_node_reason(const Sluice__StoreNode *node)
{
    return choose_reason(node->reason, node->error, "what their restore has lost is unknown",
                         SLUICE_REASON_LOSSES_UNKNOWN);
}

bool error_is_functions_off(const Sluice__JobState *state)
{
    return strcmp(state->reason, JOB_FUNCTIONS_OFF) == 0;
}

bool error_point_precedes_change(const Sluice__RestorePoint *point)
{
    return str_has_prefix(point->reason, "before");
}
