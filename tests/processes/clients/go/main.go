// go-zookeeper, the client of most programs in Go, and its health checks, while the leader dies.
//
// Usage: client HOST:PORT,...
package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"
)

const patience = 30 * time.Second

type quiet struct{}

func (quiet) Printf(string, ...interface{}) {}

func check(holds bool, what string, about ...interface{}) {
	if !holds {
		fmt.Fprintln(os.Stderr, append([]interface{}{"not so:", what}, about...)...)
		os.Exit(1)
	}
}

// insist calls until it succeeds: a call under way when a server dies ends with an error.
func insist(what string, call func() error) {
	end := time.Now().Add(patience)
	for {
		err := call()
		if err == nil {
			return
		}
		lost := errors.Is(err, zk.ErrConnectionClosed) || errors.Is(err, zk.ErrNoServer)
		check(lost && time.Now().Before(end), what, err)
		time.Sleep(10 * time.Millisecond)
	}
}

// words: what health checks and exporters ask.
func words(servers []string) {
	stats, ok := zk.FLWSrvr(servers, patience)
	for _, stat := range stats {
		check(ok && stat.Error == nil, "srvr is read", stat.Error)
		check(!stat.BuildTime.IsZero(), "with its date")
	}
	for _, fine := range zk.FLWRuok(servers, patience) {
		check(fine, "ruok is answered")
	}
	// The library reads only the lines of IPv4 clients.
	own, _, err := zk.Connect([]string{strings.Replace(servers[0], "localhost", "127.0.0.1", 1)}, patience, zk.WithLogger(quiet{}))
	check(err == nil, "connected over IPv4", err)
	defer own.Close()
	_, _, err = own.Exists("/")
	check(err == nil, "it has a session", err)
	// It calls the line of its own connection an error, which has no session: of Apache's servers too.
	clients, _ := zk.FLWCons(servers, patience)
	sessions := 0
	for _, of := range clients {
		for _, client := range of.Clients {
			if client.SessionID == own.SessionID() {
				sessions++
			}
		}
	}
	check(sessions == 1, "cons tells of this client", sessions)
}

func main() {
	servers := strings.Split(os.Args[1], ",")
	conn, _, err := zk.Connect(servers, 20*time.Second, zk.WithLogger(quiet{}))
	check(err == nil, "connected", err)
	open := zk.WorldACL(zk.PermAll)
	path, err := conn.Create("/go", []byte("x"), 0, open)
	check(err == nil && path == "/go", "created", err)
	_, err = conn.Create("/go", nil, 0, open)
	check(err == zk.ErrNodeExists, "not created twice", err)
	path, err = conn.Create("/go/s-", nil, zk.FlagSequence, open)
	check(err == nil && path == "/go/s-0000000000", "numbered", path, err)
	_, err = conn.Create("/go/e", nil, zk.FlagEphemeral, open)
	check(err == nil, "an ephemeral", err)
	_, err = conn.CreateContainer("/go/box", nil, 4, open)
	check(err == nil, "a container", err)
	_, err = conn.CreateTTL("/go/ttl", nil, 5, open, time.Hour)
	check(err == nil, "a znode with a time to live", err)
	_, err = conn.Set("/go", []byte("y"), 7)
	check(err == zk.ErrBadVersion, "versions are compared", err)
	_, err = conn.Multi(&zk.SetDataRequest{Path: "/go", Data: []byte("z"), Version: 0}, &zk.DeleteRequest{Path: path, Version: -1})
	check(err == nil, "a multi", err)
	data, _, changes, err := conn.GetW("/go")
	check(err == nil && string(data) == "z", "read", string(data), err)
	words(servers)

	lock := zk.NewLock(conn, "/go-lock", open)
	check(lock.Lock() == nil, "locked")
	session := conn.SessionID()
	fmt.Println("kill")
	_, err = bufio.NewReader(os.Stdin).ReadString('\n')
	check(err == nil, "the leader is killed", err)

	insist("set", func() error { _, err := conn.Set("/go", []byte("later"), -1); return err })
	select {
	case event := <-changes:
		check(event.Type == zk.EventNodeDataChanged, "the watch tells of the change", event)
	case <-time.After(patience):
		check(false, "the watch is heard of")
	}
	insist("exists", func() error {
		_, stat, err := conn.Exists("/go/e")
		check(err != nil || stat.EphemeralOwner == session, "the session goes on")
		return err
	})
	insist("unlock", lock.Unlock)
	conn.Close()
	fmt.Println("ok")
}
