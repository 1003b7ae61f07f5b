/* help_text.c: see help.h. */
#include "client/cli/help.h"

static const struct cli_term global_options[] = {
    {"--endpoint LIST", "nodes of the cluster as HOST:PORT,..., of which any one is sufficient "
                        "(default: $SLUICE_ENDPOINTS or 127.0.0.1:4570)"},
    {"--profile NAME", "take the endpoints, the CA and the credentials from this section of "
                       "~/.config/sluice/profiles, unless an option or a variable gives them "
                       "(default: $SLUICE_PROFILE, or the section [default])"},
    {"-o FORMAT", "output format: text (default) or json"},
    {"--help", "show the command groups, or help for a command"},
    {"--version", "show the version"},
    {NULL, NULL},
};

static const struct cli_term value_formats[] = {
    {"SIZE", "a whole number followed by B, KiB, MiB or GiB, such as 5MiB"},
    {"DURATION", "a whole number followed by ms, s, m, h, d or w, such as 5m for 5 minutes"},
    {"TIME", "2026-01-31T12:00:00Z (or +02:00), Unix time in s or ms, or -5m (also s, h, d, w)"},
    {"POSITION", "oldest, latest or a TIME"},
    {NULL, NULL},
};

static const struct cli_term variables[] = {
    {"SLUICE_ENDPOINTS", "the default for --endpoint"},
    {"SLUICE_PROFILE", "the default for --profile. It is ignored if --endpoint selects another "
                       "cluster, and refused if SLUICE_ENDPOINTS does"},
    {"SLUICE_CA", "PEM file with the cluster's CA certificates. If it is set, all connections use "
                  "TLS; otherwise they are not encrypted"},
    {"SLUICE_CERT", "PEM file with your client certificate, which takes precedence over an access "
                    "key. A changed file is reloaded for the next connection"},
    {"SLUICE_KEY", "PEM file with the private key of your client certificate"},
    {"AWS_ACCESS_KEY_ID", "the access key with which you authenticate"},
    {"AWS_SECRET_ACCESS_KEY", "the access key's secret, which is never transmitted"},
    {"AWS_PROFILE", "the profile in ~/.aws whose access key is used if you have no other "
                    "credentials"},
    {"SLUICE_TOKEN_FILE", "file with an OpenID Connect token to use instead of an access key"},
    {"SLUICE_ROLE_ARN", "the role to assume, if several trust the token"},
    {"SLUICE_ZONE", "your zone. Records are read from a replica in it if possible"},
    {"SLUICE_SECRET",
     "a connection's secret or a backup's passphrase, instead of a file or a prompt"},
    {"AWS_REGION",
     "the region for which bench --kinesis signs requests (default: $AWS_DEFAULT_REGION)"},
    {"SLUICE_LIBRDKAFKA", "the library with which migrate reads Kafka (default: librdkafka.so.1)"},
    {"SLUICE_IPSEC_MB",
     "if it is off, the command encrypts with OpenSSL instead of the library ipsec-mb"},
    {NULL, NULL},
};

static const struct cli_term exit_statuses[] = {
    {"0", "success"},
    {"1", "failure"},
    {"2", "invalid arguments"},
    {"3", "failure with an unknown outcome: the request may have been applied"},
    {"4", "the cluster's state is unknown (cluster status, cluster check, node list)"},
    {"5", "the cluster is at risk or degraded, or nodes cannot stop (cluster check)"},
    {"6", "some shards are unavailable (cluster check)"},
    {"7", "data is lost because objects in the store are missing or damaged"},
    {"8", "the backup was damaged, and is now repaired (store verify)"},
    {"130", "interrupted"},
    {NULL, NULL},
};

const struct cli_section cli_sections[] = {
    {"Global options", global_options},
    {"Value formats", value_formats},
    {"Environment", variables},
    {"Exit status", exit_statuses},
    {NULL, NULL},
};

static const struct {
    const char *names; /* of commands or groups, each between two bars */
    const char *text;
} notes[] = {
    {"|get|tail|consume|",
     "Use 'sluice get' to inspect a stream, and 'sluice tail' to watch it. They need no setup and "
     "save no position. Use 'sluice consume' to process records: it saves checkpoints, resumes "
     "after a restart, and shares the shards among its instances. Use 'sluice tail --consumer' "
     "to read through a registered consumer, which has its own throughput but saves no position."},
    {"|consumer|app|group|",
     "Use 'sluice app' for applications, which are the consumer groups of 'sluice consume', "
     "Sluice's libraries and the Kinesis Client Library. Use 'sluice group' for the consumer "
     "groups of Kafka clients. Both store read positions, and are created by their first reader. "
     "Use 'sluice consumer' for registered consumers (enhanced fan-out in Kinesis), which give a "
     "reader its own throughput but store no position."},
    {"|put|produce|",
     "Use 'sluice put' to write a file or a pipe, as in: echo 'hello' | sluice put orders. Use "
     "'sluice produce' from a program that needs the outcome of each record."},
    {"|sql|query|",
     "Use 'sluice sql' to run a statement now and see its result; SHOW TABLES lists the streams. "
     "Use 'sluice query' for SQL that keeps running on the cluster's workers. In SQL, a name with "
     "a hyphen or a dot needs double quotes, as in: SELECT * FROM \"web-logs\"."},
    {"|put|", "The newline is not part of the data, and an empty line is a record too. Without "
              "--crlf, a carriage return before the newline is stored, but is never part of a key. "
              "Lines that --key-regex does not match are spread evenly over the shards."},
    {"|put|", "If a line is not acknowledged, the command stops reading and reports that line's "
              "number. No later line is stored in the same shard, but other shards may have "
              "accepted later lines, so use --rest to resume. After Ctrl-C, the command waits up "
              "to two seconds for lines in flight."},
    {"|get|", "With --format json, each line has the fields shard, sequence, offset, time_ms, key "
              "and data. Bytes that are not UTF-8 are in key_base64 and data_base64 instead. A "
              "stream's formats add decoded or decode_error, and --deaggregate adds sub_sequence. "
              "An unreadable record is an error, and is never skipped."},
    {"|get|tail|",
     "--key reads all shards unless the stream's distribution is keys. In the output of --show-key "
     "and --show-headers, a null key is \\N, and a header with a null value has no equals sign. "
     "Control characters, backslashes, bytes that are not UTF-8, and the separators within a "
     "header are printed as \\xHH."},
    {"|tail|",
     "A registered consumer has one reader per shard. A second reader waits until 5 seconds after "
     "the first one subscribed, and then takes over. The first reader exits with status 1."},
    {"|transform|", "COMMAND must flush each line. If it exits or stops responding, it is "
                    "restarted and receives the records again. The first record of each batch is "
                    "passed twice; if the two outputs differ, the command exits with status 1."},
    {"|sql|",
     "In CSV and TSV files, a string that resembles a formula is prefixed with an apostrophe."},
    {"|stream update|",
     "You can change --shards ten times a day, or more often if the stream's limits are off. "
     "Producers and consumers keep running, and the status is UPDATING until resharding finishes."},
    {"|stream tag|", "The limit is 50 tags. Keys have 1 to 128 characters and values up to 256. "
                     "Both can contain letters, digits, whitespace and _ . : / = + - % @."},
    {"|stream policy|", "The policy is an AWS IAM document of at most 20 KiB."},
    {"|stream metrics|", "One-minute data is retained for 3 hours, five-minute data for 2 days, "
                         "and hourly data for 35 days."},
    {"|consumer register|", "A stream can have 20 registered consumers, or 50 in on-demand mode. "
                            "If its limits are on, each can read 2 MiB/s per shard."},
    {"|transaction list|", "If some coordinators do not reply, the command lists the transactions "
                           "of the others and exits with status 1."},
    {"|transaction abort|",
     "An abort that --force makes without the coordinator does not fence the producer."},
    {"|migrate|",
     "Keep 'copy' running. Stop each consumer, run 'groups', and start the consumer on Sluice. "
     "Then stop a topic's producers, revoke their access to Kafka, and run 'verify' and 'finish'. "
     "Each command can be interrupted and repeated, and needs librdkafka 2.6.1 or later."},
    {"|key renew|", "All nodes must be running."},
    {"|key rotation|", "The cluster's default key always rotates, by default once a year."},
    {"|node remove|",
     "The node can rejoin only through 'sluice node add'. You should also revoke its certificate."},
    {"|cert|", "DIR holds private keys, and must not be accessible to others. Each node needs "
               "ca.pem (the tls-ca setting), clients-ca.pem (tls-clients-ca), and its own "
               "certificate and key. Clients need ca.pem ($SLUICE_CA). New certificates are "
               "backdated by one hour to allow for clock skew, and never outlive their CA."},
    {"|bench|", "A benchmark ends with one line of JSON. Only acknowledged records count, 1 MB is "
                "1,000,000 bytes, and the exit status is 1 if there were errors. If every node "
                "responds at its admin address, the line includes server_cpu_s (CPU time of all "
                "nodes), written_per_byte (journal bytes per payload byte), prewritten_per_byte "
                "(the same for preallocation), server_rss_mb_max (memory of the largest node) and, "
                "for local nodes, others_cores (CPU use of other processes)."},
    {"|bench put|",
     "With --kinesis, throttled records are retried for 30 seconds. Rejected records, and those "
     "with an unknown outcome, count as errors. Node metrics are then fetched only with --admin."},
    {"|bench push|", "consumer_mb_per_s_min is the throughput of the slowest consumer. "
                     "consumer_stored_mb_per_s_min counts its bytes as they are stored, which is "
                     "what the limit of 2 MiB/s applies to."},
    {"|bench scale|",
     "The result has the time until the request completes (made_ms), all shards have leaders "
     "(led_ms), and each has stored a record (writable_ms). Memory per replica is reported only "
     "for nodes that have served no load since they started."},
    {"|bench growth|", "For each load step, throttled_s is the time until throttling ended, or "
                       "null if it did not end. The fields lost, doubled and disordered count the "
                       "errors in the records that were read back."},
};

const char *cli_next_note(const char *name, size_t *cursor)
{
    char key[80];
    snprintf(key, sizeof key, "|%s|", name);
    while (*cursor < ARRAY_LEN(notes)) {
        size_t i = (*cursor)++;
        if (strstr(notes[i].names, key) != NULL) {
            return notes[i].text;
        }
    }
    return NULL;
}
