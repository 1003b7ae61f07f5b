// Tests sarama's admin client, idempotent producer and consumer group.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/IBM/sarama"
)

const (
	name    = "sarama"
	records = 200
)

var brokers = strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")

func must(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func idempotentConfig() *sarama.Config {
	config := sarama.NewConfig()
	config.Producer.Return.Successes = true
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Net.MaxOpenRequests = 1
	return config
}

func produce(codec sarama.CompressionCodec) (sent []string) {
	config := idempotentConfig()
	config.Producer.Compression = codec
	producer, err := sarama.NewSyncProducer(brokers, config)
	must(err)
	var batch []*sarama.ProducerMessage
	for i := range records {
		batch = append(batch, &sarama.ProducerMessage{
			Topic:   name,
			Key:     sarama.StringEncoder(fmt.Sprint(i)),
			Value:   sarama.StringEncoder(strings.Repeat("v", i)),
			Headers: []sarama.RecordHeader{{Key: []byte("h"), Value: []byte(codec.String())}},
		})
	}
	must(producer.SendMessages(batch))
	must(producer.Close())
	for _, m := range batch {
		sent = append(sent, describe(m.Partition, m.Offset, m.Key, m.Value, m.Headers[0]))
	}
	return sent
}

func describe(partition int32, offset int64, key, value any, header sarama.RecordHeader) string {
	return fmt.Sprintf("%d %d %s %s %s", partition, offset, key, value, header)
}

type member struct {
	sync.Mutex
	received []string
	stop     context.CancelFunc
}

func (*member) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*member) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (c *member) ConsumeClaim(s sarama.ConsumerGroupSession, p sarama.ConsumerGroupClaim) error {
	for m := range p.Messages() {
		s.MarkMessage(m, "")
		c.Lock()
		line := describe(m.Partition, m.Offset, m.Key, m.Value, *m.Headers[0])
		if c.received = append(c.received, line); len(c.received) == records {
			c.stop()
		}
		c.Unlock()
	}
	return nil
}

// consume joins the group, reads the records after its committed offsets, and leaves.
func consume() []string {
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	group, err := sarama.NewConsumerGroup(brokers, name, config)
	must(err)
	ctx, stop := context.WithCancel(context.Background())
	handler := &member{stop: stop}
	for ctx.Err() == nil {
		must(group.Consume(ctx, []string{name}, handler))
	}
	must(group.Close())
	return handler.received
}

func main() {
	admin, err := sarama.NewClusterAdmin(brokers, sarama.NewConfig())
	must(err)
	detail := sarama.TopicDetail{NumPartitions: 3, ReplicationFactor: int16(len(brokers))}
	must(admin.CreateTopic(name, &detail, false))
	for codec := sarama.CompressionNone; codec <= sarama.CompressionZSTD; codec++ {
		sent, received := produce(codec), consume()
		slices.Sort(sent)
		slices.Sort(received)
		if !slices.Equal(sent, received) {
			log.Fatalf("%s: received %q instead of %q", codec, received, sent)
		}
	}
	topics, err := admin.ListTopics()
	must(err)
	if topics[name].NumPartitions != detail.NumPartitions {
		log.Fatalf("the topic is listed as %+v", topics[name])
	}
	must(admin.DeleteConsumerGroup(name))
	must(admin.DeleteTopic(name))
	testTransactions(admin, os.Getenv("KAFKA_SERVER") == "sluice")
}
