/* group_offsets.c: see group_offsets.h. */
#include "client/cli/streams/group_offsets.h"

#include <inttypes.h>
#include <stdlib.h>

#include "client/cli/selection.h"
#include "client/cli/streams/stream_loss.h"
#include "client/cli/undo.h"
#include "proto/utf8.h"

static bool parse_pair(char *pair, Sluice__Position *out)
{
    const char *partition_text = strsep(&pair, ":");
    uint64_t partition = 0;
    sluice__position__init(out);
    out->kind = SLUICE__POSITION__KIND__AT_OFFSET;
    bool valid = pair != NULL && cli_parse_number(partition_text, &partition) &&
                 cli_parse_number(pair, &out->offset);
    out->shard = (uint32_t)partition;
    return valid && partition <= INT32_MAX;
}

Sluice__Position *group_offsets_parse(const char *text, size_t *n)
{
    Sluice__Position *all = xcalloc(strlen(text) / strlen("0:0,") + 2, sizeof *all);
    char *copy = xstrdup(text);
    bool valid = true;
    *n = 0;
    for (char *rest = copy, *pair; valid && (pair = strsep(&rest, ",")) != NULL;) {
        valid = parse_pair(pair, &all[(*n)++]);
    }
    free(copy);
    if (!valid) {
        free(all);
    }
    return valid ? all : NULL;
}

/* Returns the offset of the partition's next record, or CLI_NO_OFFSET if that is unknown. */
static uint64_t find_partition_end(const Sluice__StreamInfo *s, uint32_t partition)
{
    const Sluice__ShardInfo *last = NULL;
    for (size_t i = 0; i < s->n_shards; i++) { /* parents come first */
        last = s->shards[i]->partition == partition ? s->shards[i] : last;
    }
    bool known = last != NULL && last->has_base && last->end_offset != CLI_NO_OFFSET;
    return known ? last->base_offset + last->end_offset + last->unstable : CLI_NO_OFFSET;
}

static int check_offset(const Sluice__StreamInfo *s, const Sluice__Position *p)
{
    if (p->shard >= s->partitions) {
        return cli_error("no offset was set: stream '%s' has no partition %" PRIu32, s->name,
                         p->shard);
    }
    uint64_t end = find_partition_end(s, p->shard);
    if (p->offset > end) {
        return cli_error("no offset was set: partition %" PRIu32 " of stream '%s' ends at offset "
                         "%" PRIu64 ", before %" PRIu64,
                         p->shard, s->name, end, p->offset);
    }
    return CLI_DONE;
}

int group_offsets_check(struct cli *c, const char *stream, const Sluice__Position *all, size_t n)
{
    if (!cli_open(c)) {
        return CLI_FAILED;
    }
    Sluice__StreamReply *reply;
    if (stream_loss_describe(c, stream, &reply) != 0) {
        return CLI_DONE; /* the reset reports a missing stream, and needs no other permission */
    }
    cli_ask_ends(c, reply->stream);
    int status = CLI_DONE;
    for (size_t i = 0; i < n && status == CLI_DONE && reply->stream->partitions > 0; i++) {
        status = check_offset(reply->stream, &all[i]);
    }
    cli_free(reply);
    return status;
}

Sluice__KafkaGroupsReply *group_offsets_fetch(struct cli *c, const char *group)
{
    Sluice__KafkaGroups m = SLUICE__KAFKA_GROUPS__INIT;
    Sluice__KafkaGroupsReply *reply;
    m.group = (char *)(uintptr_t)group;
    return cli_ask(c, FRAME_KAFKA_GROUPS, &m.base, NULL, &reply, NULL, 0) == 0 ? reply : NULL;
}

bool group_offsets_print_undo(const Sluice__KafkaGroupsReply *before,
                              const Sluice__KafkaGroupChange *change)
{
    const char *stream = change->stream;
    bool was_deleted = change->change == SLUICE__KAFKA_GROUP_CHANGE__CHANGE__DELETE;
    const Sluice__KafkaGroupInfo *g =
        before != NULL && before->n_groups == 1 ? before->groups[0] : NULL;
    const char *current = NULL;
    for (size_t i = 0; g != NULL && i < g->n_partitions; i++) {
        const Sluice__KafkaGroupPartition *p = g->partitions[i];
        if (p->offset < 0 || (stream[0] != '\0' && strcmp(p->stream, stream) != 0)) {
            continue;
        }
        if (current == NULL || strcmp(current, p->stream) != 0) {
            fprintf(stderr, "%sTo undo this: ", current != NULL ? "\n" : "");
            cli_print_program();
            fputs(" group reset ", stderr);
            utf8_tame(g->name, strlen(g->name), "");
            cli_print_shell_word(g->name);
            fprintf(stderr, "%s --stream %s --offsets ", was_deleted ? " --create" : "", p->stream);
            current = p->stream;
        } else {
            fputc(',', stderr);
        }
        fprintf(stderr, "%" PRIu32 ":%" PRId64, p->partition, p->offset);
    }
    if (current != NULL) {
        fputc('\n', stderr);
    }
    return current != NULL;
}
