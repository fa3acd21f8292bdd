package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
)

// seen keeps what states a machine went through, as one other sees it.
type seen struct {
	mu     sync.Mutex
	states map[registry.MachineID][]string
}

func start(t *testing.T, name string, moved ...bool) (*Gossip, *seen) {
	t.Helper()
	return startAt(t, name, "127.0.0.1", len(moved) > 0)
}

func startAt(t *testing.T, name, address string, moved bool) (*Gossip, *seen) {
	t.Helper()
	s := &seen{states: map[registry.MachineID][]string{}}
	var g *Gossip
	ready := make(chan struct{})
	g, err := New(Config{
		Name: registry.MachineID(name), Cluster: "c1", BindAddr: address, Key: bytes.Repeat([]byte{7}, 32), Boot: "boot of " + name, Log: slog.New(slog.DiscardHandler),
		Moved: moved,
		Changed: func(m registry.MachineID) {
			<-ready
			s.mu.Lock()
			defer s.mu.Unlock()
			s.states[m] = append(s.states[m], g.State(m).String())
		},
	})
	must(t, err)
	close(ready)
	ctx, cancel := context.WithCancel(t.Context())
	var done sync.WaitGroup
	done.Go(func() { g.Run(ctx) })
	t.Cleanup(func() { cancel(); done.Wait(); _ = g.Stop() })
	return g, s
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	deadline := time.Now().Add(20 * time.Second)
	for !ok() {
		if time.Now().After(deadline) {
			t.Fatalf("waited in vain: %s", what)
		}
		<-time.After(10 * time.Millisecond)
	}
}

func TestMachinesSeeEachOther(t *testing.T) {
	var all []*Gossip
	var views []*seen
	for i := range 3 {
		g, s := start(t, fmt.Sprintf("m%d", i))
		all, views = append(all, g), append(views, s)
	}
	if got := all[0].State("m1"); got != Unknown {
		t.Errorf("before they met: %s", got)
	}
	// m0 is told of a peer that isn't there, too.
	all[0].Peers([]string{"127.0.0.1:1", all[1].Addr(), all[2].Addr()})
	eventually(t, "all are alive to each other", func() bool {
		return all[0].State("m2") == Alive && all[1].State("m2") == Alive && all[2].State("m1") == Alive
	})
	all[0].Announce(&Control{Gate: "127.0.0.1:7422"})
	eventually(t, "all know the boots, and who is a control machine", func() bool {
		return all[0].Boot("m2") == "boot of m2" && all[2].Boot("m0") == "boot of m0" && all[2].Boot("m2") == "boot of m2" &&
			len(all[0].Controls()) == 0 && all[1].Controls()["m0"].Gate == "127.0.0.1:7422" && len(all[1].Controls()) == 1
	})
	// On a busy host m1 may suspect m0 for a moment, and a newcomer learns nothing of a suspect.
	newcomers := 0
	eventually(t, "one that comes late knows the control machines after the first answer", func() bool {
		newcomers++
		late, _ := start(t, fmt.Sprint("late", newcomers))
		late.Peers([]string{"127.0.0.1:1", all[1].Addr()})
		if late.Meet(t.Context()); late.Controls()["m0"].Gate == "127.0.0.1:7422" {
			return true
		}
		_ = late.Leave(time.Second)
		return false
	})
	must(t, all[2].Stop())
	eventually(t, "m2 is dead to both", func() bool {
		return all[0].State("m2") == Dead && all[1].State("m2") == Dead
	})
	for i, v := range views[:2] {
		var states string
		eventually(t, "the death is reported", func() bool { // Changed is called after the change
			v.mu.Lock()
			defer v.mu.Unlock()
			states = strings.Join(v.states["m2"], " ")
			return strings.HasSuffix(states, "dead")
		})
		if !strings.Contains(states, "suspect") {
			t.Errorf("m%d saw m2 go through %s, want suspect on the way to dead", i, states)
		}
	}
	must(t, all[1].Leave(5*time.Second))
	eventually(t, "m1 left", func() bool { return all[0].State("m1") == Dead })
}

func TestGossipNeedsItsKey(t *testing.T) {
	_, err := New(Config{Name: "m1", Log: slog.New(slog.DiscardHandler)})
	if !golden.Matches(t, err, "key-has-bytes 0 32") {
		t.Errorf("no key: %v", err)
	}
	g, _ := start(t, "m1")
	other, err := New(Config{Name: "m2", Cluster: "c1", BindAddr: "127.0.0.1", Key: bytes.Repeat([]byte{8}, 32), Log: slog.New(slog.DiscardHandler)})
	must(t, err)
	defer func() { _ = other.Stop() }()
	other.Peers([]string{g.Addr()})
	if other.joinSome(false) {
		t.Error("a machine with another key was let in")
	}
	if got := g.State("m2"); got != Unknown {
		t.Errorf("it is %s", got)
	}
}

func TestPortInUse(t *testing.T) {
	g, _ := start(t, "m1")
	port := int(g.list.LocalNode().Port)
	_, err := New(Config{Name: "m2", BindAddr: "127.0.0.1", Port: port, Key: make([]byte, 32), Log: slog.New(slog.DiscardHandler)})
	if err == nil || !strings.Contains(err.Error(), "is the port free?") {
		t.Errorf("got %v", err)
	}
}

// When nobody accepts from a listener and its queue is full, it drops new clients, as a machine without power does.
func silent(t *testing.T) string {
	t.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	must(t, err)
	t.Cleanup(func() { _ = unix.Close(fd) })
	must(t, errors.Join(unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}), unix.Listen(fd, 0)))
	name, err := unix.Getsockname(fd)
	must(t, err)
	address := fmt.Sprintf("127.0.0.1:%d", name.(*unix.SockaddrInet4).Port)
	for range 10 {
		c, err := net.DialTimeout("tcp", address, 200*time.Millisecond)
		if err != nil {
			return address
		}
		t.Cleanup(func() { _ = c.Close() })
	}
	t.Fatal("a listener that accepts nobody goes on answering")
	return ""
}

func TestEndsWhileDeadMachinesAreAsked(t *testing.T) {
	g, err := New(Config{Name: "m0", BindAddr: "127.0.0.1", Key: bytes.Repeat([]byte{7}, 32), Log: slog.New(slog.DiscardHandler)})
	must(t, err)
	defer func() { _ = g.Stop() }()
	g.Peers([]string{silent(t), silent(t), silent(t)})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	ended := make(chan struct{})
	go func() { g.Run(ctx); close(ended) }()
	select {
	case <-ended:
	case <-time.After(10 * time.Second): // it would ask each of them for that long
		t.Fatal("it goes on asking machines that don't answer")
	}
}

// A machine that left its address for another one is known there at once. One that couldn't
// say so is known there once the others know that nobody answers at the old one.
func TestAMachineIsHeardAtItsNextAddress(t *testing.T) {
	for name, leave := range map[string]func(*Gossip) error{
		"it moved":       func(g *Gossip) error { return g.Move(time.Second) },
		"it was cut off": (*Gossip).Stop,
	} {
		t.Run(name, func(t *testing.T) {
			other, _ := start(t, "m0")
			before, _ := start(t, "m1")
			heardAt := func(g *Gossip) bool {
				other.mu.Lock()
				at := other.addresses["m1"]
				other.mu.Unlock()
				return at == g.Addr() && other.State("m1") == Alive
			}
			other.Peers([]string{before.Addr()})
			eventually(t, "they met", func() bool { return heardAt(before) })
			other.Peers(nil)
			must(t, leave(before))
			after, _ := start(t, "m1", true)
			after.Peers([]string{other.Addr()})
			eventually(t, "it is heard again", func() bool { return heardAt(after) })
		})
	}
}

// While a cluster changes from IPv4 to IPv6, it has machines of both.
func TestPacketsPassBetweenIPv4AndIPv6(t *testing.T) {
	four, _ := start(t, "m4")
	six, _ := startAt(t, "m6", "::1", false)
	for _, way := range [][2]*Gossip{{four, six}, {six, four}} {
		from, to := way[0], way[1]
		address, err := net.ResolveUDPAddr("udp", to.Addr())
		must(t, err)
		eventually(t, to.Addr()+" answers a packet from "+from.Addr(), func() bool {
			_, err := from.list.Ping(string(to.config.Name), address)
			return err == nil
		})
	}
}

// must ends the test if a step that it depends on fails.
func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
