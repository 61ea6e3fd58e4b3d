// Producer writes three records to the topic "orders", and fails unless the broker has acknowledged all of them.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	brokers := cmp.Or(os.Getenv("LAMINARMQ_BROKERS"), "localhost:9092")
	// The client is idempotent by default: retries neither duplicate nor reorder records.
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(brokers, ",")...),
		kgo.DefaultProduceTopic("orders"),
		kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.RecordDeliveryTimeout(30*time.Second),
	)
	if err != nil {
		return err
	}
	defer client.Close()

	orders := []*kgo.Record{
		kgo.KeyStringRecord("order-1", "created"),
		kgo.KeyStringRecord("order-2", "created"),
		kgo.KeyStringRecord("order-1", "paid"),
	}
	if err := client.ProduceSync(context.Background(), orders...).FirstErr(); err != nil {
		return fmt.Errorf("cannot write to orders: %w", err)
	}
	fmt.Printf("wrote %d records\n", len(orders))
	return nil
}
