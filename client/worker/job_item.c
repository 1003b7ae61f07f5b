/* job_item.c: single items with text, which all workers of a job share. See job.h. */
#include "client/worker/worker.h"

#include "proto/base.h"

static ProtobufCBinaryData text_bytes(const char *text)
{
    return (ProtobufCBinaryData){.data = (uint8_t *)(uintptr_t)text, .len = strlen(text)};
}

char *job_item_load(struct job *j, const char *key, uint64_t *version)
{
    ProtobufCBinaryData get = text_bytes(key);
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.get = &get;
    m.n_get = 1;
    m.fresh = true;
    Sluice__ItemsReply *r = job_items_request(j, &m);
    if (r == NULL) {
        return NULL;
    }
    const Sluice__Item *item = r->n_items > 0 ? r->items[0] : NULL;
    size_t len = item != NULL ? item->value.len : 0;
    char *text = xcalloc(len + 1, 1);
    if (len > 0) {
        memcpy(text, item->value.data, len);
    }
    *version = item != NULL ? item->version : 0;
    sluice__items_reply__free_unpacked(r, NULL);
    return text;
}

enum job_item_result job_item_save(struct job *j, const char *key, const char *text,
                                   uint64_t version)
{
    Sluice__Items__Write w = SLUICE__ITEMS__WRITE__INIT, *list[] = {&w};
    w.key = text_bytes(key);
    w.value = text_bytes(text);
    w.expected = version;
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.writes = list;
    m.n_writes = 1;
    Sluice__ItemsReply *r = job_items_request(j, &m);
    if (r == NULL) {
        return JOB_ITEM_FAILED;
    }
    bool conflict = r->conflict;
    sluice__items_reply__free_unpacked(r, NULL);
    return conflict ? JOB_ITEM_CONFLICT : JOB_ITEM_SAVED;
}
