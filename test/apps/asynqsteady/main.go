// Command asynqsteady is an application for test/lifecycle, whose type jobQueue describes its output. It adds
// jobs to an asynq queue until its standard input ends, and works them off until it is killed.
//
//	asynqsteady URL
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"sync/atomic"
	"time"

	"github.com/hibiken/asynq"
	"github.com/redis/go-redis/v9"
)

func main() {
	options, err := redis.ParseURL(os.Args[len(os.Args)-1])
	if err != nil {
		log.Fatal("usage: asynqsteady URL: ", err)
	}
	// go-redis repeats a command after its timeout, so that must be longer than the server's proxy-timeout.
	server := asynq.RedisClientOpt{Addr: options.Addr, Username: options.Username, Password: options.Password, DB: options.DB, ReadTimeout: time.Minute}
	workers := asynq.NewServer(server, asynq.Config{Concurrency: 5, LogLevel: asynq.ErrorLevel, TaskCheckInterval: 50 * time.Millisecond,
		RetryDelayFunc: func(int, error, *asynq.Task) time.Duration { return time.Second }})
	if err := workers.Start(asynq.HandlerFunc(func(_ context.Context, task *asynq.Task) error {
		fmt.Printf("ran %s\n", task.Payload())
		time.Sleep(20 * time.Millisecond)
		return nil
	})); err != nil {
		log.Fatal(err)
	}
	var ended atomic.Bool
	go func() {
		io.Copy(io.Discard, os.Stdin)
		ended.Store(true)
	}()
	client := asynq.NewClient(server)
	for job := 0; !ended.Load(); job++ {
		fmt.Println("adding", job)
		if _, err := client.Enqueue(asynq.NewTask("job", fmt.Append(nil, job))); err != nil {
			fmt.Println("failed", job, err)
		} else {
			fmt.Println("added", job)
		}
		time.Sleep(20 * time.Millisecond)
	}
	select {}
}
