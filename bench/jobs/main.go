// Jobs is the load of bench/queues: one producer, and workers that each have a connection of their own.
//
// For each number of seconds on its standard input, it sends jobs for that time, waits until all are accepted, and prints a line of
// JSON. It fails if a job is missing or changed.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"time"
)

type options struct {
	address, queue string
	workers, batch int
	// Only NATS has the choice.
	confirmsOutcomes bool
}

// A system is the client of one protocol. Errors end the program.
type system interface {
	// send does not wait. It calls confirmed once the broker has acknowledged the job.
	send(job []byte, confirmed func())
	// startWorker connects a worker, which calls accepted for each job after its acknowledgement.
	startWorker(accepted func(job []byte))
}

var protocols = map[string]func(options) system{"kafka": openKafka, "amqp": openAmqp, "nats": openNats}

func main() {
	var opts options
	protocol := flag.String("protocol", "kafka", "kafka, amqp or nats")
	flag.StringVar(&opts.address, "address", "", "HOST:PORT of the brokers")
	flag.StringVar(&opts.queue, "queue", "", "name of the queue; with Kafka's protocol it must exist")
	flag.IntVar(&opts.workers, "workers", 1, "number of workers")
	flag.IntVar(&opts.batch, "batch", 1, "most jobs that a worker holds")
	flag.BoolVar(&opts.confirmsOutcomes, "confirm", false, "with NATS, a worker waits for the response to its outcomes")
	flag.Parse()
	open, isKnown := protocols[*protocol]
	if !isKnown || opts.address == "" || opts.queue == "" {
		log.Fatal("a protocol, an address and a queue are needed; see -help")
	}

	broker, jobs := open(opts), newLedger()
	for worker := range opts.workers {
		broker.startWorker(func(job []byte) { jobs.accept(worker, job) })
	}
	for {
		var seconds float64
		if _, err := fmt.Scan(&seconds); err != nil {
			return
		}
		check(json.NewEncoder(os.Stdout).Encode(jobs.round(broker, time.Duration(seconds*float64(time.Second)))))
	}
}

// withWaiting returns a job, and those that have arrived after it.
func withWaiting[Job any](first Job, arrived <-chan Job) []Job {
	jobs := []Job{first}
	for len(arrived) > 0 {
		jobs = append(jobs, <-arrived)
	}
	return jobs
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
