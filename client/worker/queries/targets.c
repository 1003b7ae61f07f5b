/* targets.c: the streams that a query writes, as targets of its transformation. */
#include <stdio.h>
#include <stdlib.h>

#include "client/common/target_statements.h"
#include "client/worker/queries/update.h"
#include "proto/internal_stream.h"

enum { NAME_BYTES = 160 };

bool query_names_find(const char *names, const char *one, unsigned *number)
{
    size_t n = strlen(one);
    *number = 0;
    for (const char *p = names; *p != '\0'; p += strcspn(p, ","), p += *p == ',') {
        if (strncmp(p, one, n) == 0 && (p[n] == ',' || p[n] == '\0')) {
            return true;
        }
        ++*number;
    }
    return false;
}

unsigned query_names_add(char **names, const char *one)
{
    unsigned number;
    size_t len = strlen(*names), n = strlen(one);
    if (!query_names_find(*names, one, &number)) {
        *names = xrealloc(*names, len + n + 2);
        snprintf(*names + len, n + 2, "%s%s", len > 0 ? "," : "", one);
    }
    return number;
}

bool query_parse_targets(struct query_run *q, char *text, char err[ERR_MAX])
{
    unsigned n;
    if (q->partitions > 0) {
        query_names_add(&q->names, q->hidden);
    }
    for (char *line; (line = strsep(&text, "\n")) != NULL;) {
        char name[NAME_BYTES];
        if (strncmp(line, "stream ", 7) == 0) {
            snprintf(name, sizeof name, "%.150s", line + 7);
        } else if (strncmp(line, "delivery ", 9) == 0) {
            snprintf(name, sizeof name, "%.150s",
                     internal_stream_name(INTERNAL_DIRECT_PUTS, line + 9).text);
        } else {
            if (strncmp(line, "changelog ", 10) == 0) {
                query_names_add(&q->changelogs, line + 10);
            }
            if (strncmp(line, "updates ", 8) == 0) {
                query_names_add(&q->updated_deliveries, line + 8);
            }
            if (strncmp(line, "pump ", 5) == 0) {
                error_stream_add_pump(&q->error_stream, line + 5);
            }
            if (strncmp(line, "warning ", 8) == 0) {
                snprintf(q->plan_warning, sizeof q->plan_warning, "%s", line + 8);
            }
            if (strncmp(line, "caution ", 8) == 0) {
                job_log(q->job, "warning: %s", line + 8);
            }
            q->clocks.has_steps |= strcmp(line, "steps") == 0;
            q->clocks.needs_ticks |= strcmp(line, "ticks") == 0;
            q->uses_event_time |= strcmp(line, "event-time") == 0;
            continue;
        }
        if (query_names_find(q->streams, name, &n)) {
            return err_fail(
                err, "the query reads '%.100s' and writes to it, so it would read its own results",
                name);
        }
        if (q->n_targets == QUERY_TARGETS_MAX) {
            return err_fail(err, "the statements have more than %d targets", QUERY_TARGETS_MAX);
        }
        q->deliveries |= (uint64_t)internal_stream_is(name, INTERNAL_DIRECT_PUTS) << q->n_targets;
        q->targets[q->n_targets++] = query_names_add(&q->names, name);
        if (strcmp(name, q->clocks.table) == 0) {
            q->clocks.table_target = q->targets[q->n_targets - 1];
        }
    }
    q->errors =
        q->query->errors[0] != '\0' ? (int)query_names_add(&q->names, q->query->errors) : -1;
    const Sluice__QueryOutput *o = q->error_stream.output = error_stream_find_output(q->query);
    if (o != NULL) {
        char name[NAME_BYTES];
        snprintf(name, sizeof name, "%.150s",
                 o->stream[0] != '\0'
                     ? o->stream
                     : internal_stream_name(INTERNAL_DIRECT_PUTS, o->delivery).text);
        q->error_stream.target = query_names_add(&q->names, name);
    }
    query_names_find(q->names, "", &n);
    if (n > QUERY_TRANSFORM_TARGETS_MAX) {
        return err_fail(err, "the query writes to more than %d streams and deliveries",
                        QUERY_TRANSFORM_TARGETS_MAX - 2);
    }
    return true;
}

/* ---- targets that an update replaces ---- */

static void copy_name(const char *names, unsigned number, char name[NAME_BYTES])
{
    for (; number > 0; number--) {
        names += strcspn(names, ",") + 1;
    }
    snprintf(name, NAME_BYTES, "%.*s", (int)strcspn(names, ","), names);
}

/* Pairs a target that the update removes with one that it adds. */
static void pair_targets(struct query_update *u, unsigned previous, unsigned next)
{
    char name[NAME_BYTES];
    unsigned number;
    copy_name(u->next->names, next, name);
    if (u->replacements[previous] < 0 && !query_names_find(u->run->names, name, &number) &&
        number < QUERY_TRANSFORM_TARGETS_MAX) {
        u->replacements[previous] = (int)query_names_add(&u->run->names, name);
    }
}

/* The targets of one version's results, by their numbers in the transformation. */
struct target_set {
    /* of the targets that the other version lacks; NULL for all others */
    char *statements[QUERY_TRANSFORM_TARGETS_MAX];
    unsigned n, last; /* the count of those targets, and one of them */
};

static struct target_set find_own_targets(const struct query_run *q, const struct query_run *other)
{
    struct target_set set = {0};
    for (unsigned i = 0; i < q->n_targets; i++) {
        char name[NAME_BYTES];
        unsigned number;
        copy_name(q->names, q->targets[i], name);
        if (!query_names_find(other->names, name, &number) &&
            set.statements[q->targets[i]] == NULL) {
            set.last = q->targets[i];
            set.statements[set.last] = query_find_target_statements(q->query, name);
            set.n++;
        }
    }
    return set;
}

/* Returns true if exactly one target has these statements, and sets *target to it. */
static bool find_only_target(const struct target_set *set, const char *statements, unsigned *target)
{
    unsigned n = 0;
    for (unsigned i = 0; i < QUERY_TRANSFORM_TARGETS_MAX; i++) {
        if (set->statements[i] != NULL && strcmp(set->statements[i], statements) == 0) {
            *target = i;
            n++;
        }
    }
    return n == 1 && statements[0] != '\0';
}

/* Returns true if a target of `q`, other than `except`, has these statements. */
static bool other_target_has(const struct query_run *q, unsigned except, const char *statements)
{
    bool found = false;
    for (unsigned i = 0; i < q->n_targets && !found; i++) {
        char name[NAME_BYTES];
        copy_name(q->names, q->targets[i], name);
        char *own = query_find_target_statements(q->query, name);
        found = q->targets[i] != except && strcmp(own, statements) == 0;
        free(own);
    }
    return found;
}

/* Pairs the targets of results only where no other pairing is plausible. */
static void pair_result_targets(struct query_update *u)
{
    struct target_set removed = find_own_targets(u->run, u->next);
    struct target_set added = find_own_targets(u->next, u->run);
    if (removed.n == 1 && added.n == 1 &&
        !other_target_has(u->run, removed.last, added.statements[added.last]) &&
        !other_target_has(u->next, added.last, removed.statements[removed.last])) {
        pair_targets(u, removed.last, added.last);
    }
    for (unsigned i = 0; i < QUERY_TRANSFORM_TARGETS_MAX; i++) {
        const char *statements = removed.statements[i];
        unsigned previous = 0, next = 0;
        if (statements != NULL && find_only_target(&removed, statements, &previous) &&
            find_only_target(&added, statements, &next)) {
            pair_targets(u, previous, next);
        }
    }
    for (unsigned i = 0; i < QUERY_TRANSFORM_TARGETS_MAX; i++) {
        free(removed.statements[i]);
        free(added.statements[i]);
    }
}

void query_choose_replacements(struct query_update *u)
{
    const struct query_run *q = u->run, *next = u->next;
    query_names_find(q->names, "", &u->n_targets);
    for (unsigned i = 0; i < u->n_targets; i++) {
        char name[NAME_BYTES];
        unsigned number;
        copy_name(q->names, i, name);
        /* The outputs for a target that stays wait until it can be written. */
        u->replacements[i] = query_names_find(next->names, name, &number) ? (int)i : -1;
    }
    pair_result_targets(u);
    if (q->errors >= 0 && next->errors >= 0) {
        pair_targets(u, (unsigned)q->errors, (unsigned)next->errors);
    }
    if (q->error_stream.output != NULL && next->error_stream.output != NULL) {
        pair_targets(u, q->error_stream.target, next->error_stream.target);
    }
}
