// A KafkaJS producer with default settings. See ../../registry/kafka_write_limits.py.
import { createRequire } from 'node:module'

const { Kafka } = createRequire(`${process.env.COMPAT_MODULES}/any.js`)('kafkajs')
const [topic, key, count, size] = process.argv.slice(2)
const brokers = process.env.KAFKA_BOOTSTRAP_SERVERS.split(',')
const padding = 'x'.repeat(Number(size))
const producer = new Kafka({ brokers, clientId: topic }).producer()

await producer.connect()
for (let first = 0; first < Number(count); first += 500) {
    const value = i => `${first + i} ${padding}`
    const messages = Array.from({ length: 500 }, (_, i) => ({ key, value: value(i) }))
    await producer.send({ topic, messages })
    if (first % 1000 === 0) {
        const quiet = [{ key: `${first}`, value: `${Date.now()}` }]
        await producer.send({ topic: `${topic}-quiet`, messages: quiet })
    }
}
await producer.disconnect()
