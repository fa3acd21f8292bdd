package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/godbus/dbus/v5"
)

const (
	destination  = "org.freedesktop.systemd1"
	managerPath  = dbus.ObjectPath("/org/freedesktop/systemd1")
	managerIface = "org.freedesktop.systemd1.Manager"
	unitIface    = "org.freedesktop.systemd1.Unit"
	serviceIface = "org.freedesktop.systemd1.Service"
	changed      = "org.freedesktop.DBus.Properties.PropertiesChanged"

	privateSocket = "/run/systemd/private"
)

// errDisconnected says that the connection ended while something was under way.
var errDisconnected = errors.New("systemd's D-Bus connection ended")

// bus is one connection to systemd.
type bus struct {
	conn    *dbus.Conn
	signals chan *dbus.Signal
	queue   dbus.SignalHandler // feeds signals, in order

	private   bool // straight to systemd: ends when that is replaced
	reloading bool // systemd is re-reading its unit files; used by the signal loop only
	version   atomic.Pointer[string]

	mu      sync.Mutex
	calling int                               // job calls that have no answer yet
	reloads int                               // how many systemd has ended
	jobs    map[dbus.ObjectPath][]chan string // jobs that are waited for
	early   map[dbus.ObjectPath]string        // results that came before the call's answer
}

// dial connects and asks for signals.
func dial(ctx context.Context) (*bus, error) {
	type result struct {
		b   *bus
		err error
	}
	done := make(chan result, 1)
	go func() { // godbus bounds neither dialling nor authenticating
		b, err := connect()
		done <- result{b, err}
	}()
	select {
	case r := <-done:
		return r.b, r.err
	case <-ctx.Done():
		go func() {
			if r := <-done; r.b != nil {
				_ = r.b.conn.Close()
			}
		}()
		return nil, ctx.Err()
	}
}

func connect() (*bus, error) {
	_, err := os.Stat(privateSocket)
	private := err == nil && os.Geteuid() == 0
	queue := dbus.NewSequentialSignalHandler()
	handler := dbus.WithSignalHandler(queue)
	var conn *dbus.Conn
	if private {
		conn, err = dbus.Dial("unix:path="+privateSocket, handler)
	} else {
		conn, err = dbus.SystemBusPrivate(handler)
	}
	if err != nil {
		return nil, fmt.Errorf("connect to systemd: %w; is systemd this machine's process 1?", err)
	}
	b := &bus{conn: conn, private: private, signals: make(chan *dbus.Signal, 1024), jobs: map[dbus.ObjectPath][]chan string{}, early: map[dbus.ObjectPath]string{}}
	b.queue = queue
	conn.Signal(b.signals)
	if err := b.authenticate(private); err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("connect to systemd: %w", err)
	}
	return b, nil
}

func (b *bus) authenticate(private bool) error {
	// The user id in digits: looking a name up needs more than this process has.
	if err := b.conn.Auth([]dbus.Auth{dbus.AuthExternal(strconv.Itoa(os.Getuid()))}); err != nil {
		return err
	}
	if !private {
		if err := b.conn.Hello(); err != nil {
			return err
		}
		for _, iface := range []string{managerIface, "org.freedesktop.DBus.Properties"} {
			err := b.conn.AddMatchSignal(dbus.WithMatchSender(destination), dbus.WithMatchInterface(iface),
				dbus.WithMatchPathNamespace(managerPath))
			if err != nil {
				return err
			}
		}
	}
	return b.subscribe()
}

// subscribe asks for signals. systemd may have read this first message together
// with the end of the authentication, and then doesn't look at it until something
// else comes in; so it is nudged until it answers.
func (b *bus) subscribe() error {
	answer := b.manager().Go(managerIface+".Subscribe", 0, make(chan *dbus.Call, 1)).Done
	nudge := time.NewTicker(20 * time.Millisecond)
	defer nudge.Stop()
	deadline := time.After(answerMax)
	for {
		select {
		case call := <-answer:
			return call.Err
		case <-nudge.C:
			b.manager().Go("org.freedesktop.DBus.Peer.Ping", 0, make(chan *dbus.Call, 1))
		case <-deadline:
			return fmt.Errorf("systemd did not answer within %v", answerMax)
		}
	}
}

func (b *bus) manager() dbus.BusObject { return b.conn.Object(destination, managerPath) }

// call calls a method of systemd's manager.
func (b *bus) call(ctx context.Context, method string, args ...any) *dbus.Call {
	return b.manager().CallWithContext(ctx, managerIface+"."+method, 0, args...)
}

// property reads one property of an object.
func (b *bus) property(ctx context.Context, path dbus.ObjectPath, iface, name string, into any) error {
	var v dbus.Variant
	call := b.conn.Object(destination, path).CallWithContext(ctx, "org.freedesktop.DBus.Properties.Get", 0, iface, name)
	if err := call.Store(&v); err != nil {
		return fmt.Errorf("read %s of %s: %w", name, path, err)
	}
	return v.Store(into)
}

// await waits for a job's result.
func (b *bus) await(ctx context.Context, done <-chan string) (result string, err error) {
	select {
	case result := <-done:
		return result, nil
	case <-ctx.Done():
		return "", ctx.Err() // the job goes on, and its end is not reported
	case <-b.conn.Context().Done():
		return "", errDisconnected
	}
}

// enqueue makes a job. Once the call was made, its answer is awaited even if ctx ends:
// otherwise nobody would know that the unit will start.
func (b *bus) enqueue(ctx context.Context, method, unit, mode string) (<-chan string, error) {
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	made, giveUp := context.WithCancel(context.WithoutCancel(ctx))
	defer giveUp()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(answerMax, giveUp) })()
	return b.watchJob(func() (path dbus.ObjectPath, err error) {
		err = b.call(made, method, unit, mode).Store(&path)
		return path, err
	})
}

// watchJob returns a channel for the result of the job that call names; nil if it names none.
// The job's end may be reported before call returns, so ends are kept while a call is under way.
func (b *bus) watchJob(call func() (dbus.ObjectPath, error)) (<-chan string, error) {
	b.mu.Lock()
	b.calling++
	reloads := b.reloads
	b.mu.Unlock()
	path, err := call()
	b.mu.Lock()
	defer b.mu.Unlock()
	var done chan string
	if err == nil && path != "" {
		done = make(chan string, 1)
		if result, ok := b.early[path]; ok {
			done <- result
		} else {
			b.jobs[path] = append(b.jobs[path], done)
			if b.reloads != reloads {
				go b.cancelLostJobs(path)
			}
		}
	}
	if b.calling--; b.calling == 0 {
		clear(b.early)
	}
	return done, err
}

// jobRemoved handles the signal of that name.
func (b *bus) jobRemoved(s *dbus.Signal) {
	var id uint32
	var path dbus.ObjectPath
	var unit, result string
	if dbus.Store(s.Body, &id, &path, &unit, &result) != nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, done := range b.jobs[path] {
		done <- result
	}
	delete(b.jobs, path)
	if b.calling > 0 && b.early[path] == "" {
		b.early[path] = result
	}
}

// isNoSuchUnit says that systemd has no such unit in memory.
func isNoSuchUnit(err error) bool { return errorName(err) == "org.freedesktop.systemd1.NoSuchUnit" }

func errorName(err error) string {
	var e dbus.Error
	if errors.As(err, &e) {
		return e.Name
	}
	return ""
}

// answered says that systemd itself refused, rather than being unreachable.
func answered(err error) bool {
	switch errorName(err) {
	case "", "org.freedesktop.DBus.Error.NoReply", "org.freedesktop.DBus.Error.Timeout", "org.freedesktop.DBus.Error.TimedOut",
		"org.freedesktop.DBus.Error.Disconnected", "org.freedesktop.DBus.Error.ServiceUnknown", "org.freedesktop.DBus.Error.NameHasNoOwner",
		"org.freedesktop.systemd1.ShuttingDown", "org.freedesktop.systemd1.TransactionIsDestructive":
		return false
	}
	return true
}
