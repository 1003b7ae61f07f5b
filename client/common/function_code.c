/* function_code.c: see function_code.h. */
#include "client/common/function_code.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/job.h"
#include "proto/seqno.h"

static struct internal_name code_stream_name(const char *function)
{
    return strchr(function, ':') != NULL ? job_records_name(function)
                                         : internal_stream_name(INTERNAL_FUNCTION_CODE, function);
}

int function_code_put(struct sluice *s, const char *function, const void *archive, size_t size,
                      uint8_t hash[FUNCTION_HASH], Sluice__FunctionCode *code)
{
    const struct internal_name stream = code_stream_name(function);
    char number[SEQNO_TEXT_MAX];
    uint8_t *part = xmalloc(FUNCTION_PART_MAX);
    struct seqno at;
    int rc = 0;
    size_t n;
    function_hash(archive, size, hash);
    sluice__function_code__init(code);
    code->sha256 = (ProtobufCBinaryData){FUNCTION_HASH, hash};
    code->size = size;
    code->first_offset = UINT64_MAX;
    for (size_t position = 0;
         rc == 0 && (n = function_part_write(archive, size, position, part)) > 0;
         position += FUNCTION_PART_BYTES) {
        rc = sluice_put(s, stream.text, hash, FUNCTION_HASH, part, n, number);
        if (rc == 0 && seqno_parse(number, &at)) {
            code->first_offset = min_u64(code->first_offset, at.offset);
        }
    }
    free(part);
    return rc;
}

/* sluice_get() callback that adds a record to the archive. Returns false, to stop reading, once the
 * archive is complete. */
static bool add_archive_part(const struct sluice_records *batch, size_t i, void *user)
{
    const struct batch_record *r = &batch->v[i];
    return !function_archive_add(user, r->key, r->key_len, r->data, r->data_len);
}

int function_code_get(struct sluice *s, const char *function, const Sluice__FunctionCode *code,
                      uint8_t **archive)
{
    const struct internal_name stream = code_stream_name(function);
    struct function_archive a;
    const struct sluice_position from = {.kind = SLUICE_AT_OFFSET, .offset = code->first_offset};
    if (!function_archive_init(&a, code)) {
        return SLUICE_E_INVALID;
    }
    int rc = sluice_get(s, stream.text, 0, &from, add_archive_part, &a);
    if (a.missing > 0 && (rc == 0 || rc == SLUICE_E_EXPIRED || rc == SLUICE_E_AHEAD)) {
        /* The archive may have been moved, restored, or lost and uploaded again. */
        const struct sluice_position oldest = {.kind = SLUICE_TRIM_HORIZON};
        rc = sluice_get(s, stream.text, 0, &oldest, add_archive_part, &a);
    }
    rc = rc == 0 && a.missing > 0 ? SLUICE_E_NOT_FOUND : rc;
    if (rc == 0) {
        *archive = a.data;
        a.data = NULL;
    }
    function_archive_deinit(&a);
    return rc;
}
