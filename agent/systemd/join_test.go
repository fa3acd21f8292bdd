package systemd

import (
	"bufio"
	"encoding/binary"
	"io"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"

	"github.com/godbus/dbus/v5"

	"github.com/clusterd/clusterd/agent"
)

// scriptedBus connects to a peer that answers each call with the value that answer returns.
func scriptedBus(t *testing.T, answer func(args []any) any) *bus {
	ours, theirs := net.Pipe()
	go func() {
		in := bufio.NewReader(theirs)
		for _, line := range []string{"REJECTED EXTERNAL\r\n", "OK 0123\r\n"} {
			_, _ = in.ReadString('\n')
			_, _ = io.WriteString(theirs, line)
		}
		_, _ = in.ReadString('\n') // BEGIN
		for {
			call, err := dbus.DecodeMessage(in)
			if err != nil {
				return
			}
			value := answer(call.Body)
			reply := dbus.Message{Type: dbus.TypeMethodReply, Body: []any{value}, Headers: map[dbus.HeaderField]dbus.Variant{
				dbus.FieldReplySerial: dbus.MakeVariant(call.Serial()), dbus.FieldSignature: dbus.MakeVariant(dbus.SignatureOf(value)),
			}}
			_ = reply.EncodeTo(theirs, binary.LittleEndian)
		}
	}()
	conn, err := dbus.NewConn(ours)
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	must(t, conn.Auth([]dbus.Auth{dbus.AuthExternal("0")}))
	return &bus{conn: conn, jobs: map[dbus.ObjectPath][]chan string{}, early: map[dbus.ObjectPath]string{}}
}

func TestAwaitedStartRunsNothingAgain(t *testing.T) {
	type job struct {
		ID   uint32
		Path dbus.ObjectPath
	}
	none, queued := job{0, "/"}, job{7, managerPath + "/job/7"}
	for _, tt := range []struct {
		name         string
		job          job
		active, want string
		starts       bool
	}{
		{"it still runs", queued, "activating", "timeout", false},
		{"it has just succeeded", none, "inactive", "done", false},
		{"it has just failed", none, "failed", "failed", false},
		{"it waits for its restart", none, "activating", "timeout", true},
	} {
		synctest.Test(t, func(t *testing.T) {
			started := false
			b := scriptedBus(t, func(args []any) any {
				switch args[1] {
				case "Job":
					return dbus.MakeVariant(tt.job)
				case "ActiveState":
					return dbus.MakeVariant(tt.active)
				}
				started = true
				return queued.Path
			})
			go func() {
				d := New(Config{Log: slog.New(slog.DiscardHandler)})
				got, err := d.job(t.Context(), b, "StartUnit", agent.Request{Action: agent.Action{Unit: "job.service", Awaits: true}})
				if err != nil || got != tt.want || started != tt.starts {
					t.Errorf("%s: result %q, %v, started: %t", tt.name, got, err, started)
				}
			}()
			synctest.Wait()
			b.jobRemoved(&dbus.Signal{Body: []any{queued.ID, queued.Path, "job.service", "timeout"}})
			synctest.Wait()
		})
	}
}
