/* salvage_store.c: opens and claims the object store, and writes to it. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/error.h"
#include "server/keys/secret.h"
#include "server/tiering/salvage/salvage_impl.h"
#include "server/tiering/store/backup_reader.h"
#include "server/tiering/store/lane_store.h"
#include "server/tiering/store/store_claim.h"
#include "server/tiering/store/store_newest.h"
#include "server/tiering/store/store_open.h"
#include "server/tiering/store/store_upload.h"

enum { PUT_ATTEMPTS = 3 };

/* ---- blocking requests ---- */

static void on_response(struct object_request *r)
{
    env_stop(((struct salvage *)r->user)->env);
}

static bool run_request(struct salvage *x, struct object_request *r)
{
    object_store_submit(x->objects, r, on_response, x);
    x->options->run(x->env);
    return r->status == 0 || err_fail(x->error, "cannot %s %s: %s",
                                      r->op == OBJECT_LIST ? "list" : "read", r->name, r->error);
}

/* Returns the completed request, which the caller frees. */
static struct object_request *get_object(struct salvage *x, const char *name, size_t len)
{
    struct object_request *r = object_request_new(OBJECT_GET, name);
    r->len = len;
    run_request(x, r);
    return r;
}

static bool find_newest(struct salvage *x, const char *prefix, struct store_newest *newest)
{
    bool ok = true;
    for (struct object_request *r = store_newest_start(newest, prefix), *next; r != NULL;
         r = next) {
        ok = run_request(x, r);
        next = store_newest_continue(newest, r);
        object_request_free(r);
    }
    return ok;
}

bool salvage_check_object(struct salvage *x, const char *name, bool *exists)
{
    struct object_request *r = get_object(x, name, 1);
    *exists = r->status == 0;
    bool ok = *exists || r->status == -ENOENT;
    object_request_free(r);
    return ok;
}

struct salvage_upload {
    struct store_upload upload;
    struct salvage *salvage;
    bool ok;
};

static void on_uploaded(struct store_upload *u, const char *name, const char *error)
{
    struct salvage_upload *own = container_of(u, struct salvage_upload, upload);
    own->ok = error[0] == '\0' || err_fail(own->salvage->error, "cannot write %s: %s", name, error);
    env_stop(own->salvage->env);
}

bool salvage_put(struct salvage *x, const char *name, uint8_t *data, size_t len)
{
    struct salvage_upload u = {.upload = {.store = &x->objects, .done = on_uploaded}, .salvage = x};
    for (unsigned i = 0; i < PUT_ATTEMPTS && !u.ok; i++) {
        store_upload_start(&u.upload, name, memcpy(xmalloc(len), data, len), len);
        x->options->run(x->env);
    }
    free(data);
    return u.ok;
}

bool salvage_put_tail(struct salvage *x)
{
    char name[OBJECT_NAME_MAX];
    struct out_buffer tail = x->tail;
    tail_name_format(&(struct tail_place){.round = x->round, .nonce = x->tail_nonce}, name);
    x->tail = (struct out_buffer){0};
    x->tail_nonce = env_random_u64(x->env);
    return tail.data == NULL || salvage_put(x, name, tail.data, tail.len);
}

/* ---- opening ---- */

static bool open_objects(struct salvage *x, const Sluice__StoreConfig *own)
{
    const struct salvage_options *o = x->options;
    if (own != NULL && o->address == NULL) {
        Sluice__StoreConfig config = *own;
        config.url = (char *)(uintptr_t)o->url;
        if (x->ca != NULL) {
            config.ca = x->ca;
            config.no_verify = false;
        }
        x->objects = store_config_open(&config, x->ring, x->env, x->settings, x->error);
    } else {
        const struct store_options options = {.url = o->url, .address = o->address, .ca = x->ca};
        x->objects = store_open(x->env, x->settings, &options, x->error);
    }
    return x->objects != NULL;
}

/* The marker makes a directory a store. The cluster's own lacks it only if it is not mounted. */
static bool write_marker(struct salvage *x)
{
    return salvage_put(x, OBJECT_STORE_MARKER, (uint8_t *)xstrdup(STORE_MARKER_TEXT),
                       strlen(STORE_MARKER_TEXT));
}

static bool check_claim(struct salvage *x, const char *name)
{
    struct object_request *r = get_object(x, name, STORE_CLAIM_BYTES_MAX);
    bool ok = r->status == 0 &&
              (store_claim_is_of(r->data, r->len, x->identity.cluster_id) ||
               err_fail(x->error, "another cluster owns this store, or has been "
                                  "restored from it: salvage this node to an unused prefix"));
    object_request_free(r);
    return ok;
}

/* Sets the number as which the salvage writes. */
static bool check_owners(struct salvage *x)
{
    struct store_newest newest;
    if (!find_newest(x, STORE_OWNERS, &newest)) {
        return false;
    }
    x->owner = newest.owner + 1;
    if (newest.name[0] != '\0') {
        return check_claim(x, newest.name);
    }
    return x->elsewhere || err_fail(x->error, "the cluster's store has no claims: if its objects "
                                              "are lost, salvage to an unused prefix");
}

struct salvage_reading {
    struct backup_reader reader;
    struct salvage *salvage;
    int code;
};

static void on_backup_read(struct backup_reader *r, int code, const char *error)
{
    struct salvage_reading *own = container_of(r, struct salvage_reading, reader);
    own->code = code;
    err_set(own->salvage->error, "%s", error);
    env_stop(own->salvage->env);
}

/* Without a root it reads only the header. */
static void read_backup(struct salvage_reading *own, const uint8_t *root)
{
    struct salvage *x = own->salvage;
    backup_reader_end(&own->reader);
    own->reader =
        (struct backup_reader){.store = &x->objects, .root = root, .done = on_backup_read};
    backup_reader_start(&own->reader);
    x->options->run(x->env);
}

static void use_backup(struct salvage *x, struct backup_reader *r, const uint8_t *root)
{
    backup_catalog_deinit(&x->catalog);
    x->catalog = r->catalog;
    r->catalog = (struct backup_catalog){0};
    x->round = r->newest.name.round + 1;
    if (controller_machine_index(r->machine) > controller_machine_index(x->machine)) {
        memcpy(x->root, root, CRYPT_KEY);
        salvage_use_machine(x, r->machine);
        r->machine = NULL;
    }
}

static bool load_backup(struct salvage *x, bool warn)
{
    struct salvage_reading own = {.salvage = x};
    struct backup_reader *r = &own.reader;
    uint8_t *root = secret_alloc(CRYPT_KEY);
    read_backup(&own, NULL);
    bool ok = own.code == SLUICE_E_NOT_FOUND;
    const char *err = own.code == SLUICE_E_OK
                          ? backup_key_open_root(r->parameters, x->passphrase, r->box, root)
                          : NULL;
    if (err != NULL) {
        err_set(x->error, "cannot open the store's backup: %s", err);
    } else if (own.code == SLUICE_E_OK) {
        read_backup(&own, root);
        ok = own.code == SLUICE_E_OK;
    }
    if (ok && r->machine != NULL) {
        use_backup(x, r, root);
    }
    for (unsigned i = 0; ok && warn && i < r->n_skipped; i++) {
        fprintf(stderr, "warning: passing over %s: %s\n", r->skipped[i].name, r->skipped[i].reason);
    }
    backup_reader_end(r);
    secret_free(root);
    return ok;
}

static bool claim_store(struct salvage *x)
{
    char name[OBJECT_NAME_MAX];
    uint64_t token = env_random_u64(x->env);
    Sluice__StoreConfig claim = SLUICE__STORE_CONFIG__INIT;
    claim.owner = x->owner;
    claim.serial = claim.n_tokens = 1;
    claim.tokens = &token;
    store_claim_name(&claim, name);
    size_t len;
    uint8_t *text = store_claim_text(x->identity.cluster_id, 0, &len);
    return salvage_put(x, name, text, len);
}

bool salvage_open_store(struct salvage *x)
{
    struct store_config own = {0};
    store_config_update(&own, x->map);
    x->round = 1;
    x->tail_nonce = env_random_u64(x->env);
    x->elsewhere = own.m == NULL || !store_urls_equal(own.m->url, x->options->url);
    /* The first reading tests the passphrase, and the second follows the claim (T11). */
    bool ok = open_objects(x, own.m) && (!x->elsewhere || write_marker(x)) && check_owners(x) &&
              load_backup(x, false) && salvage_await_silence(x) && check_owners(x) &&
              claim_store(x) && load_backup(x, true);
    store_config_deinit(&own);
    return ok;
}
