/* Requests to the launcher. One that parses is complete, has sizes that cannot overflow, and points
 * only into its own bytes. A request for SQL names no path and no variable. */
#include "fuzz.h"

#include "client/worker/launch_request.h"

static bool string_is_inside(const char *string, const char *text, size_t size)
{
    return string >= text && string + strlen(string) < text + size;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = (char *)fuzz_copy(data, size);
    struct launch_request r;
    if (launch_request_parse(text, size, &r)) {
        sluice_assert(r.memory_kib > 0 && r.memory_kib < 1ull << 40 && r.files_kib < 1ull << 40);
        if (r.sql != NULL) {
            sluice_assert(!r.open && r.code == NULL && r.runtime == NULL && r.program == NULL);
            sluice_assert(r.env[0] == NULL);
        } else {
            sluice_assert(r.files_kib > 0 && string_is_inside(r.code, text, size));
            sluice_assert(string_is_inside(r.program, text, size));
            sluice_assert(r.runtime == NULL || string_is_inside(r.runtime, text, size));
        }
        for (char **variable = r.env; *variable != NULL; variable++) {
            sluice_assert(string_is_inside(*variable, text, size));
        }
        free(r.env);
    }
    free(text);
    return 0;
}
