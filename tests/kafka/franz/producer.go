//go:build ignore

// A franz-go producer with default settings. See ../../registry/kafka_write_limits.py.
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	topic, key := os.Args[1], os.Args[2]
	count, _ := strconv.Atoi(os.Args[3])
	size, _ := strconv.Atoi(os.Args[4])
	brokers := strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ClientID(topic))
	if err != nil {
		log.Fatal(err)
	}
	send := func(topic, key, value string) {
		record := &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value)}
		client.Produce(context.Background(), record, func(_ *kgo.Record, err error) {
			if err != nil {
				log.Fatal(err)
			}
		})
	}
	for i := 0; i < count; i++ {
		// franz-go compresses by default, and Kafka's quota counts the compressed size.
		padding := make([]byte, size/2)
		rand.Read(padding)
		send(topic, key, fmt.Sprintf("%d %x", i, padding))
		if i%1000 == 0 {
			send(topic+"-quiet", strconv.Itoa(i), fmt.Sprint(time.Now().UnixMilli()))
		}
	}
	if err := client.Flush(context.Background()); err != nil {
		log.Fatal(err)
	}
}
