/* job_versions.c: stores recent versions of a job's settings as items of its application, with the
 * key "j/v/" + version. A worker can thus finish its predecessor's batch with the original
 * settings, even if the job has changed since. */
#include "client/worker/worker.h"

#include <stdio.h>
#include <stdlib.h>

#include "proto/base.h"
#include "proto/job_items.h"
#include "proto/message.h"

enum { VERSIONS_MAX = 16, KEY_BYTES = 12 };
static const uint8_t prefix[JOB_ITEM_PREFIX_LEN] = JOB_VERSION_PREFIX;

const Sluice__JobInfo *job_version(const struct job *j, uint64_t version)
{
    for (size_t i = 0; i < j->n_versions; i++) {
        if (j->versions[i]->version == version) {
            return j->versions[i];
        }
    }
    return NULL;
}

void job_versions_free(struct job *j)
{
    for (size_t i = 0; i < j->n_versions; i++) {
        sluice__job_info__free_unpacked(j->versions[i], NULL);
    }
    free(j->versions);
    j->versions = NULL;
    j->n_versions = 0;
}

static bool delete_oldest_version(struct job *j, const Sluice__ItemsReply *r)
{
    Sluice__Items__Write w = SLUICE__ITEMS__WRITE__INIT, *list[] = {&w};
    Sluice__Items m = SLUICE__ITEMS__INIT;
    w.key = r->items[0]->key;
    w.remove = w.any = true;
    m.writes = list;
    m.n_writes = 1;
    Sluice__ItemsReply *done = job_items_request(j, &m);
    bool deleted = done != NULL;
    sluice__items_reply__free_unpacked(done, NULL);
    return deleted;
}

bool job_versions_load(struct job *j, const Sluice__JobInfo *now)
{
    uint8_t key[KEY_BYTES];
    memcpy(key, prefix, sizeof prefix);
    put_u64(key + sizeof prefix, __builtin_bswap64(now->version));
    Sluice__Items__Write w = SLUICE__ITEMS__WRITE__INIT, *list[] = {&w};
    w.key = (ProtobufCBinaryData){.data = key, .len = sizeof key};
    w.value.data = message_pack(&now->base, &w.value.len);
    w.any = true;
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.writes = list;
    m.n_writes = 1;
    m.prefix = (ProtobufCBinaryData){.data = (uint8_t *)(uintptr_t)prefix, .len = sizeof prefix};
    m.limit = VERSIONS_MAX + 1;
    Sluice__ItemsReply *r = job_items_request(j, &m);
    free(w.value.data);
    m.n_writes = 0;
    while (r != NULL && r->more && r->n_items > 0) { /* the page lacks the newest versions */
        bool deleted = delete_oldest_version(j, r);
        sluice__items_reply__free_unpacked(r, NULL);
        r = deleted ? job_items_request(j, &m) : NULL;
    }
    if (r == NULL) {
        return false;
    }
    j->versions = xcalloc(r->n_items + 1, sizeof *j->versions);
    for (size_t i = 0; i < r->n_items; i++) {
        const ProtobufCBinaryData *v = &r->items[i]->value;
        Sluice__JobInfo *info = sluice__job_info__unpack(NULL, v->len, v->data);
        if (info != NULL) {
            j->versions[j->n_versions++] = info;
        }
    }
    if (r->n_items > VERSIONS_MAX) {
        delete_oldest_version(j, r); /* after a failure, the next start deletes it */
    }
    sluice__items_reply__free_unpacked(r, NULL);
    return true;
}
