/* destination_http.c: deliveries that post batches to an endpoint, as Firehose does. */
#include "proto/job_check.h"
#include "proto/jobs/destination.h"

enum { ATTRIBUTES_MAX = 50 };

static const struct job_option options[] = {
    {"gzip", NULL, "compress the requests with gzip", "delivery.http.gzip", .type = &job_type_flag},
    {"attributes", "NAME=VALUE,...", "common attributes to send with each request",
     "delivery.http.attributes", .type = &job_type_pairs},
    {"endpoint-name", "NAME", "name of the endpoint in the Firehose API", "delivery.http.name",
     .type = &job_type_string, .flags = JOB_OPTION_API_ONLY},
    {0},
};

static bool check_http(const Sluice__Delivery *d, char err[ERR_MAX])
{
    const Sluice__DeliveryHttp *h = d->http;
    if (h != NULL && h->n_attributes > ATTRIBUTES_MAX) {
        return err_fail(err, "there are %zu common attributes; the limit is %d", h->n_attributes,
                        ATTRIBUTES_MAX);
    }
    for (size_t i = 0; h != NULL && i < h->n_attributes; i++) {
        if (!job_text_ok("an attribute's name", h->attributes[i]->key, 256, err) ||
            !job_text_ok("an attribute's value", h->attributes[i]->value, 1024, err)) {
            return false;
        }
    }
    return true;
}

const struct job_destination destination_http = {
    .kind = SLUICE__CONNECTION__KIND__HTTP,
    .noun = "http",
    .title = "HTTP endpoints",
    .target = {"to", "http", "send requests to the URL in the connection's address",
               "delivery.http", "", .type = &destination_type_plain},
    .options = options,
    .ignored_options = "rotate id copy-options staging staging-connection compression format "
                       "partition error-prefix",
    .check = check_http,
    .address = DESTINATION_URL,
    .url_has_secret = true,
};
