/* firehose_lookup.c: finds deliveries in the lane's cluster map, and maps native errors to Firehose
 * exceptions. */
#include <stdio.h>

#include "proto/base.h"
#include "proto/aws_partition.h"
#include "proto/internal_stream.h"
#include "server/aws/firehose/firehose_impl.h"
#include "server/aws/kinesis/kinesis_impl.h"
#include "server/state/tag_text.h"

/* ---- jobs ---- */

const Sluice__JobInfo *firehose_delivery(struct call *c)
{
    struct aws_text name = aws_member_text(c->input, AWS_M_DeliveryStreamName);
    const Sluice__JobInfo *job = call_job(c, SLUICE__JOB_KIND__DELIVERY, name);
    if (job == NULL && !call_refresh(c)) {
        call_fail(c, AWS_E_ResourceNotFoundException, "Firehose %.*s under account %s not found.",
                  (int)name.n, name.p, c->account);
    }
    return job;
}

const struct map_stream *firehose_direct_stream(const struct call *c, const Sluice__JobInfo *job)
{
    const struct internal_name name = internal_stream_name(INTERNAL_DIRECT_PUTS, job->name);
    const struct map_stream *s = cluster_map_stream(c->k->lane->map, c->account, name.text);
    return s != NULL && stream_has_data(s) ? s : NULL;
}

void firehose_arn(const struct call *c, const char *name, char out[FIREHOSE_ARN_SIZE])
{
    const char *region = call_region(c);
    snprintf(out, FIREHOSE_ARN_SIZE, "arn:%s:firehose:%.64s:%s:deliverystream/%s",
             aws_partition(region), region, c->account, name);
}

/* ---- errors ---- */

static enum aws_error error_of(int code)
{
    switch (code) {
    case SLUICE_E_NOT_FOUND:
        return AWS_E_ResourceNotFoundException;
    case SLUICE_E_KEY_NOT_FOUND:
    case SLUICE_E_KEY_DISABLED:
    case SLUICE_E_KEY_STATE:
        return AWS_E_InvalidKMSResourceException;
    case SLUICE_E_REFUSED:
        return AWS_E_AccessDeniedException;
    default:
        return call_job_error(code);
    }
}

void firehose_error(struct call *c, const struct sluice_result *r)
{
    bool has_message = r->message != NULL && r->message[0] != '\0';
    enum aws_error e = error_of(r->code);
    /* On creation, the missing resource is a connection or a stream, not the delivery. */
    if (e == AWS_E_ResourceNotFoundException && c->op_number == AWS_FIREHOSE_CreateDeliveryStream) {
        e = AWS_E_InvalidArgumentException;
    }
    call_fail_text(c, e, has_message ? r->message : sluice_error_text(r->code));
}

void firehose_on_changed(struct call *c, const struct sluice_result *r)
{
    if (r->code != 0) {
        firehose_error(c, r);
    } else {
        call_reply_empty(c);
    }
}

/* ---- tags ---- */

bool firehose_tags(struct call *c, Sluice__Tag ***tags, size_t *n)
{
    const struct aws_value *v = aws_member(c->input, AWS_M_Tags);
    *n = v != NULL ? v->list.n : 0;
    if (*n == 0) {
        return true;
    }
    *tags = call_room(c, *n * sizeof **tags);
    Sluice__Tag *all = *tags != NULL ? call_room(c, *n * sizeof *all) : NULL;
    for (size_t i = 0; all != NULL && i < *n; i++) {
        sluice__tag__init(&all[i]);
        (*tags)[i] = &all[i];
        all[i].key = call_text(c, aws_member_text(&v->list.v[i], AWS_M_Key));
        all[i].value =
            all[i].key != NULL ? call_text(c, aws_member_text(&v->list.v[i], AWS_M_Value)) : NULL;
        if (all[i].value == NULL) {
            return false;
        }
        if (!tag_line_ok(all[i].key) || !tag_line_ok(all[i].value)) {
            call_fail(c, AWS_E_InvalidArgumentException, "The tag %.128s is not valid.",
                      all[i].key);
            return false;
        }
    }
    return all != NULL;
}
