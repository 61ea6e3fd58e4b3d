package main

import (
	"errors"
	"time"

	"github.com/nats-io/nats.go"
)

// A stream of JetStream with the retention of a work queue, and one pull consumer that the workers share.
type jetStream struct {
	options
	producer    nats.JetStreamContext
	unconfirmed chan publication
}

type publication struct {
	result    nats.PubAckFuture
	confirmed func()
}

func natsContext(address string) nats.JetStreamContext {
	return must(must(nats.Connect(address)).JetStream(nats.MaxWait(time.Minute)))
}

func openNats(opts options) system {
	j := jetStream{opts, natsContext(opts.address), make(chan publication, unfinishedMax)}
	must(j.producer.AddStream(&nats.StreamConfig{Name: opts.queue, Retention: nats.WorkQueuePolicy, Storage: nats.FileStorage}))
	consumer := nats.ConsumerConfig{Durable: opts.queue, AckPolicy: nats.AckExplicitPolicy, MaxAckPending: unfinishedMax}
	must(j.producer.AddConsumer(opts.queue, &consumer))
	go func() {
		for sent := range j.unconfirmed {
			select {
			case <-sent.result.Ok():
				sent.confirmed()
			case err := <-sent.result.Err():
				check(err)
			}
		}
	}()
	return j
}

func (j jetStream) send(job []byte, confirmed func()) {
	j.unconfirmed <- publication{must(j.producer.PublishAsync(j.queue, job)), confirmed}
}

func (j jetStream) startWorker(accepted func([]byte)) {
	subscription := must(natsContext(j.address).PullSubscribe("", j.queue, nats.Bind(j.queue, j.queue)))
	go func() {
		for {
			// Unlike Fetch, this does not hold jobs back until the batch is full.
			batch := must(subscription.FetchBatch(j.batch))
			for first := range batch.Messages() {
				j.acknowledge(withWaiting(first, batch.Messages()), accepted)
			}
			if err := batch.Error(); !errors.Is(err, nats.ErrTimeout) {
				check(err)
			}
		}
	}()
}

func (j jetStream) acknowledge(jobs []*nats.Msg, accepted func([]byte)) {
	for index, job := range jobs {
		// The server handles the outcomes of a consumer in order, so the response to the last one confirms all.
		if j.confirmsOutcomes && index == len(jobs)-1 {
			check(job.AckSync())
		} else {
			check(job.Ack())
		}
	}
	for _, job := range jobs {
		accepted(job.Data)
	}
}
