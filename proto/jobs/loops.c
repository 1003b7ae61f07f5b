/* loops.c: see loops.h. A search over jobs, each of which is visited at most twice: with and
 * without a dead-letter stream on the path to it. */
#include "proto/jobs/loops.h"

#include <stdlib.h>

#include "proto/base.h"
#include "proto/internal_stream.h"

enum job_reach { UNREACHED, REACHED, REACHED_BY_DEAD_LETTERS };

/* The lists have the form "\nNAME\nNAME\n". Direct puts are named ">DELIVERY". */
struct job_flow {
    struct strbuf reads, writes, dead_letter;
    enum job_reach reach, visited;
};

static void add_name(struct strbuf *list, const char *prefix, const char *name)
{
    if (name[0] != '\0') {
        strbuf_printf(list, "%s%s%s\n", list->len == 0 ? "\n" : "", prefix, name);
    }
}

void job_flows_add(struct job_flows *flows, const char *name, const Sluice__JobInfo *job)
{
    struct job_flow flow = {0};
    struct job_references references;
    job_list_references(job, &references);
    add_name(&flow.reads, "", job->stream);
    const char *direct = internal_kind_get(INTERNAL_DIRECT_PUTS)->prefix;
    add_name(&flow.reads, direct, job->delivery != NULL && job->stream[0] == '\0' ? name : "");
    add_name(&flow.dead_letter, "", job_get_dead_letter(job));
    for (size_t i = 0; i < references.n; i++) {
        const struct job_reference *r = &references.v[i];
        if (r->type == JOB_READS_STREAM) {
            add_name(&flow.reads, "", *r->name);
        } else if (r->type == JOB_WRITES_STREAM || r->type == JOB_WRITES_DELIVERY) {
            add_name(&flow.writes, r->type == JOB_WRITES_DELIVERY ? direct : "", *r->name);
        }
    }
    flows->v = xrealloc(flows->v, (flows->n + 1) * sizeof *flows->v);
    flows->v[flows->n++] = flow;
}

static bool lists_intersect(const struct strbuf *a, const struct strbuf *b)
{
    for (size_t at = 0, len; at + 1 < a->len && b->len > 0; at += len + 1) {
        len = strcspn(a->data + at + 1, "\n");
        if (memmem(b->data, b->len, a->data + at, len + 2) != NULL) {
            return true;
        }
    }
    return false;
}

/* Marks the jobs that read what `from` writes. */
static void visit_flow(struct job_flows *flows, struct job_flow *from, enum job_reach reach)
{
    from->visited = reach;
    for (size_t i = 0; i < flows->n; i++) {
        struct job_flow *to = &flows->v[i];
        if (lists_intersect(&from->dead_letter, &to->reads)) {
            to->reach = REACHED_BY_DEAD_LETTERS;
        } else if (to->reach < reach && lists_intersect(&from->writes, &to->reads)) {
            to->reach = reach;
        }
    }
}

bool job_flows_have_loop(struct job_flows *flows)
{
    struct job_flow *job = &flows->v[flows->n - 1];
    visit_flow(flows, job, REACHED);
    for (bool more = true; more;) {
        more = false;
        for (size_t i = 0; i + 1 < flows->n; i++) {
            if (flows->v[i].visited < flows->v[i].reach) {
                visit_flow(flows, &flows->v[i], flows->v[i].reach);
                more = true;
            }
        }
    }
    return job->reach == REACHED_BY_DEAD_LETTERS;
}

void job_flows_free(struct job_flows *flows)
{
    for (size_t i = 0; i < flows->n; i++) {
        strbuf_free(&flows->v[i].reads);
        strbuf_free(&flows->v[i].writes);
        strbuf_free(&flows->v[i].dead_letter);
    }
    free(flows->v);
    *flows = (struct job_flows){0};
}
