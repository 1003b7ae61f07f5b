// Tests sarama's transactional producer, with sarama and kafka-go as committed readers.
package main

import (
	"context"
	"fmt"
	"log"
	"slices"
	"time"

	"github.com/IBM/sarama"
	kafkago "github.com/segmentio/kafka-go"
)

const ledger = "ledger" // the topic, the transactional id and the group

// transact writes n as a record and as the group's offset, and commits or aborts.
func transact(producer sarama.SyncProducer, n int64, commits bool) {
	must(producer.BeginTxn())
	value := sarama.StringEncoder(fmt.Sprint(n))
	_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: ledger, Value: value})
	must(err)
	offsets := map[string][]*sarama.PartitionOffsetMetadata{ledger: {{Offset: n}}}
	must(producer.AddOffsetsToTxn(offsets, ledger))
	if commits {
		must(producer.CommitTxn())
	} else {
		must(producer.AbortTxn())
	}
}

// followWithSarama returns a function that waits for the next committed value.
func followWithSarama() func(context.Context) string {
	config := sarama.NewConfig()
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	consumer, err := sarama.NewConsumer(brokers, config)
	must(err)
	partition, err := consumer.ConsumePartition(ledger, 0, sarama.OffsetOldest)
	must(err)
	return func(ctx context.Context) string {
		select {
		case m := <-partition.Messages():
			return string(m.Value)
		case <-ctx.Done():
			return "timeout"
		}
	}
}

// followWithKafkaGo is like followWithSarama. kafka-go passes control records to the application.
func followWithKafkaGo() func(context.Context) string {
	reader := kafkago.NewReader(kafkago.ReaderConfig{
		Brokers: brokers, Topic: ledger, IsolationLevel: kafkago.ReadCommitted,
	})
	return func(ctx context.Context) string {
		for {
			m, err := reader.ReadMessage(ctx)
			must(err)
			if isControl := slices.Equal(m.Key, []byte{0, 0, 0, 1}); !isControl {
				return string(m.Value)
			}
		}
	}
}

func openTransactionalProducer() sarama.SyncProducer {
	config := idempotentConfig()
	config.Producer.Transaction.ID = ledger
	producer, err := sarama.NewSyncProducer(brokers, config)
	must(err)
	return producer
}

func testTransactions(admin sarama.ClusterAdmin, onSluice bool) {
	detail := sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: int16(len(brokers))}
	must(admin.CreateTopic(ledger, &detail, false))
	producer := openTransactionalProducer()
	readers := map[string]func(context.Context) string{"sarama": followWithSarama()}
	if onSluice { // kafka-go ignores Apache Kafka's list of aborted transactions
		readers["kafka-go"] = followWithKafkaGo()
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	for n := int64(0); n < 9; n += 3 {
		transact(producer, n, false)
		transact(producer, n+1, true)
		transact(producer, n+2, false)
		for client, next := range readers {
			if value := next(ctx); value != fmt.Sprint(n+1) {
				log.Fatalf("%s received %q instead of %d", client, value, n+1)
			}
		}
	}
	must(producer.Close())
	offsets, err := admin.ListConsumerGroupOffsets(ledger, map[string][]int32{ledger: {0}})
	must(err)
	if block := offsets.GetBlock(ledger, 0); block.Offset != 7 {
		log.Fatalf("the group's offset is %+v instead of 7", block)
	}
}
