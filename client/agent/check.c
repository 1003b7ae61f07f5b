#include "client/agent/check.h"

#include <stdlib.h>

#include "client/agent/convert.h"
#include "client/agent/file_list.h"
#include "client/agent/flow.h"
#include "proto/base.h"
#include "proto/internal_stream.h"

enum { SAMPLE_FILES = 3, SAMPLE_RECORDS = 3, SAMPLE_BYTES = 300 };

static void print_sample(struct flow *f, struct flow_reader *r, const char *path,
                         struct strbuf *out)
{
    int code;
    size_t n;
    struct send_batch *p = flow_sample(f, r, path, &code);
    strbuf_printf(out, "\n  %s%s%s\n", path, code != 0 ? ": " : "",
                  code != 0 ? strerror(-code) : "");
    for (size_t i = 0; i < send_batch_records(p) && i < SAMPLE_RECORDS; i++) {
        const char *record = send_batch_record(p, i, &n);
        size_t shown = min_u64(n, SAMPLE_BYTES);
        shown -= shown > 0 && record[shown - 1] == '\n';
        strbuf_puts(out, "    > ");
        for (size_t k = 0; k < shown; k++) {
            bool control = (unsigned char)record[k] < ' ' && record[k] != '\t';
            strbuf_add(out,
                       record[k] == '\n' ? "\n      "
                       : control         ? "?"
                                         : &record[k],
                       record[k] == '\n' ? 7 : 1);
        }
        strbuf_printf(out, "%s\n", n > SAMPLE_BYTES ? " ..." : "");
    }
    if (code == 0 && send_batch_records(p) == 0) {
        strbuf_puts(out, "    its first lines produce no records\n");
    }
    send_batch_free(p);
}

static void explain_files(struct flow *f, struct flow_reader *r, struct strbuf *out)
{
    struct file_list all = file_list_glob(f->settings, FLOW_FILES_MAX);
    size_t found = all.n;
    for (size_t i = 0; i < found && i < SAMPLE_FILES; i++) { /* newest first */
        print_sample(f, r, all.v[found - 1 - i].path, out);
    }
    if (all.error_path != NULL) {
        strbuf_printf(out, "\n  %s: %s\n", all.error_path, strerror(-all.error));
    }
    file_list_free(&all);
    if (found == 0) {
        strbuf_puts(out, "\n  No files match at present.\n");
    } else if (found > SAMPLE_FILES) {
        strbuf_printf(out, "\n  and %zu more files\n", found - SAMPLE_FILES);
    }
}

static void explain_flow(const struct flow_settings *s, size_t i, struct strbuf *out)
{
    bool delivery = internal_stream_is(s->stream, INTERNAL_DIRECT_PUTS);
    strbuf_printf(out, "\nFlow %zu: ", i);
    for (size_t k = 0; k < s->n_patterns; k++) {
        strbuf_printf(out, "%s%s", k > 0 ? ", " : "", s->patterns[k]);
    }
    strbuf_printf(out, " to %s %s\n", delivery ? "delivery" : "stream", s->stream + delivery);
    strbuf_printf(out, "  Files that exist when the agent first starts are read from their %s.\n",
                  s->from_end ? "end" : "beginning");
    for (size_t k = 0; k < s->n_excludes; k++) {
        strbuf_printf(out, "  Files that match %s are excluded.\n", s->excludes[k]);
    }
    if (s->charset_name != NULL) {
        strbuf_printf(out, "  Files without a byte order mark are in %s.\n", s->charset_name);
    }
    if (s->container != CONTAINER_NONE) {
        strbuf_puts(out, "  Files are container logs, whose partial lines are joined.\n");
    }
    if (s->header_lines > 0) {
        strbuf_printf(out, "  The first %ld lines of each file are skipped.\n", s->header_lines);
    }
    if (s->record_start != NULL) {
        strbuf_printf(out, "  A record begins with a line that matches %s.\n", s->record_start);
    }
    if (s->footer != NULL) {
        strbuf_printf(out, "  A file ends with a line that matches %s.\n", s->footer);
    }
    if (s->aggregated_bytes > 0) {
        strbuf_printf(out, "  Lines are aggregated into records of up to %ld bytes.\n",
                      s->aggregated_bytes);
    }
    if (s->deterministic_keys) {
        strbuf_puts(out, "  Identical records go to the same shard.\n");
    }
    if (s->convert != NULL) {
        convert_explain(s->convert, out);
    }
}

void check_explain(const struct agent_settings *s, const char *checkpoint_file, struct strbuf *out)
{
    struct flow_reader r = {0};
    const char *nodes = s->endpoints != NULL ? s->endpoints : getenv("SLUICE_ENDPOINTS");
    strbuf_printf(out, "Nodes: %s\nCheckpoints: %s\n", nodes != NULL ? nodes : "127.0.0.1:4570",
                  checkpoint_file);
    for (size_t i = 0; i < s->n_flows; i++) {
        struct flow f;
        explain_flow(&s->flows[i], i + 1, out);
        flow_open(&f, &s->flows[i]);
        explain_files(&f, &r, out);
        flow_close(&f);
    }
    free(r.block);
    strbuf_free(&r.decoded);
}
