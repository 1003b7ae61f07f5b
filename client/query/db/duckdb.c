/* duckdb.c: see duckdb.h. */
#include "client/query/db/duckdb.h"

#include <dlfcn.h>
#include <inttypes.h>
#include <link.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/common/program_path.h"
#include "client/query/db/duckdb_api.h"
#include "client/query/db/field_functions.h"
#include "proto/base.h"
#include "proto/util/err.h"
#include "proto/util/str.h"

/* ---- the library ---- */

/* Loads the library from a path relative to this program's directory. Returns NULL on failure. */
static void *open_relative_library(const char *relative)
{
    char path[PATH_MAX];
    return program_path_relative(relative, path) ? dlopen(path, RTLD_NOW | RTLD_LOCAL) : NULL;
}

/* Loads libduckdb.so once. Tries $SLUICE_DUCKDB, the program's own installation or build directory,
 * /usr/lib/sluice and the system's search path, in that order. Returns NULL if all fail. */
static void *open_library(void)
{
    static void *library; /* never unloaded, because its threads may run until the process exits */
    static const char *const relative[] = {"../lib/sluice/libduckdb.so", "duckdb/libduckdb.so",
                                           "libduckdb.so"};
    static const char *const system[] = {"/usr/lib/sluice/libduckdb.so", "libduckdb.so"};
    const char *chosen = getenv("SLUICE_DUCKDB");
    if (library == NULL && chosen != NULL) {
        library = dlopen(chosen, RTLD_NOW | RTLD_LOCAL);
    }
    for (size_t i = 0; i < ARRAY_LEN(relative) && library == NULL; i++) {
        library = open_relative_library(relative[i]);
    }
    for (size_t i = 0; i < ARRAY_LEN(system) && library == NULL; i++) {
        library = dlopen(system[i], RTLD_NOW | RTLD_LOCAL);
    }
    return library;
}

/* The oldest supported release, which client/query/library fetches. Later patch releases have the
 * same parse trees and vector layouts, on which the planner and the engine rely. */
#define DUCKDB_SERIES "v1.5."
enum { DUCKDB_PATCH_MIN = 6 };

static bool version_is_supported(const char *version)
{
    const char *patch = version;
    if (!str_skip_prefix(&patch, DUCKDB_SERIES)) {
        return false;
    }
    return patch[strspn(patch, "0123456789")] == '\0' &&
           strtoul(patch, NULL, 10) >= DUCKDB_PATCH_MIN;
}

static bool library_check_version(void *library, char err[512])
{
    const char *(*get_version)(void);
    *(void **)&get_version = dlsym(library, "duckdb_library_version");
    const char *version = get_version != NULL ? get_version() : NULL;
    if (version != NULL && version_is_supported(version)) {
        return true;
    }
    struct link_map *loaded;
    snprintf(err, 512,
             "unsupported DuckDB version %.32s in %.200s: Sluice needs " DUCKDB_SERIES
             "%d or a later " DUCKDB_SERIES "x. Install the package sluice-query, or set "
             "SLUICE_DUCKDB to the library that client/query/library fetches",
             version != NULL ? version : "(unknown)",
             dlinfo(library, RTLD_DI_LINKMAP, &loaded) == 0 ? loaded->l_name : "libduckdb.so",
             DUCKDB_PATCH_MIN);
    return false;
}

static bool find_functions(struct duckdb *d, char err[ERR_MAX])
{
    const char *missing = NULL;
#define X(type, name, parameters) \
    *(void **)&d->name = dlsym(d->library, "duckdb_" #name); \
    missing = d->name == NULL ? #name : missing;
    DUCKDB_FUNCTIONS(X)
#undef X
    if (missing != NULL) {
        err_set(err, "libduckdb.so lacks duckdb_%s: it is too old", missing);
    }
    return missing == NULL;
}

/* ---- a database ---- */

static bool open_database(struct duckdb *d, uint64_t memory_max, unsigned threads,
                          char err[ERR_MAX])
{
    char memory[32], count[16], *error = NULL;
    snprintf(memory, sizeof memory, "%" PRIu64 "MB", max_u64(memory_max >> 20, 16));
    snprintf(count, sizeof count, "%u", threads);
    const char *const settings[][2] = {
        {"memory_limit", memory},
        {"threads", count},
        {"autoinstall_known_extensions", "false"}, /* never download extensions */
        {"autoload_known_extensions", "false"},
    };
    void *config;
    if (d->create_config(&config) != 0) {
        return err_fail(err, "DuckDB is out of memory");
    }
    for (size_t i = 0; i < ARRAY_LEN(settings); i++) {
        d->set_config(config, settings[i][0], settings[i][1]);
    }
    bool ok = d->open_ext(NULL, &d->database, config, &error) == 0 &&
              d->connect(d->database, &d->connection) == 0;
    if (!ok) {
        err_set(err, "cannot start DuckDB: %s", error != NULL ? error : "");
    }
    if (error != NULL) {
        d->free(error);
    }
    d->destroy_config(&config);
    return ok;
}

bool duckdb_load(char err[ERR_MAX])
{
    bool loaded = open_library() != NULL;
    if (!loaded) {
        err_set(err,
                "libduckdb.so is missing: install the package sluice-query, or set SLUICE_DUCKDB "
                "to its path (in a source tree, 'client/query/library build' fetches it)");
    }
    return loaded && library_check_version(open_library(), err);
}

struct duckdb *duckdb_start(uint64_t memory_max, unsigned threads, char err[ERR_MAX])
{
    struct duckdb *d = xcalloc(1, sizeof *d);
    if (duckdb_load(err) && (d->library = open_library(), find_functions(d, err)) &&
        open_database(d, memory_max, threads, err)) {
        return d;
    }
    duckdb_end(d);
    return NULL;
}

void duckdb_close_database(struct duckdb *d)
{
    if (d->connection != NULL) {
        d->disconnect(&d->connection);
        d->connection = NULL;
    }
    if (d->database != NULL) {
        d->close(&d->database);
        d->database = NULL;
    }
}

void duckdb_end(struct duckdb *d)
{
    duckdb_close_database(d);
    field_functions_free(d);
    free(d); /* the library stays loaded, because its threads may still be running */
}

/* ---- SQL ---- */

static bool run_query(struct duckdb *d, const char *sql, duckdb_result *r, char err[ERR_MAX])
{
    *r = (duckdb_result){.error = NULL};
    bool ok = d->query(d->connection, sql, r) == 0;
    if (!ok) {
        const char *error = d->result_error(r);
        err_set(err, "%s", error != NULL ? error : "the statement failed");
        d->destroy_result(r);
    }
    return ok;
}

bool duckdb_run(struct duckdb *d, const char *sql, char err[ERR_MAX])
{
    duckdb_result r;
    bool ok = run_query(d, sql, &r, err);
    if (ok) {
        d->destroy_result(&r);
    }
    return ok;
}
