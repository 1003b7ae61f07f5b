/* Fuzzes the translation of Flink SQL and ksqlDB. It must terminate with a text or a message, and
 * keep the number of lines. */
#include "fuzz.h"

#include "client/query/dialect/dialect.h"
#include "client/query/plan/script.h"

static size_t count_lines(const char *p, size_t n)
{
    size_t lines = 0;
    for (size_t i = 0; i < n; i++) {
        lines += p[i] == '\n';
    }
    return lines;
}

/* A token with a line break adds a line wherever it is copied to. */
static bool may_copy_line_breaks(const char *text)
{
    struct script_token t;
    bool found = strchr(text, '`') != NULL;
    while (!found && script_next(&text, &t) && t.kind != SCRIPT_END) {
        found = count_lines(t.p, t.n) > 0;
    }
    return found;
}

static bool short_names_exist(const void *user, enum dialect_name kind, const char *name)
{
    (void)user;
    (void)kind;
    return strlen(name) == 2;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = malloc(size + 1), err[ERR_MAX] = "";
    memcpy(text, data, size);
    text[size] = '\0';
    const struct dialect_options o = {
        .shell = size % 2 == 1, .revision_0 = size % 8 == 0, .exists = short_names_exist};
    char *translated = dialect_translate_with(text, &o, err);
    sluice_assert((translated == NULL) == (err[0] != '\0'));
    if (translated != NULL && !may_copy_line_breaks(text)) {
        sluice_assert(count_lines(translated, strlen(translated)) ==
                      count_lines(text, strlen(text)));
    }
    free(translated);
    free(text);
    return 0;
}
