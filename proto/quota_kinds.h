/* quota_kinds.h: what a quota limits, and for whom. */
#ifndef SLUICE_PROTO_QUOTA_KINDS_H
#define SLUICE_PROTO_QUOTA_KINDS_H

#include <stdint.h>

/* In the order of the fields of the message QuotaValues. */
enum quota_kind {
    QUOTA_BYTES_IN,    /* per second and node */
    QUOTA_BYTES_OUT,   /* per second and node */
    QUOTA_CONNECTIONS, /* per node */
    QUOTA_SHARDS,
    QUOTA_STORED_BYTES,
    QUOTA_KINDS
};
/* With the numbers of QuotaScope. */
enum quota_scope { QUOTA_OF_USER, QUOTA_OF_ACCOUNT, QUOTA_USER_DEFAULT, QUOTA_ACCOUNT_DEFAULT };

#define QUOTA_VALUE_MAX (1ull << 53) /* exact in JSON and in Kafka's doubles */
#define QUOTA_RATE_MAX (1ull << 40)
#define QUOTA_UNLIMITED UINT64_MAX /* overrides a default; -1 in messages */

struct quota_values {
    uint64_t of[QUOTA_KINDS];
};

static inline uint64_t quota_kind_max(enum quota_kind kind)
{
    return kind <= QUOTA_BYTES_OUT ? QUOTA_RATE_MAX : QUOTA_VALUE_MAX;
}

#endif
