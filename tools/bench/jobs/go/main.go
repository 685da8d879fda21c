// The Go producers and workers. ../workload.py describes their input and output.
package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log"
	"math"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

type job struct {
	Number  int    `json:"number"`
	Tenant  string `json:"tenant"`
	SentUs  int64  `json:"sent_us"`
	Padding string `json:"padding"`
}

type library interface {
	send(context.Context, job)
	startWorker(ctx context.Context, concurrency int, handle func(job))
}

func main() {
	ctx := context.Background()
	connect := map[string]func(context.Context, string) library{
		"tanda": newTanda, "tanda-plain": newTandaPlain, "asynq": newAsynq, "river": newRiver,
	}
	lib := connect[os.Args[1]](ctx, os.Args[3])
	if os.Args[2] == "send" {
		send(ctx, lib)
	} else {
		work(ctx, lib, must(strconv.Atoi(os.Args[4])))
	}
}

func send(ctx context.Context, lib library) {
	padding := strings.Repeat("x", 960)
	var sent atomic.Int64
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var senders, milliseconds int
		must(fmt.Sscan(lines.Text(), &senders, &milliseconds))
		end := time.Now().Add(time.Duration(milliseconds) * time.Millisecond)
		var group sync.WaitGroup
		for range senders {
			group.Go(func() {
				for more := true; more; more = time.Now().Before(end) {
					number := int(sent.Add(1) - 1)
					_, fraction := math.Modf(float64(number/20) * 0.618034)
					tenant := "t" + strconv.Itoa(int(math.Pow(1000, fraction)))
					lib.send(ctx, job{number, tenant, time.Now().UnixMicro(), padding})
				}
			})
		}
		group.Wait()
		fmt.Println(sent.Load())
	}
}

func work(ctx context.Context, lib library, concurrency int) {
	var mu sync.Mutex
	var handled []byte
	lib.startWorker(ctx, concurrency, func(j job) {
		waitUs := time.Now().UnixMicro() - j.SentUs
		mu.Lock()
		defer mu.Unlock()
		handled = fmt.Appendln(handled, j.Number, waitUs)
	})
	must(io.ReadAll(os.Stdin))
	mu.Lock()
	must(os.Stdout.Write(handled))
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
