/* requests.c: the list of requests as a table. */
#include "proto/requests.h"

#include "proto/base.h"
#include "proto/frame.h"
#include "sluice.pb-c.h"

static const struct request_info infos[] = {
#define X(name, number, name_text, request, answer, by, taker, needs, does) \
    [(number) / 2] = {#name_text, \
                      &sluice__##request##__descriptor, \
                      &sluice__##answer##__descriptor, \
                      REQUEST_##by, \
                      REQUEST_RIGHT_##needs, \
                      REQUEST_##does, \
                      sizeof #taker == sizeof "control" && #taker[0] == 'c' && #taker[3] == 't'},
    SLUICE_REQUESTS(X)
#undef X
};

#define X(name, number, name_text, request, answer, by, ...) \
    _Static_assert(REQUEST_##by == REQUEST_NODES || (number) <= FRAME_CLIENT_LAST, \
                   "FRAME_CLIENT_LAST is below " #name);
SLUICE_REQUESTS(X)
#undef X

const struct request_info *request_info(uint8_t kind)
{
    const struct request_info *r =
        kind % 2 == 0 && kind / 2u < ARRAY_LEN(infos) ? &infos[kind / 2] : NULL;
    return r != NULL && r->label != NULL ? r : NULL;
}

bool request_of_clients(uint8_t kind)
{
    const struct request_info *r = request_info(kind);
    return r != NULL && r->sender != REQUEST_NODES;
}
