/* partition_run.c: the process that evaluates partition queries. Once started, it can only read
 * standard input, write standard output and allocate memory. */
#include <errno.h>
#include <jq.h>
#include <seccomp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/time.h>
#include <time.h>

#include "client/worker/delivery/partition.h"
#include "proto/base.h"

enum { TEXT_MAX = 64 << 20 };

static bool confine_process(void)
{
    const struct rlimit memory = {PARTITION_MEMORY_MAX, PARTITION_MEMORY_MAX}, none = {0, 0};
    setrlimit(RLIMIT_CORE, &none);
#ifndef SLUICE_SANITIZED
    if (setrlimit(RLIMIT_AS, &memory) != 0) {
        return false;
    }
#else
    (void)memory;
#endif
    static const int calls[] = {
        SCMP_SYS(read),           SCMP_SYS(write),         SCMP_SYS(brk),
        SCMP_SYS(mmap),           SCMP_SYS(munmap),        SCMP_SYS(mremap),
        SCMP_SYS(madvise),        SCMP_SYS(setitimer),     SCMP_SYS(rt_sigreturn),
        SCMP_SYS(rt_sigprocmask), SCMP_SYS(clock_gettime), SCMP_SYS(gettimeofday),
        SCMP_SYS(futex),          SCMP_SYS(getpid),        SCMP_SYS(gettid),
        SCMP_SYS(tgkill),         SCMP_SYS(exit_group),    SCMP_SYS(mprotect),
        SCMP_SYS(getrandom)};
    tzset(); /* reads the time zone file, which the filter would forbid later */
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ERRNO(EPERM));
    bool done = filter != NULL;
    for (size_t i = 0; done && i < ARRAY_LEN(calls); i++) {
        done = seccomp_rule_add(filter, SCMP_ACT_ALLOW, calls[i], 0) == 0;
    }
    done = done && seccomp_load(filter) == 0;
    seccomp_release(filter);
    return done;
}

/* Reads a length-prefixed string from standard input. Returns it for the caller to free, or NULL at
 * the end of the input. */
static char *read_string(size_t *len)
{
    uint8_t head[4];
    if (fread(head, 1, 4, stdin) != 4 || get_u32(head) > TEXT_MAX) {
        return NULL;
    }
    *len = get_u32(head);
    char *text = xcalloc(1, *len + 1);
    if (fread(text, 1, *len, stdin) != *len) {
        free(text);
        return NULL;
    }
    return text;
}

static void write_result(uint32_t code, const char *text, size_t len)
{
    uint8_t head[8];
    put_u32(head, code);
    put_u32(head + 4, (uint32_t)len);
    fwrite(head, 1, 8, stdout);
    fwrite(text, 1, len, stdout);
}

static void write_error(uint32_t code, const char *text)
{
    write_result(code, text, strlen(text));
}

/* Combines the queries into one jq program, [[first], [second], ...]. The inner arrays reveal which
 * query yields no value or several. The caller frees the result. */
static char *combine_queries(char *const *queries, size_t n)
{
    char *program = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&program, &size);
    if (out == NULL) {
        exit(1);
    }
    fputc('[', out);
    for (size_t i = 0; i < n; i++) {
        /* the newline ends any comment in the query */
        fprintf(out, "%s[%s\n]", i > 0 ? "," : "", queries[i]);
    }
    fputc(']', out);
    fclose(out);
    return program;
}

static char **queries_read(size_t n)
{
    char **queries = calloc(n + 1, sizeof *queries);
    for (size_t i = 0, len; i < n; i++) {
        if (queries == NULL || (queries[i] = read_string(&len)) == NULL) {
            exit(0);
        }
    }
    return queries;
}

static void save_first_error(void *user, jv message)
{
    char *to = user;
    jv text = jq_format_error(message);
    if (to[0] == '\0') {
        snprintf(to, 256, "%s", jv_string_value(text));
        to[strcspn(to, "\n")] = '\0';
    }
    jv_free(text);
}

/* Writes one query's result as the string for an object's key. Writes an error instead unless
 * `values` holds exactly one usable string, number or boolean. */
static void write_value(jv values)
{
    if (jv_get_kind(values) != JV_KIND_ARRAY || jv_array_length(jv_copy(values)) != 1) {
        write_error(1, "a partition's query does not give exactly one value");
        jv_free(values);
        return;
    }
    jv v = jv_array_get(values, 0);
    jv_kind kind = jv_get_kind(v);
    if (kind == JV_KIND_NUMBER || kind == JV_KIND_TRUE || kind == JV_KIND_FALSE) {
        v = jv_dump_string(v, 0);
        kind = JV_KIND_STRING;
    }
    const char *text = kind == JV_KIND_STRING ? jv_string_value(v) : "";
    size_t len = kind == JV_KIND_STRING ? (size_t)jv_string_length_bytes(jv_copy(v)) : 0;
    bool control = false;
    for (size_t i = 0; i < len; i++) {
        control = control || (unsigned char)text[i] < ' ';
    }
    if (len == 0 || control) {
        write_error(1, len == 0 ? "a partition's value is empty, or neither text nor number"
                                : "a partition's value has control characters");
    } else if (len > PARTITION_VALUE_MAX) {
        write_error(1, "a partition's value is too long for an object's key");
    } else {
        write_result(0, text, len);
    }
    jv_free(v);
}

static void evaluate_record(jq_state *jq, size_t n, const char *text, size_t len, char message[256])
{
    const struct itimerval limit = {.it_value.tv_sec = PARTITION_CPU_S}, off = {0};
    setitimer(ITIMER_PROF, &limit, NULL); /* SIGPROF kills the process at the CPU limit */
    jv record = jv_parse_sized(text, (int)len);
    jv result = jv_invalid();
    message[0] = '\0';
    if (jv_is_valid(record)) {
        jq_start(jq, record, 0);
        jv_free(result);
        result = jq_next(jq);
        if (!jv_is_valid(result) && jv_invalid_has_msg(jv_copy(result))) {
            save_first_error(message, jv_invalid_get_msg(jv_copy(result)));
        }
    } else {
        jv_free(record);
        snprintf(message, 256, "the record is not JSON");
    }
    for (size_t i = 0; i < n; i++) {
        if (jv_get_kind(result) == JV_KIND_ARRAY) {
            write_value(jv_array_get(jv_copy(result), (int)i));
        } else {
            write_error(1, message[0] != '\0' ? message : "a partition's query gives no value");
        }
    }
    jv_free(result);
    setitimer(ITIMER_PROF, &off, NULL);
}

/* Compiles each query separately, so that the message in `compile_err` can name the invalid one. */
static void find_invalid_query(jq_state *jq, char *const *queries, size_t n, char message[256],
                               char compile_err[400])
{
    snprintf(compile_err, 400, "a partition's query cannot be read: %s", message);
    for (size_t i = 0; i < n; i++) {
        message[0] = '\0';
        if (jq_compile(jq, queries[i]) == 0) {
            snprintf(compile_err, 400, "a partition's query cannot be read: %.100s: %s", queries[i],
                     message);
            return;
        }
    }
}

int partition_run(void)
{
    uint8_t head[4];
    if (!confine_process() || fread(head, 1, 4, stdin) != 4) {
        return 1;
    }
    size_t n = get_u32(head), len;
    char **queries = queries_read(n), *program = combine_queries(queries, n), message[256] = "";
    jq_state *jq = jq_init();
    jq_set_error_cb(jq, save_first_error, message);
    jq_set_attr(jq, jv_string("JQ_LIBRARY_PATH"), jv_array());
    bool compiled = jq_compile(jq, program) != 0;
    char compile_err[400] = "";
    if (!compiled) {
        find_invalid_query(jq, queries, n, message, compile_err);
    }
    for (char *text; (text = read_string(&len)) != NULL; free(text)) {
        for (size_t i = 0; !compiled && i < n; i++) {
            write_error(2, compile_err);
        }
        if (compiled) {
            evaluate_record(jq, n, text, len, message);
        }
        fflush(stdout);
    }
    return 0;
}
