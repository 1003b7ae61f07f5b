/* channel_template.c: see channel_template.h. */
#include "server/aws/kinesis/channel_template.h"

#include <string.h>

#include "proto/base.h"
#include "proto/util/strbuf.h"

/* Both keep the prefix within the limits of the worker. */
enum { EVALUATED_PREFIX_MAX = 512, TIMES_MAX = 29 };

static bool is_variable(const char *name, size_t len, const char *wanted)
{
    return strlen(wanted) == len && memcmp(name, wanted, len) == 0;
}

/* Returns false if the variable is unknown. */
static bool append_variable(const char *name, size_t len, const struct channel_names *names,
                            struct strbuf *prefix, size_t *n_times)
{
    static const char *const times[] = {"yyyy", "yy", "MM", "dd", "HH", "mm"};
    const char *const values[][2] = {
        {"channel-name", names->name}, {"channel-id", names->id}, {"stream-name", names->stream}};
    for (size_t i = 0; i < ARRAY_LEN(times); i++) {
        if (is_variable(name, len, times[i])) {
            strbuf_printf(prefix, "!{timestamp:%s}", times[i]);
            ++*n_times;
            return true;
        }
    }
    for (size_t i = 0; i < ARRAY_LEN(values); i++) {
        if (is_variable(name, len, values[i][0])) {
            strbuf_puts(prefix, values[i][1]);
            return true;
        }
    }
    return false;
}

/* Returns true for "extension" and "extension:.TEXT". */
static bool parse_extension(const char *name, size_t len, struct strbuf *extension)
{
    static const char literal[] = "extension:";
    if (strncmp(name, literal, strlen(literal)) == 0) {
        strbuf_add(extension, name + strlen(literal), len - strlen(literal));
        return true;
    }
    return is_variable(name, len, "extension");
}

bool channel_convert_template(const char *text, const struct channel_names *names,
                              struct channel_key *out, char err[ERR_MAX])
{
    struct strbuf prefix = strbuf_fixed(out->prefix, sizeof out->prefix);
    struct strbuf extension = strbuf_fixed(out->extension, sizeof out->extension);
    size_t n_times = 0;
    for (const char *open; (open = strstr(text, "!{")) != NULL;) {
        strbuf_add(&prefix, text, (size_t)(open - text));
        const char *name = open + 2;
        size_t len = strcspn(name, "}");
        if (name[len] == '\0') {
            return err_fail(err, "OutputKeyTemplate has '!{' without '}'.");
        }
        text = name + len + 1;
        if (!append_variable(name, len, names, &prefix, &n_times) &&
            (*text != '\0' || !parse_extension(name, len, &extension))) {
            return err_fail(
                err,
                "OutputKeyTemplate cannot have !{%.*s} here. Use channel-name, channel-id, "
                "stream-name, yyyy, yy, MM, dd, HH, mm, and extension at the end.",
                (int)min_u64(len, CHANNEL_EXTENSION_MAX), name);
        }
    }
    strbuf_puts(&prefix, text);
    strbuf_puts(&prefix, prefix.len > 0 && out->prefix[prefix.len - 1] != '/' ? "-" : "");
    if (prefix.dropped > 0 || extension.dropped > 0 || n_times > TIMES_MAX ||
        prefix.len - n_times * strlen("!{timestamp:}") > EVALUATED_PREFIX_MAX) {
        return err_fail(
            err,
            "OutputKeyTemplate must expand to at most %d bytes, with at most %d time variables.",
            EVALUATED_PREFIX_MAX, TIMES_MAX);
    }
    return (out->prefix[0] != '/' && strstr(out->prefix, "../") == NULL &&
            strstr(out->prefix, "//") == NULL) ||
           err_fail(err, "OutputKeyTemplate must not begin with / or contain // or ../");
}
