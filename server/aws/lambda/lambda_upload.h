/* lambda_upload.h: writes a request's zip archive to the hidden stream of a function or layer, in
 * parts (proto/function.h), and then registers it with the controller. */
#ifndef SLUICE_LAMBDA_UPLOAD_H
#define SLUICE_LAMBDA_UPLOAD_H

#include "proto/function.h"
#include "server/aws/kinesis/kinesis_put.h"
#include "server/aws/lambda/lambda_impl.h"

/* Lives in the call's arena. It is the call's `user` whenever a callback runs. */
struct lambda_upload {
    struct call *call;
    Sluice__JobChange m; /* sent after the last part */
    Sluice__JobInfo job; /* of that change */
    Sluice__FunctionCode code;

    /* The remaining members are private. */
    uint8_t hash[FUNCTION_HASH];
    struct aws_text archive; /* points into the request body */
    size_t sent;
    /* the record being put, and its members Data and PartitionKey */
    struct aws_value record, members[2];
    struct put_slot slot;
    uint8_t *part; /* buffer of FUNCTION_PART_MAX bytes for the current part */
    void (*hashed)(struct lambda_upload *u);
    void (*done)(struct call *c, const struct sluice_result *r);
    struct env_job hashing;
    struct env_timer timer;
    uint64_t began_ms;
};

/* Validates the archive in `source`, the part of the request that has ZipFile. `u` must be zeroed.
 * Returns false if the call has failed. */
bool lambda_upload_init(struct lambda_upload *u, struct call *c, Sluice__JobKind kind,
                        const char *name, const struct aws_value *source);
/* Computes code.sha256, and then calls `next` unless the client has disconnected. */
void lambda_upload_hash(struct lambda_upload *u, void (*next)(struct lambda_upload *u));
/* Waits for the hidden stream, writes the archive and sends u->m. `done` gets the reply or the
 * first error. */
void lambda_upload_start(struct lambda_upload *u,
                         void (*done)(struct call *c, const struct sluice_result *r));

#endif
