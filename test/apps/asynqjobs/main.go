// Command asynqjobs is a load for test/bench. It adds jobs to an asynq queue one by one, works them off,
// and ends when all are done.
//
//	asynqjobs PORT DATABASE JOBS
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/hibiken/asynq"
)

// concurrency is the number of producers, and of workers.
const concurrency = 10

func main() {
	var port, db, jobs int
	if _, err := fmt.Sscan(strings.Join(os.Args[1:], " "), &port, &db, &jobs); err != nil {
		log.Fatal("usage: asynqjobs PORT DATABASE JOBS")
	}
	time.AfterFunc(2*time.Minute, func() { log.Fatal("the jobs were not done in two minutes") })
	server := asynq.RedisClientOpt{Addr: fmt.Sprint("127.0.0.1:", port), DB: db, PoolSize: 3 * concurrency}
	var open sync.WaitGroup
	open.Add(jobs)
	workers := asynq.NewServer(server, asynq.Config{Concurrency: concurrency, LogLevel: asynq.ErrorLevel, TaskCheckInterval: 10 * time.Millisecond})
	if err := workers.Start(asynq.HandlerFunc(func(context.Context, *asynq.Task) error {
		open.Done()
		return nil
	})); err != nil {
		log.Fatal(err)
	}
	client := asynq.NewClient(server)
	for first := range concurrency {
		go func() {
			for i := first; i < jobs; i += concurrency {
				if _, err := client.Enqueue(asynq.NewTask("job", fmt.Appendf(nil, `{"number":%d,"text":"%064d"}`, i, i))); err != nil {
					log.Fatal(err)
				}
			}
		}()
	}
	open.Wait()
	workers.Shutdown()
}
