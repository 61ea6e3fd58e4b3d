package main

import (
	"log"

	amqp "github.com/rabbitmq/amqp091-go"
)

// A quorum queue of RabbitMQ. The protocol has no response to an acknowledgement, but a worker gets no job beyond its prefetch
// count before the broker has processed one.
type rabbit struct {
	options
	producer *amqp.Channel
	// In the order of sending, which is also that of the confirmations.
	unconfirmed chan func()
}

func amqpChannel(address string) *amqp.Channel {
	return must(must(amqp.Dial("amqp://" + address)).Channel())
}

func openAmqp(opts options) system {
	r := rabbit{opts, amqpChannel(opts.address), make(chan func(), unfinishedMax)}
	must(r.producer.QueueDeclare(opts.queue, true, false, false, false, amqp.Table{amqp.QueueTypeArg: amqp.QueueTypeQuorum}))
	check(r.producer.Confirm(false))
	confirmations := r.producer.NotifyPublish(make(chan amqp.Confirmation, unfinishedMax))
	go func() {
		for (<-confirmations).Ack {
			(<-r.unconfirmed)()
		}
		log.Fatal("RabbitMQ has not confirmed a job")
	}()
	return r
}

func (r rabbit) send(job []byte, confirmed func()) {
	r.unconfirmed <- confirmed
	check(r.producer.Publish("", r.queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: job}))
}

func (r rabbit) startWorker(accepted func([]byte)) {
	channel := amqpChannel(r.address)
	check(channel.Qos(r.batch, 0, false))
	deliveries := must(channel.Consume(r.queue, "", false, false, false, false, nil))
	arrived := make(chan amqp.Delivery, r.batch)
	go func() {
		for job := range deliveries {
			arrived <- job
		}
		log.Fatal("RabbitMQ has closed the channel of a worker")
	}()
	go func() {
		for first := range arrived {
			jobs := withWaiting(first, arrived)
			// One acknowledgement for all of them.
			check(jobs[len(jobs)-1].Ack(true))
			for _, job := range jobs {
				accepted(job.Body)
			}
		}
	}()
}
