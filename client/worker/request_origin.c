/* request_origin.c: see request_origin.h. */
#include "client/worker/request_origin.h"

#include <microhttpd.h>
#include <string.h>

static enum MHD_Result add_header(void *request, enum MHD_ValueKind kind, const char *name,
                                  size_t name_len, const char *value, size_t value_len)
{
    (void)kind;
    origin_request_add_header(request, (struct origin_span){name, name_len},
                              (struct origin_span){value, value_len});
    return MHD_YES;
}

struct origin_request request_origin_read(struct MHD_Connection *c, const char *method)
{
    struct origin_request request = {.method = {method, strlen(method)}};
    MHD_get_connection_values_n(c, MHD_HEADER_KIND, add_header, &request);
    return request;
}
