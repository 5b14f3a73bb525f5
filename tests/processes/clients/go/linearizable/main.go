// Records writes, compare-and-sets and reads after sync with go-zookeeper, and lets Porcupine judge whether they are linearizable.
//
// Most sessions have one request in flight. Two deep sessions have many, each for another znode.
//
// For each line of input it prints how many operations of the other sessions were answered. At the end of the input it prints the verdict,
// that number, the same for the deep sessions, and the writes with an unknown outcome. With "stale" the reads leave out their sync.
//
// Usage: linearizable HOST:PORT,... PATH sync|stale
package main

import (
	"bufio"
	"errors"
	"fmt"
	"log"
	"math"
	"math/rand"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/go-zookeeper/zk"
)

// The search is exponential in the writes with an unknown outcome, so the clients move on to another znode after so many calls.
const callsPerZnode = 200

// A deep session has so many lanes. All lanes make a call at the same time, once in each period.
const (
	lanes  = 128
	period = 100 * time.Millisecond
)

type quiet struct{}

func (quiet) Printf(string, ...interface{}) {}

type register struct {
	value   string
	version int32
}

// A read has no value. A write with version -1 is unconditional.
type request struct {
	path string
	register
}

type reply struct {
	register
	isRefused, isUnknown bool
}

func step(state, input, output interface{}) (bool, interface{}) {
	now, asked, got := state.(register), input.(request), output.(reply)
	if asked.value == "" {
		return got.register == now, now
	}
	if asked.version != -1 && asked.version != now.version {
		return got.isRefused || got.isUnknown, now
	}
	next := register{asked.value, now.version + 1}
	return got.isUnknown || (!got.isRefused && got.version == next.version), next
}

var (
	began               = time.Now()
	calls, answered     int64
	answeredInDepth     int64
	unknown, isFinished int64
	lock                sync.Mutex
	histories           = map[string][]porcupine.Operation{}
)

// call returns false for a read that failed, which says nothing.
func call(conn *zk.Conn, asked request, syncs bool) (reply, bool) {
	if asked.value != "" {
		stat, err := conn.Set(asked.path, []byte(asked.value), asked.version)
		if err == nil {
			return reply{register: register{version: stat.Version}}, true
		}
		isRefused := errors.Is(err, zk.ErrBadVersion)
		return reply{isRefused: isRefused, isUnknown: !isRefused}, true
	}
	session := conn.SessionID()
	if syncs {
		if _, err := conn.Sync(asked.path); err != nil {
			return reply{}, false
		}
	}
	data, stat, err := conn.Get(asked.path)
	// A sync holds for its session only.
	if session == 0 || conn.SessionID() != session {
		return reply{}, false
	}
	if errors.Is(err, zk.ErrNoNode) {
		return reply{register: register{version: -1}}, true
	}
	if err != nil {
		return reply{}, false
	}
	return reply{register: register{string(data), stat.Version}}, true
}

func connect(servers []string) *zk.Conn {
	conn, _, err := zk.Connect(servers, 6*time.Second, zk.WithLogger(quiet{}))
	if err != nil {
		log.Fatal(err)
	}
	return conn
}

// A caller makes one call at a time.
type caller struct {
	conn *zk.Conn
	// The callers with the same prefix and counter of calls use the same znodes.
	prefix          string
	calls, answered *int64
	wait            func()
}

func waitBriefly() {
	time.Sleep(2 * time.Millisecond)
}

func waitForPeriod() {
	time.Sleep(period - time.Since(began)%period)
}

// callers returns a caller for each server that stays with it, two that can move, and the lanes of two deep sessions.
func callers(servers []string, prefix string) []caller {
	var all []caller
	for _, server := range servers {
		all = append(all, caller{connect([]string{server}), prefix, &calls, &answered, waitBriefly})
	}
	for i := 0; i < 2; i++ {
		all = append(all, caller{connect(servers), prefix, &calls, &answered, waitBriefly})
	}
	deep := []*zk.Conn{connect(servers[:1]), connect(servers[1:])}
	for lane := 0; lane < lanes; lane++ {
		laneCalls := new(int64)
		for _, conn := range deep {
			all = append(all, caller{conn, fmt.Sprint(prefix, "-lane", lane), laneCalls, &answeredInDepth, waitForPeriod})
		}
	}
	return all
}

func (c caller) work(client int, syncs bool) {
	created, version := "", int32(0)
	for ; atomic.LoadInt64(&isFinished) == 0; c.wait() {
		number := atomic.AddInt64(c.calls, 1)
		asked := request{path: fmt.Sprint(c.prefix, "-", number/callsPerZnode)}
		if asked.path != created {
			if _, err := c.conn.Create(asked.path, nil, 0, zk.WorldACL(zk.PermAll)); err != nil && !errors.Is(err, zk.ErrNodeExists) {
				continue
			}
			created = asked.path
		}
		if kind := rand.Intn(4); kind < 2 {
			asked.register = register{strconv.FormatInt(number, 10), []int32{-1, version}[kind]}
		}
		operation := porcupine.Operation{ClientId: client, Input: asked, Call: int64(time.Since(began))}
		got, counts := call(c.conn, asked, syncs)
		operation.Output, operation.Return = got, int64(time.Since(began))
		if !counts {
			continue
		}
		if got.isUnknown {
			// It may take effect at any later time, or after all other operations.
			operation.Return = math.MaxInt64
			atomic.AddInt64(&unknown, 1)
			// The client would fail many more while it has no connection.
			created = ""
		} else {
			atomic.AddInt64(c.answered, 1)
			version = got.version
		}
		lock.Lock()
		histories[asked.path] = append(histories[asked.path], operation)
		lock.Unlock()
	}
}

func judge(explains bool) porcupine.CheckResult {
	model := porcupine.Model{Init: func() interface{} { return register{} }, Step: step}
	for path, history := range histories {
		if result := porcupine.CheckOperationsTimeout(model, history, time.Minute); result != porcupine.Ok {
			if explains {
				fmt.Fprintf(os.Stderr, "%s: %s\n%+v\n", path, result, history)
			}
			return result
		}
	}
	return porcupine.Ok
}

func main() {
	all := callers(strings.Split(os.Args[1], ","), os.Args[2])
	var clients sync.WaitGroup
	for client, one := range all {
		clients.Add(1)
		go func(client int, one caller) {
			defer clients.Done()
			one.work(client, os.Args[3] == "sync")
		}(client, one)
	}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		fmt.Println(atomic.LoadInt64(&answered))
	}
	atomic.StoreInt64(&isFinished, 1)
	clients.Wait()
	for _, one := range all {
		one.conn.Close()
	}
	fmt.Println(judge(os.Args[3] == "sync"), answered, answeredInDepth, unknown)
}
