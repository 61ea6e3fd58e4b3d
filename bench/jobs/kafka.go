package main

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

type kafka struct {
	options
	producer *kgo.Client
}

func openKafka(opts options) system {
	return kafka{opts, must(kgo.NewClient(
		kgo.SeedBrokers(opts.address),
		kgo.DefaultProduceTopic(opts.queue),
		// The defaults of the Java producer.
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(16<<10),
		kgo.ProducerLinger(5*time.Millisecond),
	))}
}

func (k kafka) send(job []byte, confirmed func()) {
	k.producer.Produce(context.Background(), kgo.SliceRecord(job), func(_ *kgo.Record, err error) {
		check(err)
		confirmed()
	})
}

func (k kafka) startWorker(accepted func([]byte)) {
	client := must(kgo.NewClient(
		kgo.SeedBrokers(k.address),
		kgo.ConsumeTopics(k.queue),
		kgo.ShareGroup(k.queue),
		kgo.ShareMaxRecords(int32(k.batch)),
		kgo.ShareMaxRecordsStrict(),
		// The default of the Java consumer.
		kgo.FetchMaxWait(500*time.Millisecond),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) { check(results.Error()) }),
	))
	go func() {
		for {
			fetches := client.PollFetches(context.Background())
			check(fetches.Err())
			// The next fetch carries the acknowledgements, as in the Java consumer. The callback ends the program if one fails.
			client.MarkAcks(kgo.AckAccept)
			fetches.EachRecord(func(job *kgo.Record) { accepted(job.Value) })
		}
	}()
}
