/* Fuzzes the delegation prefix with which a front end identifies its user. A decoded delegation
 * must survive an encode and decode round trip. */
#include "fuzz.h"

#include "server/access/delegation.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t *copy = fuzz_copy(data, size);
    size_t len = delegation_length(copy, size);
    struct delegation d, again;
    sluice_assert(len <= size);
    struct session_policies *policies = session_policies_new(SESSION_POLICIES_MEMORY);
    struct access *a = access_make(NULL, NULL, &(struct access_cluster){"", "", false}, NULL);
    access_use_session_policies(a, policies);
    if (len > 0 && delegation_decode(&d, a, copy, len) == 0) {
        sluice_assert(d.caller.kind == CALLER_USER || d.caller.kind == CALLER_ANYONE);
        sluice_assert(d.caller.job[0] == '\0' && d.caller.ticket_until_ms == 0);
        uint8_t *encoded = delegation_encode(&d, a, &len);
        sluice_assert(delegation_length(encoded, len) == len);
        sluice_assert(delegation_decode(&again, a, encoded, len) == 0);
        sluice_assert(strcmp(again.caller.user, d.caller.user) == 0);
        sluice_assert(strcmp(again.resource, d.resource) == 0);
        free(encoded);
    }
    access_unref(a);
    session_policies_free(policies);
    free(copy);
    return 0;
}
