/* code_fetch.c: downloads a function's code from its hidden stream in the cluster. */

#include "client/common/function_code.h"
#include "client/worker/functions/function.h"
#include "proto/util/err.h"

uint8_t *function_fetch(void *user, char err[ERR_MAX])
{
    const struct function *f = user;
    uint8_t *archive = NULL;
    struct sluice *s;
    int code = sluice_connect_with(job_client(f->job), &s);
    if (code == 0) {
        code = function_code_get(s, f->name, f->settings->code, &archive);
        sluice_disconnect(s);
    }
    if (code != 0) {
        err_set(err, "cannot fetch its code: %s",
                code == SLUICE_E_NOT_FOUND ? "a part of it is missing" : sluice_error_text(code));
        return NULL;
    }
    return archive;
}
