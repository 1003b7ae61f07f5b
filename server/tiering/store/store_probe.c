/* store_probe.c: see store_probe.h. */
#include "server/tiering/store/store_probe.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/base.h"

enum { PROBE_BYTES = 8192, RANGE_FROM = 5000, RANGE_BYTES = 100 };
enum { OBJECT_A, OBJECT_B };
enum probe_step {
    STEP_READ_OTHER,
    STEP_PUT_A,
    STEP_PUT_B,
    STEP_READ_RANGE,
    STEP_LIST,
    STEP_LIST_END,
    STEP_DELETE,
    STEP_READ_DELETED
};

static const struct {
    int status;            /* the expected one */
    const char *operation; /* completes "cannot ..." */
    const char *defect;    /* describes a store that responds, but wrongly */
} steps[] = {
    [STEP_READ_OTHER] = {0, "read an object that another node wrote",
                         "an object that another node wrote has different bytes here"},
    [STEP_PUT_A] = {0, "write an object", ""},
    [STEP_PUT_B] = {0, "write an object", ""},
    [STEP_READ_RANGE] = {0, "read a range of an object",
                         "the store returns wrong bytes for a range of an object"},
    [STEP_LIST] = {0, "list objects", "the store does not list objects correctly from a name"},
    [STEP_LIST_END] = {0, "list objects", "the store does not list objects correctly from a name"},
    [STEP_DELETE] = {0, "delete an object", ""},
    [STEP_READ_DELETED] = {-ENOENT, "test that an object was deleted",
                           "the store still returns an object after deleting it"},
};

struct store_probe {
    struct store_probe_options o;
    enum probe_step step;
    struct object_request *request;
};

void store_probe_name(uint64_t nonce, uint32_t node, unsigned object, char out[OBJECT_NAME_MAX])
{
    snprintf(out, OBJECT_NAME_MAX, "probe/%016" PRIx64 "-%05" PRIu32 "-%c", nonce, node,
             object == OBJECT_A ? 'a' : 'b');
}

/* Returns a byte of a node's objects. The pattern has no short period, so a wrong range differs. */
static uint8_t compute_byte(uint64_t nonce, uint32_t node, size_t position)
{
    uint64_t x = (nonce + node + position * 65537) * 0x9e3779b97f4a7c15u;
    return (uint8_t)((x ^ x >> 29) * 0xbf58476d1ce4e5b9u >> 56);
}

static void fill_object(uint8_t *data, uint64_t nonce, uint32_t node)
{
    for (size_t i = 0; i < PROBE_BYTES; i++) {
        data[i] = compute_byte(nonce, node, i);
    }
}

static bool has_bytes(const struct store_probe *p, const struct object_request *r, uint32_t node,
                      size_t len)
{
    bool same = r->len == len;
    for (size_t i = 0; same && i < len; i++) {
        same = r->data[i] == compute_byte(p->o.nonce, node, r->offset + i);
    }
    return same;
}

static struct object_request *make_request(const struct store_probe *p)
{
    struct object_request *r = object_request_new(OBJECT_GET, "");
    bool second = p->step == STEP_PUT_B || p->step == STEP_LIST_END;
    store_probe_name(p->o.nonce, p->o.node, second ? OBJECT_B : OBJECT_A, r->name);
    r->len = PROBE_BYTES;
    switch (p->step) {
    case STEP_READ_OTHER:
        store_probe_name(p->o.nonce, p->o.writer, OBJECT_B, r->name);
        break;
    case STEP_PUT_A:
    case STEP_PUT_B:
        r->op = OBJECT_PUT;
        r->data = xmalloc(r->len);
        fill_object(r->data, p->o.nonce, p->o.node);
        break;
    case STEP_READ_RANGE:
        r->offset = RANGE_FROM;
        r->len = RANGE_BYTES;
        break;
    case STEP_LIST:
    case STEP_LIST_END:
        r->op = OBJECT_LIST;
        r->len = STORE_PROBE_OBJECTS;
        memcpy(r->after, r->name, sizeof r->after);
        r->name[strlen(r->name) - 1] = '\0';
        break;
    case STEP_DELETE:
        r->op = OBJECT_DELETE;
        r->entries = xcalloc(1, sizeof *r->entries);
        r->n_entries = 1;
        memcpy(r->entries[0].name, r->name, sizeof r->name);
        break;
    case STEP_READ_DELETED:
        break;
    }
    return r;
}

/* Validates the result of a request that has the expected status. */
static bool is_result_correct(const struct store_probe *p, const struct object_request *r)
{
    char name[OBJECT_NAME_MAX];
    switch (p->step) {
    case STEP_READ_OTHER:
        return has_bytes(p, r, p->o.writer, PROBE_BYTES);
    case STEP_READ_RANGE:
        return has_bytes(p, r, p->o.node, RANGE_BYTES);
    case STEP_LIST:
        store_probe_name(p->o.nonce, p->o.node, OBJECT_B, name);
        return r->n_entries == 1 && strcmp(r->entries[0].name, name) == 0 &&
               r->entries[0].bytes == PROBE_BYTES;
    case STEP_LIST_END:
        return r->n_entries == 0;
    default:
        return true;
    }
}

static void on_response(struct object_request *r)
{
    struct store_probe *p = r->user;
    char err[ERR_MAX] = "";
    if (r->status == -EEXIST) { /* the put was repeated, and later steps read both objects */
        r->status = 0;
    }
    if (r->status != 0 && r->status != steps[p->step].status) {
        err_set(err, "cannot %s%s: %s", steps[p->step].operation,
                p->step == STEP_READ_OTHER ? " (all nodes must share the store)" : "", r->error);
    } else if (r->status != steps[p->step].status || !is_result_correct(p, r)) {
        err_set(err, "%s", steps[p->step].defect);
    }
    object_request_free(r);
    if (err[0] == '\0' && p->o.node != 0 && p->step != STEP_READ_DELETED) {
        p->step++;
        p->request = make_request(p);
        object_store_submit(p->o.store, p->request, on_response, p);
        return;
    }
    const struct store_probe_options o = p->o;
    free(p);
    o.done(o.arg, err);
}

struct store_probe *store_probe_start(const struct store_probe_options *o)
{
    struct store_probe *p = xcalloc(1, sizeof *p);
    p->o = *o;
    p->step = o->writer != 0 ? STEP_READ_OTHER : STEP_PUT_A;
    p->request = make_request(p);
    object_store_submit(o->store, p->request, on_response, p);
    return p;
}

void store_probe_cancel(struct store_probe *p)
{
    if (p != NULL) {
        object_request_cancel(p->request);
        free(p);
    }
}
