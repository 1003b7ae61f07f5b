/* work_call.c: runs a function call that a node has dispatched to this worker. */
#include "client/worker/work_impl.h"
#include "proto/crc32c.h"

enum { WAIT_MS = 50000 /* maximum wait for a free process of the function */ };

static bool is_withdrawn(void *user)
{
    return work_is_cancelled(user);
}

/* The worker's shutdown does not cancel a running call; only its caller does. */
static bool is_cancelled(void *user)
{
    return atomic_load(&((const struct work_task *)user)->cancelled);
}

void work_call_run(struct work_task *t)
{
    const Sluice__Invoke *invoke = t->m->invoke;
    struct function_result *a = &t->function;
    const struct function_call call = {
        .account = t->m->account,
        .name = invoke->function,
        .updated_ms = t->m->updated_ms,
        .event = t->payload,
        .len = t->len,
        .client_context = invoke->client_context[0] != '\0' ? invoke->client_context : NULL,
        .tail = invoke->tail,
        .wait_ms = WAIT_MS,
        .withdrawn = is_withdrawn,
        .cancelled = is_cancelled,
        .user = t};
    function_call(&call, a);
    if (a->outcome == FUNCTION_UNAVAILABLE) {
        work_set_error(t, SLUICE_E_REFUSED, "%s", a->err);
        return;
    }
    if (a->outcome == FUNCTION_INTERRUPTED) {
        work_set_error(t, SLUICE_E_TIMEOUT,
                       "the call was interrupted: %s. The function may have done its work", a->err);
        return;
    }
    const char *error = a->outcome == FUNCTION_RETURNED ? "" : a->handled ? "Handled" : "Unhandled";
    sluice__invoke_reply__init(&t->invoke);
    t->invoke.error = (char *)(uintptr_t)error;
    t->invoke.version = a->version;
    t->invoke.published = a->published;
    t->invoke.crc = crc32c(0, a->payload, a->len);
    t->invoke.tail = (ProtobufCBinaryData){a->tail_len, (uint8_t *)(uintptr_t)a->tail};
    t->done.invoke = &t->invoke;
    t->reply_payload = a->payload;
    t->reply_payload_len = a->len;
}
