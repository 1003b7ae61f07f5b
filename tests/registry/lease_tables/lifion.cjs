// A lifion-kinesis worker that prints each record of the stream "orders". Usage: lifion.cjs URL
const Kinesis = require("lifion-kinesis");

const aws = { endpoint: process.argv[2], region: "us-east-1" };
const kinesis = new Kinesis({
  ...aws,
  dynamoDb: { ...aws, tags: { team: "billing" } },
  streamName: "orders",
  consumerGroup: "billing",
  initialPositionInStream: "TRIM_HORIZON",
  leaseAcquisitionInterval: 1000,
  logger: { error: console.error },
});
kinesis.on("data", ({ records }) => records.forEach(({ data }) => console.log(data.n)));
kinesis.startConsumer();
