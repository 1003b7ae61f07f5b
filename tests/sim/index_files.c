/* index_files.c: deletes and damages index files, which must change nothing (rule T12). */
#include <stdio.h>

#include "proto/base.h"
#include "tests/sim/world.h"

enum { FILES_MAX = 256, PATH_BYTES = 64 };

struct index_paths {
    const char *dir;
    char paths[FILES_MAX][PATH_BYTES];
    unsigned n;
};

static void note_file(void *arg, const char *name)
{
    struct index_paths *files = arg;
    if (strncmp(name, "index-", 6) == 0 && files->n < FILES_MAX) {
        snprintf(files->paths[files->n++], PATH_BYTES, "%s/%.22s", files->dir, name);
    }
}

static void damage_file(struct world_node *n, struct env *env, const char *path)
{
    struct sim *sim = n->world->sim;
    struct env_file *file;
    if (env_file_open(env, path, ENV_OPEN_READ, &file) != 0) {
        return;
    }
    int64_t size = env_file_size(env, file);
    env_file_close(env, file);
    uint64_t pos = size > 0 ? sim_random(sim) % (uint64_t)size : 0;
    switch (size > 0 ? sim_random(sim) % 8 : 0) {
    case 0:
        env_unlink(env, path);
        break;
    case 1:
        sim_disk_flip_bit(n->host, path, 8 * pos + sim_random(sim) % 8);
        break;
    case 2:
        sim_disk_zero(n->host, path, pos, (uint64_t)size - pos);
        break;
    default:
        break; /* most files stay intact, so that recovery uses them */
    }
}

void index_files_damage(struct world_node *n, struct env *env)
{
    if (n->world->options.seed % 2 == 0) {
        return;
    }
    for (unsigned lane = 0; lane < n->settings.lanes; lane++) {
        char dir[32];
        snprintf(dir, sizeof dir, "data/lane-%u", lane);
        struct index_paths files = {.dir = dir};
        env_dir_list(env, dir, note_file, &files);
        for (unsigned i = 0; i < files.n; i++) {
            damage_file(n, env, files.paths[i]);
        }
    }
}
