import com.amazonaws.auth.DefaultAWSCredentialsProviderChain;
import com.amazonaws.client.builder.AwsClientBuilder.EndpointConfiguration;
import com.amazonaws.services.cloudwatch.AmazonCloudWatchClientBuilder;
import com.amazonaws.services.dynamodbv2.AmazonDynamoDBClientBuilder;
import com.amazonaws.services.kinesis.AmazonKinesisClientBuilder;
import com.amazonaws.services.kinesis.clientlibrary.exceptions.InvalidStateException;
import com.amazonaws.services.kinesis.clientlibrary.exceptions.ShutdownException;
import com.amazonaws.services.kinesis.clientlibrary.interfaces.IRecordProcessorCheckpointer;
import com.amazonaws.services.kinesis.clientlibrary.interfaces.v2.IRecordProcessor;
import com.amazonaws.services.kinesis.clientlibrary.lib.worker.InitialPositionInStream;
import com.amazonaws.services.kinesis.clientlibrary.lib.worker.KinesisClientLibConfiguration;
import com.amazonaws.services.kinesis.clientlibrary.lib.worker.ShutdownReason;
import com.amazonaws.services.kinesis.clientlibrary.types.InitializationInput;
import com.amazonaws.services.kinesis.clientlibrary.types.ProcessRecordsInput;
import com.amazonaws.services.kinesis.clientlibrary.types.ShutdownInput;
import com.amazonaws.services.kinesis.clientlibrary.types.UserRecord;
import com.amazonaws.services.kinesis.model.Record;
import java.io.FileWriter;
import java.io.IOException;
import java.nio.charset.StandardCharsets;

/**
 * The equivalent of ../Worker.java for KCL 1, which always polls. Its SDK does not read endpoints
 * from the environment, so they are set explicitly.
 */
public final class Worker {
    private static FileWriter file;

    private static synchronized void tell(String lines) {
        try {
            file.write(lines);
            file.flush();
        } catch (IOException e) {
            throw new IllegalStateException(e);
        }
    }

    private static void save(IRecordProcessorCheckpointer checkpointer) {
        try {
            checkpointer.checkpoint();
        } catch (ShutdownException e) {
            // Another worker has the lease, and resumes from the last checkpoint.
        } catch (InvalidStateException e) {
            throw new IllegalStateException(e);
        }
    }

    private static final class Processor implements IRecordProcessor {
        private String shard;

        @Override
        public void initialize(InitializationInput input) {
            shard = input.getShardId();
            tell("begin " + shard + "\n");
        }

        @Override
        public void processRecords(ProcessRecordsInput input) {
            StringBuilder lines = new StringBuilder();
            for (Record r : input.getRecords()) {
                long sub = r instanceof UserRecord ? ((UserRecord) r).getSubSequenceNumber() : 0;
                lines.append("record ").append(shard).append(' ').append(r.getPartitionKey()).append(' ').append(r.getSequenceNumber()).append(' ')
                    .append(sub).append(' ').append(StandardCharsets.UTF_8.decode(r.getData())).append('\n');
            }
            if (lines.length() > 0) {
                tell(lines.toString());
                save(input.getCheckpointer());
            }
        }

        @Override
        public void shutdown(ShutdownInput input) {
            boolean ended = input.getShutdownReason() == ShutdownReason.TERMINATE;
            tell((ended ? "end " : "lost ") + shard + "\n");
            if (ended) {
                save(input.getCheckpointer());
            }
        }
    }

    private static EndpointConfiguration endpoint(String service) {
        return new EndpointConfiguration(System.getenv("AWS_ENDPOINT_URL_" + service), System.getenv("AWS_REGION"));
    }

    public static void main(String[] args) throws Exception {
        file = new FileWriter(args[3], StandardCharsets.UTF_8, true);
        // Intervals are shorter than the defaults, so that a test does not wait for minutes.
        KinesisClientLibConfiguration config = new KinesisClientLibConfiguration(args[0], args[1], new DefaultAWSCredentialsProviderChain(), args[2])
            .withInitialPositionInStream(InitialPositionInStream.TRIM_HORIZON).withIdleTimeBetweenReadsInMillis(200).withFailoverTimeMillis(5000);
        var worker = new com.amazonaws.services.kinesis.clientlibrary.lib.worker.Worker.Builder()
            .recordProcessorFactory(Processor::new).config(config)
            .kinesisClient(AmazonKinesisClientBuilder.standard().withEndpointConfiguration(endpoint("KINESIS")).build())
            .dynamoDBClient(AmazonDynamoDBClientBuilder.standard().withEndpointConfiguration(endpoint("DYNAMODB")).build())
            .cloudWatchClient(AmazonCloudWatchClientBuilder.standard().withEndpointConfiguration(endpoint("CLOUDWATCH")).build()).build();
        new Thread(worker).start();
        while (System.in.read() >= 0) {
            // the parent process sends no input
        }
        System.exit(0);
    }
}
