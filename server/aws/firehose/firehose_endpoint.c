/* firehose_endpoint.c: compares the server that a request names with the default connection, to
 * which the records would go. No message quotes the connection, which the caller may not see. */
#include "server/aws/firehose/firehose_impl.h"
#include "server/control/jobs/job_endpoint.h"
#include "server/control/jobs/job_lookup.h"

static struct text_span get_member(const struct aws_value *v, enum aws_member_id id)
{
    const struct aws_text text = aws_member_text(v, id);
    return (struct text_span){text.p, text.n};
}

bool destination_check_endpoint(struct call *c, const struct aws_value *v,
                                const Sluice__JobInfo *stored, const Sluice__Delivery *d)
{
    bool uses_default =
        d->to == SLUICE__CONNECTION__KIND__OPENSEARCH || d->to == SLUICE__CONNECTION__KIND__ICEBERG;
    Sluice__Connection *x =
        uses_default ? job_read_destination(c->k->lane->map, c->account, stored, d) : NULL;
    const struct job_endpoint named = {
        .cluster = get_member(v, AWS_M_ClusterEndpoint),
        .collection = get_member(v, AWS_M_CollectionEndpoint),
        .domain = get_member(v, AWS_M_DomainARN),
        .catalog = get_member(aws_member(v, AWS_M_CatalogConfiguration), AWS_M_CatalogARN)};
    const char *member = x != NULL ? job_endpoint_find_contradiction(&named, x) : NULL;
    if (member != NULL) {
        call_fail(c, AWS_E_InvalidArgumentException,
                  "%s names another server or catalog than the connection '%s', which would "
                  "receive the records. Specify that of the connection, or choose another "
                  "connection with 'sluice connection update NAME --default'.",
                  member, x->name);
    }
    sluice__connection__free_unpacked(x, NULL);
    return member == NULL;
}
