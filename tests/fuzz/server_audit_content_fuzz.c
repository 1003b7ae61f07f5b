/* Any SQL keeps its length when passwords are masked, and becomes audit lines of valid JSON. */
#include "fuzz.h"

#include <jansson.h>

#include "proto/frame.h"
#include "server/audit/audit_content.h"
#include "server/audit/audit_files.h"
#include "sluice.pb-c.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    Sluice__Statement m = SLUICE__STATEMENT__INIT;
    m.text = fuzz_text(data, size);
    char *content = audit_content_of(FRAME_STATEMENT, &m.base);
    sluice_assert((content != NULL ? strlen(content) : 0) == strlen(m.text));
    const struct audit_event e = {.action = m.text,
                                  .resource = m.text,
                                  .detail = m.text,
                                  .reason = m.text,
                                  .content = content};
    struct audit_record *lines = audit_record_make(0, 1, &e, NULL);
    for (const struct audit_record *r = lines; r != NULL; r = r->next) {
        char line[AUDIT_LINE_MAX];
        snprintf(line, sizeof line, "{%.*s}", (int)r->n, r->text);
        json_t *object = json_loads(line, JSON_REJECT_DUPLICATES, NULL);
        sluice_assert(object != NULL && r->n < AUDIT_TEXT_MAX);
        json_decref(object);
    }
    audit_record_free(lines);
    free(content);
    free(m.text);
    return 0;
}
