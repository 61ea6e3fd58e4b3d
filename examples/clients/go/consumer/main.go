// Consumer prints the records of the topic "orders" as a member of the group "billing", until Ctrl-C.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()

	brokers := cmp.Or(os.Getenv("LAMINARMQ_BROKERS"), "localhost:9092")
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(brokers, ",")...),
		kgo.ConsumeTopics("orders"),
		kgo.ConsumerGroup("billing"),
		kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()),
		kgo.DisableAutoCommit(),
		// The partitions stay with this member until it has committed what it has polled.
		kgo.BlockRebalanceOnPoll(),
	)
	if err != nil {
		return err
	}
	defer client.CloseAllowingRebalance()

	for {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("cannot read orders: %w", err)
		}
		fetches.EachRecord(process)
		// Ctrl-C does not cancel the commit.
		if err := client.CommitUncommittedOffsets(context.WithoutCancel(ctx)); err != nil {
			return fmt.Errorf("cannot commit offsets: %w", err)
		}
		client.AllowRebalance()
	}
}

func process(record *kgo.Record) {
	fmt.Printf("%d/%d %s %s\n", record.Partition, record.Offset, record.Key, record.Value)
}
