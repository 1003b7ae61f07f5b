/* code_fetch.c: brings a function's code and layers from their hidden streams into the cache. */
#include <stdio.h>

#include "client/common/function_code.h"
#include "client/worker/functions/function.h"
#include "proto/jobs/layer.h"
#include "proto/util/err.h"
#include "proto/util/strbuf.h"

/* `owner` is as in function_code_get(), and `title` names the archive in errors. */
static uint8_t *fetch_archive(const struct function *f, const char *owner, const char *title,
                              const Sluice__FunctionCode *wanted, char err[ERR_MAX])
{
    uint8_t *archive = NULL;
    struct sluice *s;
    int code = sluice_connect_with(job_client(f->job), &s);
    if (code == 0) {
        code = function_code_get(s, owner, wanted, &archive);
        sluice_disconnect(s);
    }
    if (code != 0) {
        err_set(err, "cannot fetch %s: %s", title,
                code == SLUICE_E_NOT_FOUND ? "a part of it is missing: upload the archive again"
                                           : sluice_error_text(code));
        return NULL;
    }
    return archive;
}

static uint8_t *fetch_code(void *user, char err[ERR_MAX])
{
    const struct function *f = user;
    return fetch_archive(f, f->name, "its code", f->settings->code, err);
}

static uint8_t *fetch_layer(void *user, size_t i, size_t *len, char err[ERR_MAX])
{
    const struct function *f = user;
    const Sluice__FunctionLayer *layer = f->settings->layers[i];
    char owner[JOB_FULL_NAME_MAX + 1];
    snprintf(owner, sizeof owner, "layer:%s", layer->name);
    *len = layer->code->size;
    return fetch_archive(f, owner, owner, layer->code, err);
}

/* Users declare the hashes of their archives, and only a fetch verifies them. So that knowing a
 * hash is not enough to get another owner's cached code, an entry's key also covers the account and
 * the names of layers. `layer` is empty for the function's own code. */
static void add_to_identity(struct strbuf *identity, const struct function *f, const char *layer,
                            const Sluice__FunctionCode *code)
{
    strbuf_printf(identity, "%s/%s/", f->definition->account, layer);
    strbuf_add(identity, code->sha256.data, code->sha256.len);
}

/* Frees `identity`. */
static struct code *acquire_by_identity(struct code_cache *cache, struct code_source source,
                                        struct strbuf *identity, char err[ERR_MAX])
{
    uint8_t key[FUNCTION_HASH];
    function_hash(identity->data, identity->len, key);
    strbuf_free(identity);
    Sluice__FunctionCode keyed = SLUICE__FUNCTION_CODE__INIT;
    keyed.sha256 = (ProtobufCBinaryData){sizeof key, key};
    keyed.size = source.code != NULL ? source.code->size : 0;
    source.code = &keyed;
    return code_acquire(cache, &source, err);
}

/* The merged layers are one entry of the cache. */
static struct code *acquire_layers(struct function *f, struct code_cache *cache, char err[ERR_MAX])
{
    struct strbuf identity = {0};
    const struct code_layers layers = {f->settings->n_layers, fetch_layer, f};
    for (size_t i = 0; i < layers.n; i++) {
        const Sluice__FunctionCode *code = f->settings->layers[i]->code;
        if (i == FUNCTION_LAYERS_MAX || code == NULL || code->sha256.len != FUNCTION_HASH) {
            err_set(err, "its list of layers is invalid: set it again");
            strbuf_free(&identity);
            return NULL;
        }
        add_to_identity(&identity, f, f->settings->layers[i]->name, code);
    }
    return acquire_by_identity(
        cache, (struct code_source){.layers = &layers, .tenant = f->share.tenant}, &identity, err);
}

struct code *function_acquire_code(struct function *f, struct code_cache *cache,
                                   struct code **layers, char err[ERR_MAX])
{
    const struct code_source source = {
        .code = f->settings->code, .fetch = fetch_code, .user = f, .tenant = f->share.tenant};
    struct strbuf identity = {0};
    add_to_identity(&identity, f, "", source.code);
    struct code *code = acquire_by_identity(cache, source, &identity, err);
    bool needs_layers = code != NULL && f->settings->n_layers > 0;
    *layers = needs_layers ? acquire_layers(f, cache, err) : NULL;
    if (needs_layers && *layers == NULL) {
        code_release(cache, code);
        return NULL;
    }
    return code;
}
