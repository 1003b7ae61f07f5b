/* job_skip.c: makes a job pass one record. */
#include <inttypes.h>

#include "client/cli/jobs/job.h"
#include "proto/job.h"

bool cli_job_parse_record(const struct cli *c, const char *word, char sequence[SEQNO_TEXT_MAX],
                          uint32_t *sub)
{
    size_t len = strcspn(word, ".");
    uint64_t index = 0;
    struct seqno number;
    snprintf(sequence, SEQNO_TEXT_MAX, "%.*s", (int)min_u64(len, SEQNO_TEXT_MAX - 1), word);
    if (len >= SEQNO_TEXT_MAX || !seqno_parse(sequence, &number) || seqno_is_place(&number) ||
        (word[len] == '.' && (!cli_parse_number(word + len + 1, &index) || index > UINT32_MAX))) {
        cli_usage(c,
                  "RECORD must be a sequence number, followed by .N for a record in an aggregate; "
                  "not '%.100s'",
                  word);
        return false;
    }
    seqno_format(&number, sequence);
    *sub = (uint32_t)index;
    return true;
}

/* Returns the refused record at which the shard is stuck, or NULL. */
static const Sluice__JobRecord *refused_record(const Sluice__JobShardStatus *shard)
{
    struct seqno number;
    const Sluice__JobState *report = shard->report;
    return shard->state == SLUICE__JOB_SHARD_STATUS__STATE__STUCK && report != NULL &&
                   report->stuck_refused && report->stuck_record != NULL &&
                   seqno_parse(report->stuck_record->sequence_number, &number)
               ? report->stuck_record
               : NULL;
}

/* Finds the one refused record at which the job is stuck. Returns the exit status. */
static int find_stuck_record(struct cli *c, const Sluice__JobListReply *jobs,
                             char sequence[SEQNO_TEXT_MAX], uint32_t *sub)
{
    Sluice__JobStatusQuery query = SLUICE__JOB_STATUS_QUERY__INIT;
    Sluice__JobStatusReply *reply;
    query.kind = jobs->jobs[0]->kind;
    query.name = jobs->jobs[0]->name;
    query.shards = true;
    query.map_version = jobs->map_version;
    int status = cli_request(c, FRAME_JOB_STATUS, &query.base, NULL, &reply);
    if (status != CLI_DONE) {
        return status;
    }
    size_t found = 0;
    for (size_t i = 0; reply->n_statuses == 1 && i < reply->statuses[0]->n_by_shard; i++) {
        const Sluice__JobShardStatus *shard = reply->statuses[0]->by_shard[i];
        const Sluice__JobRecord *record = refused_record(shard);
        if (record != NULL) {
            snprintf(sequence, SEQNO_TEXT_MAX, "%s", record->sequence_number);
            *sub = record->sub_sequence_number;
            fprintf(stderr, "shard %" PRIu32 " is stuck at record %s.%" PRIu32 "\n", shard->shard,
                    sequence, *sub);
            found++;
        }
    }
    cli_free(reply);
    if (found > 1) {
        return cli_error("several shards are stuck: specify the RECORD to skip");
    }
    return found == 1 ? CLI_DONE
                      : cli_error("%s %s is not stuck at a rejected record. To skip another "
                                  "record, specify it; 'describe' shows where the job is waiting",
                                  job_noun(query.kind), query.name);
}

static int send_skip(struct cli *c, const Sluice__JobInfo *stored, char *sequence, uint32_t sub)
{
    const char *stream = stored->stream;
    Sluice__JobRecord record = SLUICE__JOB_RECORD__INIT;
    Sluice__JobRecord *records[] = {&record};
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    Sluice__JobChange change = SLUICE__JOB_CHANGE__INIT;
    record.sequence_number = sequence;
    record.sub_sequence_number = sub;
    job.kind = stored->kind;
    job.skips = records;
    job.n_skips = 1;
    change.change = SLUICE__JOB_CHANGE__CHANGE__SKIP;
    int status = cli_job_change(c, &change, &job, NULL);
    if (status != CLI_DONE) {
        return status;
    }
    struct seqno number;
    seqno_parse(sequence, &number);
    if (c->json) {
        cli_print_json(json_pack("{s:s, s:I, s:s, s:I}", job_noun(job.kind), job.name, "shard",
                                 (json_int_t)number.shard, "sequence_number", sequence,
                                 "sub_sequence_number", (json_int_t)sub));
        return CLI_DONE;
    }
    fprintf(stderr, "%s %s will skip record %s.%" PRIu32 ", unless it has already passed it\n",
            job_noun(job.kind), job.name, sequence, sub);
    if (stream[0] != '\0') {
        fprintf(stderr, "  To read it: sluice get %s --shard %" PRIu32 " --start %s --limit 1\n",
                stream, number.shard, sequence);
    }
    return CLI_DONE;
}

int cli_job_skip(struct cli *c)
{
    char sequence[SEQNO_TEXT_MAX] = "";
    uint32_t sub = 0;
    if (c->n_words > 1 && !cli_job_parse_record(c, c->words[1], sequence, &sub)) {
        return CLI_USAGE;
    }
    Sluice__JobListReply *jobs;
    int status = cli_job_fetch(c, cli_job_kind(c), c->words[0], "", &jobs);
    if (status != CLI_DONE) {
        return status;
    }
    if (jobs->jobs[0]->stream[0] == '\0' && !cli_flag(c, "force")) {
        status =
            cli_error("delivery %s accepts direct puts, so a skipped record would be lost. Keep it "
                      "with 'sluice delivery update --dead-letter STREAM', or use --force",
                      c->words[0]);
    } else if (c->n_words == 1) {
        status = find_stuck_record(c, jobs, sequence, &sub);
    }
    if (status == CLI_DONE) {
        status = send_skip(c, jobs->jobs[0], sequence, sub);
    }
    cli_free(jobs);
    return status;
}
