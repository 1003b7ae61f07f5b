/* function_code.c: uploads a function's code from a zip archive or a directory. */
#include "client/cli/jobs/function.h"

#include <archive.h>
#include <archive_entry.h>
#include <fts.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "client/common/function_code.h"
#include "proto/util/err.h"

enum { BLOCK = 64 << 10 };

#define TEXT(s) ((char *)(uintptr_t)(s))

/* ---- a file ---- */

/* Checks the archive's entries: it must be readable, unencrypted, not empty and not too large
 * unpacked. Prints an error and returns false otherwise. */
static bool validate_archive(const char *name, struct cli_archive *a)
{
    struct archive *in = archive_read_new();
    struct archive_entry *entry;
    uint64_t unpacked = 0;
    int rc = archive_read_support_format_zip_seekable(in);
    rc = rc == ARCHIVE_OK ? archive_read_open_memory(in, a->data, a->size) : rc;
    bool encrypted = false;
    size_t files = 0;
    while (rc == ARCHIVE_OK && (rc = archive_read_next_header(in, &entry)) == ARCHIVE_OK) {
        encrypted = encrypted || archive_entry_is_encrypted(entry);
        unpacked += (uint64_t)archive_entry_size(entry);
        files++;
    }
    char err[ERR_MAX];
    err_set(err, "%s", rc != ARCHIVE_EOF ? archive_error_string(in) : "");
    archive_read_free(in);
    if (encrypted) {
        cli_error("'%s' is encrypted; password-protected archives are not supported", name);
    } else if (rc != ARCHIVE_EOF) {
        cli_error("'%s' is not a readable zip archive: %s", name, err);
    } else if (files == 0) {
        cli_error("'%s' contains no files", name);
    } else if (unpacked > FUNCTION_UNPACKED_MAX) {
        cli_error("'%s' is %llu MiB uncompressed; the limit is %d MiB", name,
                  (unsigned long long)(unpacked >> 20), FUNCTION_UNPACKED_MAX >> 20);
    } else {
        a->unpacked_size = unpacked;
        return true;
    }
    return false;
}

static bool too_large(const char *name, uint64_t size)
{
    if (size > FUNCTION_ARCHIVE_MAX) {
        cli_error("'%s' is %llu MiB as a zip archive; the limit is %d MiB", name,
                  (unsigned long long)((size + (1 << 20) - 1) >> 20), FUNCTION_ARCHIVE_MAX >> 20);
        return true;
    }
    return false;
}

static bool read_file(const char *name, struct cli_archive *out)
{
    FILE *f = fopen(name, "rb");
    struct stat s;
    if (f == NULL || fstat(fileno(f), &s) != 0 || !S_ISREG(s.st_mode)) {
        cli_error("cannot read '%s': %s", name, f == NULL ? strerror(errno) : "not a regular file");
        if (f != NULL) {
            fclose(f);
        }
        return false;
    }
    bool good = !too_large(name, (uint64_t)s.st_size);
    if (good) {
        out->size = (size_t)s.st_size;
        out->data = xmalloc(out->size + 1);
        good = fread(out->data, 1, out->size, f) == out->size ||
               (cli_error("cannot read '%s': %s", name, strerror(errno)), false);
    }
    fclose(f);
    return good && validate_archive(name, out);
}

/* ---- a directory ---- */

/* Write callback of archive_write_open(): appends to the in-memory archive. */
static la_ssize_t append_to_archive(struct archive *to, void *arg, const void *data, size_t n)
{
    struct cli_archive *a = arg;
    if (a->size + n > (size_t)FUNCTION_ARCHIVE_MAX + BLOCK) {
        /* allow a little over the limit, so that too_large() reports the size */
        archive_set_error(to, EFBIG, "too large");
        return -1;
    }
    a->data = xrealloc(a->data, a->size + n);
    memcpy(a->data + a->size, data, n);
    a->size += n;
    return (la_ssize_t)n;
}

static bool add_file(struct archive *to, const FTSENT *f, const char *name)
{
    struct archive_entry *entry = archive_entry_new();
    archive_entry_set_pathname(entry, name);
    archive_entry_set_filetype(entry, AE_IFREG);
    archive_entry_set_perm(entry, f->fts_statp->st_mode & 0777);
    archive_entry_set_size(entry, f->fts_statp->st_size);
    archive_entry_set_mtime(entry, f->fts_statp->st_mtime, 0);
    bool good = archive_write_header(to, entry) == ARCHIVE_OK;
    archive_entry_free(entry);
    FILE *in = good ? fopen(f->fts_accpath, "rb") : NULL;
    if (good && in == NULL) {
        archive_set_error(to, errno, "cannot read '%s': %s", name, strerror(errno));
        return false;
    }
    char block[BLOCK];
    size_t n;
    while (good && (n = fread(block, 1, sizeof block, in)) > 0) {
        good = archive_write_data(to, block, n) == (la_ssize_t)n;
    }
    if (in != NULL) {
        fclose(in);
    }
    return good;
}

static int by_name(const FTSENT **a, const FTSENT **b)
{
    return strcmp((*a)->fts_name, (*b)->fts_name);
}

/* Adds all files under the directory in name order, so that the same files give the same
 * archive. */
static bool add_files(struct archive *to, const char *directory)
{
    char *paths[] = {TEXT(directory), NULL};
    FTS *tree = fts_open(paths, FTS_LOGICAL | FTS_NOCHDIR, by_name);
    FTSENT *f;
    bool good = tree != NULL;
    size_t head = strlen(directory), files = 0;
    while (good && (f = fts_read(tree)) != NULL) {
        const char *name = f->fts_path + head;
        name += strspn(name, "/");
        if (f->fts_info == FTS_F) {
            good = add_file(to, f, name);
            files++;
        } else if (f->fts_info != FTS_D && f->fts_info != FTS_DP) {
            good = false;
            archive_set_error(to, f->fts_errno, "cannot add '%s' to the archive: %s", f->fts_path,
                              f->fts_info == FTS_DC ? "it links to a parent directory"
                              : f->fts_errno != 0   ? strerror(f->fts_errno)
                                                    : "it is neither a file nor a directory");
        }
    }
    if (tree != NULL) {
        fts_close(tree);
    }
    if (good && files == 0) {
        archive_set_error(to, ENOENT, "it contains no files");
    }
    return good && files > 0;
}

static bool zip_directory(const char *directory, struct cli_archive *out)
{
    struct archive *to = archive_write_new();
    bool good = archive_write_set_format_zip(to) == ARCHIVE_OK &&
                archive_write_set_bytes_in_last_block(to, 1) == ARCHIVE_OK &&
                archive_write_open(to, out, NULL, append_to_archive, NULL) == ARCHIVE_OK &&
                add_files(to, directory) && archive_write_close(to) == ARCHIVE_OK;
    char err[ERR_MAX];
    const char *error = archive_error_string(to);
    err_set(err, "%s", error != NULL ? error : strerror(errno));
    bool large = archive_errno(to) == EFBIG;
    archive_write_free(to);
    if (!good && large) {
        cli_error("directory '%s' exceeds %d MiB as a zip archive", directory,
                  FUNCTION_ARCHIVE_MAX >> 20);
    } else if (!good) {
        cli_error("cannot archive directory '%s': %s", directory, err);
    }
    return good && !too_large(directory, out->size) && validate_archive(directory, out);
}

bool cli_archive_read(struct cli *c, struct cli_archive *out)
{
    const char *zip = cli_value(c, "zip"), *directory = cli_value(c, "folder");
    *out = (struct cli_archive){0};
    if (zip != NULL && directory != NULL) {
        cli_error("--zip cannot be combined with --folder");
        return false;
    }
    bool good =
        zip != NULL ? read_file(zip, out) : directory == NULL || zip_directory(directory, out);
    if (!good) {
        free(out->data);
        out->data = NULL;
    }
    return good;
}

bool cli_archive_same(const struct cli_archive *a, const Sluice__FunctionCode *code)
{
    uint8_t hash[FUNCTION_HASH];
    function_hash(a->data, a->size, hash);
    return code != NULL && code->sha256.len == sizeof hash &&
           memcmp(code->sha256.data, hash, sizeof hash) == 0;
}

bool cli_archive_is_lost(const struct cli *c, const char *function,
                         const Sluice__FunctionCode *code)
{
    struct sluice *s;
    uint8_t *archive = NULL;
    if (sluice_connect(c->endpoints, &s) != 0) {
        return false;
    }
    int rc = function_code_get(s, function, code, &archive);
    sluice_disconnect(s);
    free(archive);
    return rc == SLUICE_E_NOT_FOUND;
}

/* ---- the upload ---- */

int cli_archive_store(struct cli *c, const char *function, const struct cli_archive *a,
                      uint8_t hash[FUNCTION_HASH], Sluice__FunctionCode *code)
{
    struct sluice *s;
    int rc = sluice_connect(c->endpoints, &s);
    if (rc != 0) {
        return cli_error("cannot upload the code: %s", sluice_error_text(rc));
    }
    rc = function_code_put(s, function, a->data, a->size, hash, code);
    code->unpacked_size = a->unpacked_size;
    int status = CLI_DONE;
    if (rc != 0) {
        status = cli_failed(c, "cannot upload the code", rc, sluice_error_outcome(rc),
                            sluice_message(s), "");
    }
    sluice_disconnect(s);
    return status;
}

int cli_archive_activate(struct cli *c, Sluice__FunctionCode *code)
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    Sluice__Function f = SLUICE__FUNCTION__INIT;
    f.code = code;
    job.kind = SLUICE__JOB_KIND__FUNCTION;
    job.function = &f;
    m.change = SLUICE__JOB_CHANGE__CHANGE__CODE;
    return cli_job_change(c, &m, &job, NULL);
}
