/* record_binary.c: see record_binary.h. */
#include "client/query/engine/record_binary.h"

#include <string.h>

#include "client/query/engine/record_metadata.h"
#include "client/query/plan/script.h"

static bool has_blob(const char *type)
{
    struct script_token t;
    bool found = false;
    while (!found && script_next(&type, &t) && t.kind != SCRIPT_END) {
        found = script_is(&t, "blob") || script_is(&t, "bytea") || script_is(&t, "binary") ||
                script_is(&t, "varbinary");
    }
    return found;
}

bool record_columns_are_binary(Sluice__QueryColumn *const *columns, size_t n)
{
    bool found = false;
    for (size_t i = 0; i < n && !found; i++) {
        found = has_blob(columns[i]->type) &&
                strcmp(columns[i]->path, metadata_columns[METADATA_KEY].path) != 0;
    }
    return found;
}
