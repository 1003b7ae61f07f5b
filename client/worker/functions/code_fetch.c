/* code_fetch.c: brings a function's code and layers from their hidden streams into the cache. */
#include <stdio.h>
#include <string.h>

#include "client/common/function_code.h"
#include "client/worker/functions/function.h"
#include "proto/jobs/layer.h"
#include "proto/util/err.h"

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
                code == SLUICE_E_NOT_FOUND ? "a part of it is missing" : sluice_error_text(code));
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

/* The merged layers are cached under the hash of their archives' hashes. */
static struct code *acquire_layers(struct function *f, struct code_cache *cache, char err[ERR_MAX])
{
    uint8_t hashes[FUNCTION_LAYERS_MAX][FUNCTION_HASH], key[FUNCTION_HASH];
    const struct code_layers layers = {f->settings->n_layers, fetch_layer, f};
    for (size_t i = 0; i < layers.n; i++) {
        const Sluice__FunctionCode *code = f->settings->layers[i]->code;
        if (i == FUNCTION_LAYERS_MAX || code == NULL || code->sha256.len != FUNCTION_HASH) {
            err_set(err, "its list of layers is invalid: set it again");
            return NULL;
        }
        memcpy(hashes[i], code->sha256.data, FUNCTION_HASH);
    }
    Sluice__FunctionCode merged = SLUICE__FUNCTION_CODE__INIT;
    function_hash(hashes, layers.n * FUNCTION_HASH, key);
    merged.sha256 = (ProtobufCBinaryData){sizeof key, key};
    return code_acquire(cache, &(struct code_source){.code = &merged, .layers = &layers}, err);
}

struct code *function_acquire_code(struct function *f, struct code_cache *cache,
                                   struct code **layers, char err[ERR_MAX])
{
    const struct code_source source = {.code = f->settings->code, .fetch = fetch_code, .user = f};
    struct code *code = code_acquire(cache, &source, err);
    bool needs_layers = code != NULL && f->settings->n_layers > 0;
    *layers = needs_layers ? acquire_layers(f, cache, err) : NULL;
    if (needs_layers && *layers == NULL) {
        code_release(cache, code);
        return NULL;
    }
    return code;
}
