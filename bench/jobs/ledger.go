package main

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"log"
	"sync"
	"time"
)

const (
	jobBytes    = 1024
	numberBytes = 8
	// The content of a job starts at one of so many places in the random bytes.
	variants = 1 << 20
	// Jobs that are sent and not yet accepted: as many as Kafka locks in a partition by default.
	unfinishedMax = 2000
	// After this time beyond a round, a job counts as lost.
	patience = 2 * time.Minute
)

type report struct {
	Jobs    int     `json:"jobs"`
	Seconds float64 `json:"seconds"`
	// Further deliveries of accepted jobs. They do not count as jobs.
	Repeated int `json:"repeated"`
	// Those that got a job.
	Workers int `json:"workers"`
}

// A ledger makes jobs, and compares each accepted one with what was sent.
type ledger struct {
	random []byte
	window chan struct{}
	// Counts each job twice: until the broker confirms it, and until a worker accepts it.
	pending sync.WaitGroup

	mutex      sync.Mutex
	next       uint64
	unfinished map[uint64]bool
	workers    map[int]bool
	repeated   int
}

func newLedger() *ledger {
	random := make([]byte, variants+jobBytes)
	must(rand.Read(random))
	return &ledger{random: random, window: make(chan struct{}, unfinishedMax), unfinished: map[uint64]bool{}, workers: map[int]bool{}}
}

func (l *ledger) content(number uint64) []byte {
	return l.random[number%variants:][:jobBytes-numberBytes]
}

// newJob waits while too many jobs are unfinished.
func (l *ledger) newJob() []byte {
	l.window <- struct{}{}
	l.pending.Add(2)
	l.mutex.Lock()
	number := l.next
	l.next++
	l.unfinished[number] = true
	l.mutex.Unlock()
	return append(binary.BigEndian.AppendUint64(make([]byte, 0, jobBytes), number), l.content(number)...)
}

func (l *ledger) accept(worker int, job []byte) {
	if len(job) != jobBytes {
		log.Fatalf("a job has %d bytes", len(job))
	}
	number := binary.BigEndian.Uint64(job)
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if number >= l.next || !bytes.Equal(job[numberBytes:], l.content(number)) {
		log.Fatalf("job %d was not sent with this content", number)
	}
	if !l.unfinished[number] {
		l.repeated++
		return
	}
	delete(l.unfinished, number)
	l.workers[worker] = true
	<-l.window
	l.pending.Done()
}

func (l *ledger) round(broker system, length time.Duration) report {
	watchdog := time.AfterFunc(length+patience, func() { log.Fatalf("the round does not end; %d jobs are unfinished", len(l.window)) })
	defer watchdog.Stop()
	began, jobs := time.Now(), 0
	for ; time.Since(began) < length; jobs++ {
		broker.send(l.newJob(), l.pending.Done)
	}
	l.pending.Wait()
	l.mutex.Lock()
	defer l.mutex.Unlock()
	result := report{Jobs: jobs, Seconds: time.Since(began).Seconds(), Repeated: l.repeated, Workers: len(l.workers)}
	l.repeated = 0
	clear(l.workers)
	return result
}
