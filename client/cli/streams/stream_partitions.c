/* See stream_partitions.h. */
#include "client/cli/streams/stream_partitions.h"

#include <inttypes.h>
#include <stdlib.h>

#include "client/cli/records/kafka_offsets.h"

static int compare_by_partition(const void *a, const void *b)
{
    const Sluice__ShardInfo *x = *(Sluice__ShardInfo *const *)a;
    const Sluice__ShardInfo *y = *(Sluice__ShardInfo *const *)b;
    if (x->partition != y->partition) {
        return x->partition < y->partition ? -1 : 1;
    }
    return (x->shard > y->shard) - (x->shard < y->shard);
}

static void add_offset(struct cli_table *t, json_t *row, const char *name,
                       const Sluice__ShardInfo *s, uint64_t offset)
{
    if (s->has_base && offset != CLI_NO_OFFSET) {
        offset += s->base_offset;
        cli_table_cell(t, "%" PRIu64, offset);
        json_object_set_new(row, name, json_integer((json_int_t)offset));
    } else {
        cli_table_cell(t, "?");
        json_object_set_new(row, name, json_null());
    }
}

int stream_partitions_print(struct cli *c, const char *stream)
{
    Sluice__StreamReply *reply;
    int status = cli_describe(c, stream, &reply);
    if (status != CLI_DONE) {
        return status;
    }
    Sluice__StreamInfo *info = reply->stream;
    if (!kafka_offsets_exist(info)) {
        cli_free(reply);
        return CLI_FAILED;
    }
    cli_ask_ends(c, info);
    if (info->n_shards > 1) {
        qsort(info->shards, info->n_shards, sizeof *info->shards, compare_by_partition);
    }
    static const char *const titles[] = {"PARTITION", "SHARD", "STATE", "FIRST", "NEXT"};
    struct cli_table t = cli_table_begin(titles, ARRAY_LEN(titles));
    json_t *all = json_array();
    for (size_t i = 0; i < info->n_shards; i++) {
        const Sluice__ShardInfo *s = info->shards[i];
        json_t *row = json_pack("{s:I, s:I, s:b}", "partition", (json_int_t)s->partition, "shard",
                                (json_int_t)s->shard, "open", s->open);
        cli_table_cell(&t, "%u", s->partition);
        cli_table_cell(&t, "%u", s->shard);
        cli_table_cell(&t, "%s", s->open ? "open" : "closed");
        bool has_first = s->absent != CLI_NO_OFFSET; /* otherwise compacted records may precede */
        add_offset(&t, row, "first", s, has_first ? s->first_offset : CLI_NO_OFFSET);
        add_offset(&t, row, "next", s, s->end_offset + s->unstable);
        json_array_append_new(all, row);
    }
    cli_free(reply);
    return cli_print_list(c, all, &t);
}
