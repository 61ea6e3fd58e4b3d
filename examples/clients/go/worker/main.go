// Worker takes addresses from the queue "mails", and sends a mail to each, until Ctrl-C.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()

	brokers := cmp.Or(os.Getenv("LAMINARMQ_BROKERS"), "localhost:9092")
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(brokers, ",")...),
		kgo.ConsumeTopics("mails"),
		// The group of a queue has its name.
		kgo.ShareGroup("mails"),
		// All jobs of a poll must end within the lease.
		kgo.ShareMaxRecords(10),
		kgo.ShareMaxRecordsStrict(),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			if err := results.Error(); err != nil {
				log.Printf("jobs may be delivered again: %v", err)
			}
		}),
	)
	if err != nil {
		log.Fatal(err)
	}
	// Sends the last outcomes, and leaves the group.
	defer client.Close()

	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); errors.Is(err, kerr.UnknownTopicID) {
			// The client would keep asking for the old topic, also if the queue is created again.
			log.Fatalf("the queue was deleted: %v", err)
		} else if err != nil && ctx.Err() == nil {
			log.Printf("cannot receive jobs: %v", err)
		}
		fetches.EachRecord(func(job *kgo.Record) { job.Ack(process(job)) })
	}
}

func process(job *kgo.Record) kgo.AckStatus {
	address := string(job.Value)
	if !strings.Contains(address, "@") {
		// No retry can help, so the job becomes a dead letter.
		return kgo.AckReject
	}
	if err := sendMail(address); err != nil {
		log.Printf("delivery %d failed: %v", job.DeliveryCount(), err)
		return kgo.AckRelease
	}
	return kgo.AckAccept
}

func sendMail(address string) error {
	_, err := fmt.Println("mail to", address)
	return err
}
