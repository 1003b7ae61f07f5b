"""Commands of consumers with default settings, which print the value of each record as a line."""

import os
import sys

ENV = os.environ
SERVERS = ENV["KAFKA_BOOTSTRAP_SERVERS"]
JAVA = ["java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp"]
LIBRDKAFKA = f"""
import sys, confluent_kafka
settings = dict(word.split("=") for word in sys.argv[2:])
consumer = confluent_kafka.Consumer(settings | {{"bootstrap.servers": "{SERVERS}"}})
consumer.subscribe([sys.argv[1]])
while True:
    message = consumer.poll()
    if not message.error():
        print(message.value().decode())
"""
KAFKA_PYTHON = f"""
import sys, kafka
for message in kafka.KafkaConsumer(sys.argv[1], group_id="python", bootstrap_servers="{SERVERS}"):
    print(message.value.decode())
"""
KAFKAJS = f"""
const {{ Kafka }} = require("{ENV["COMPAT_MODULES"]}/node_modules/kafkajs")
const kafka = new Kafka({{ brokers: {SERVERS.split(",")}, logLevel: 0 }})
const consumer = kafka.consumer({{ groupId: "js" }})
const print = (line) => new Promise((done) => process.stdout.write(line + "\\n", done))
consumer.connect().then(() => consumer.subscribe({{ topic: process.argv[1] }})).then(() =>
    consumer.run({{ eachMessage: (m) => print(m.message.value) }}))
"""


def java(topic, group, *settings):
    tool = [*JAVA, ENV["COMPAT_CLASSPATH"], "org.apache.kafka.tools.consumer.ConsoleConsumer"]
    options = [word for setting in settings for word in ("--command-property", setting)]
    return [*tool, "--bootstrap-server", SERVERS, "--topic", topic, "--group", group, *options]


def librdkafka(topic, group, *settings):
    return [sys.executable, "-uc", LIBRDKAFKA, topic, f"group.id={group}", *settings]


def franz_go(topic):
    """Its group is "franz-go"."""
    return [f"{ENV['COMPAT_FRANZ']}/consumer", topic]


def kafka_python(topic):
    """Its group is "python"."""
    return [sys.executable, "-uc", KAFKA_PYTHON, topic]


def kafkajs(topic):
    """Its group is "js"."""
    return [ENV["COMPAT_NODE"], "-e", KAFKAJS, topic]
