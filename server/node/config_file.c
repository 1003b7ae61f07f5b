/* config_file.c: see config_file.h. */
#include "server/node/config_file.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/crc32c.h"

enum { FILE_MAGIC = 0x46434c53, FILE_VERSION = 1, HEADER_BYTES = 21, PATH_BYTES = 1100 };
enum { FILE_BYTES_MAX = MAP_CONFIG_BYTES + 64 };

void config_file_encode(const uint8_t cluster_id[16], const struct map_config *config,
                        struct out_buffer *out)
{
    out_u32(out, FILE_MAGIC);
    out_u8(out, FILE_VERSION);
    out_bytes(out, cluster_id, 16);
    map_config_encode(config, out);
    out_u32(out, crc32c(0, out->data, out->len));
}

struct map_config *config_file_decode(const uint8_t cluster_id[16], const uint8_t *data, size_t n)
{
    if (n < HEADER_BYTES + 4 || get_u32(data) != FILE_MAGIC || data[4] != FILE_VERSION ||
        memcmp(data + 5, cluster_id, 16) != 0 || get_u32(data + n - 4) != crc32c(0, data, n - 4)) {
        return NULL;
    }
    struct cursor c = {.p = data + HEADER_BYTES, .left = n - HEADER_BYTES - 4};
    struct map_config *config = map_config_decode(&c);
    if (c.left != 0) {
        map_config_unref(config);
        return NULL;
    }
    return config;
}

int config_file_load(struct env *env, const char *dir, const uint8_t cluster_id[16],
                     struct map_config **out)
{
    char path[PATH_BYTES];
    snprintf(path, sizeof path, "%s/" CONFIG_FILE_NAME, dir);
    *out = NULL;
    struct env_file *file;
    int rc = env_file_open(env, path, ENV_OPEN_READ, &file);
    if (rc != 0) {
        return rc;
    }
    int64_t n = env_file_size(env, file);
    if (n > 0 && n <= FILE_BYTES_MAX) {
        uint8_t *data = xmalloc((size_t)n);
        n = env_file_pread(env, file, data, (size_t)n, 0);
        *out = n > 0 ? config_file_decode(cluster_id, data, (size_t)n) : NULL;
        free(data);
    }
    env_file_close(env, file);
    return n < 0 ? (int)n : *out == NULL ? -EBADMSG : 0;
}

int config_file_store(struct env *env, const char *dir, const struct out_buffer *bytes)
{
    char path[PATH_BYTES], new_path[PATH_BYTES];
    snprintf(path, sizeof path, "%s/" CONFIG_FILE_NAME, dir);
    snprintf(new_path, sizeof new_path, "%s/" CONFIG_FILE_NAME ".new", dir);
    struct env_file *file;
    int rc = env_file_open(env, new_path, ENV_OPEN_WRITE | ENV_OPEN_CREATE, &file);
    if (rc != 0) {
        return rc;
    }
    rc = env_file_truncate(env, file, 0);
    rc = rc == 0 ? env_file_pwrite(env, file, bytes->data, bytes->len, 0) : rc;
    rc = rc == 0 ? env_file_sync(env, file) : rc;
    env_file_close(env, file);
    rc = rc == 0 ? env_rename(env, new_path, path) : rc;
    return rc == 0 ? env_dir_sync(env, dir) : rc;
}
