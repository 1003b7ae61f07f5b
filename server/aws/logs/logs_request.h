/* logs_request.h: the state and helpers that all CloudWatch Logs operations share.
 *
 * An operation is a chain of callbacks that ends with exactly one logs_reply() or logs_fail*().
 * No callback runs after that, or after the client has disconnected. A helper that returns false or
 * NULL has sent the response. */
#ifndef SLUICE_LOGS_REQUEST_H
#define SLUICE_LOGS_REQUEST_H

#include <jansson.h>

#include "proto/quota_kinds.h"
#include "server/aws/endpoint/service.h"
#include "server/state/map/map_log_group.h"

struct logs_request;
typedef void (*logs_callback)(struct logs_request *q, const struct sluice_result *r);

enum logs_subject {
    LOGS_ON_ACCOUNT,
    LOGS_ON_NEW_GROUP, /* the group need not exist */
    LOGS_ON_GROUP,
    LOGS_ON_STREAM
};

struct logs_operation {
    void (*run)(struct logs_request *q);
    enum logs_subject subject;
    const char *required; /* a member that is required in addition to the names; may be NULL */
    int64_t limit_max;    /* of the member `limit`, and its default */
};

struct logs_request {
    struct call *call;
    const struct logs_operation *operation;
    json_t *input; /* NULL once the request has ended */
    char action[RIGHTS_ACTION_MAX];
    char group[LOG_NAME_MAX + 1];
    const char *stream; /* with LOGS_ON_STREAM; otherwise "" */
    struct log_group_streams hidden;
    uint8_t events_id[16];
    uint64_t created_ms; /* of the group */
    uint32_t retention_days;
    struct env_timer pause; /* while the group is being created */
    unsigned pauses;
    json_t *output; /* the response, initially an empty object */
    logs_callback then;
    void *state;                             /* the operation's; it is freed at the end */
    void (*cleanup)(struct logs_request *q); /* runs before that; may be NULL */
};

/* ---- logs_request.c ---- */

/* Handles a call: validates and authorizes it, finds its group, and runs its operation. */
void logs_handle(struct call *c, char *body, size_t n);
/* Sends q->output. */
void logs_reply(struct logs_request *q);
void logs_fail(struct logs_request *q, const char *exception, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
#define logs_fail_invalid(q, ...) logs_fail(q, "InvalidParameterException", __VA_ARGS__)
void logs_fail_token(struct logs_request *q);
/* Fails with the exception for a native error code. */
void logs_fail_native(struct logs_request *q, int code, const char *message);
/* Returns false, with the request failed, if the caller's byte quota is used up. */
bool logs_check_quota(struct logs_request *q, enum quota_kind direction);
void logs_charge_quota(const struct logs_request *q, enum quota_kind direction, uint64_t bytes);
/* Sends a request to a shard. `then` also receives errors. */
void logs_call_shard(struct logs_request *q, enum frame_kind kind, const ProtobufCMessage *m,
                     const struct sluice_call_options *o, logs_callback then);
/* Sends a request to the group's index. Reads see all acknowledged writes. */
void logs_call_index(struct logs_request *q, Sluice__Items *m, logs_callback then);
/* Resolves a position in the group's events. */
void logs_call_position(struct logs_request *q, Sluice__Position *m, logs_callback then);
/* Returns the reply of a successful request. */
const void *logs_get_reply(struct logs_request *q, const struct sluice_result *r);
/* Returns a new JSON string with the ARN of a group, followed by the two suffixes. */
json_t *logs_format_arn(const struct logs_request *q, const char *group, const char *suffix,
                        const char *stream);

/* ---- logs_input.c ---- */

/* Validates the types and limits of the input's members, and sets q->group and q->stream. */
bool logs_parse_input(struct logs_request *q);
/* Extracts the name from a group's name or ARN. Returns false, without a response, if that is not
 * a group of the caller's account and region. */
bool logs_parse_identifier(const struct logs_request *q, const char *identifier,
                           char name[LOG_NAME_MAX + 1]);
/* Return a validated member. A missing string is "". */
const char *logs_get_string(const struct logs_request *q, const char *member);
int64_t logs_get_integer(const struct logs_request *q, const char *member, int64_t otherwise);
bool logs_get_boolean(const struct logs_request *q, const char *member);
size_t logs_get_limit(const struct logs_request *q);

/* The position of a listing: its last entry. */
struct logs_cursor {
    uint64_t time_ms;
    char name[LOG_NAME_MAX + 1];
};
/* Parses the input's nextToken. Without one, the name is empty. */
bool logs_parse_cursor(struct logs_request *q, struct logs_cursor *out);
/* Sets the response's nextToken. */
void logs_write_cursor(struct logs_request *q, uint64_t time_ms, const char *name);

/* ---- logs_streams.c ---- */

/* Reads the item of q->stream. `then` passes its result to logs_get_stream(). */
void logs_load_stream(struct logs_request *q, logs_callback then);
/* Returns the item, which is valid during the callback. */
const Sluice__Item *logs_get_stream(struct logs_request *q, const struct sluice_result *r);
/* Writes the item of q->stream if it has this version; 0 means that it must not exist. */
void logs_write_stream(struct logs_request *q, const Sluice__LogStreamItem *stream,
                       uint64_t version, logs_callback then);

/* ---- logs_read.c ---- */

/* Returns a new JSON string with `prefix` and the 56 digits that identify an offset. */
json_t *logs_format_position(const struct logs_request *q, const char *prefix, uint64_t offset);

/* ---- operations ---- */

extern const struct logs_operation logs_associate_key, logs_create_group, logs_create_stream,
    logs_delete_group, logs_delete_retention, logs_delete_stream, logs_describe_groups,
    logs_describe_streams, logs_disassociate_key, logs_filter_events, logs_get_events,
    logs_list_groups, logs_list_tags, logs_protect_group, logs_put_events, logs_put_retention,
    logs_tag, logs_untag_group, logs_untag_resource;

#endif
