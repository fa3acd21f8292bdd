package member

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry/store/membership"
)

func TestOnlyCrashesOfTheMemberAreItsFault(t *testing.T) {
	const (
		ours   = "goroutine 9 [running]:\ngithub.com/clusterd/clusterd/engine.(*Engine).Run(...)\n\tengine/engine.go:1\n\n"
		bolts  = "goroutine 7 [running]:\npanic({0x1, 0x2})\n\truntime/panic.go:1\ngo.etcd.io/bbolt.(*Tx).page(...)\n\tgo.etcd.io/bbolt@v1.5.0/tx.go:1\n\n"
		client = "goroutine 8 [running]:\ngo.etcd.io/etcd/client/v3.(*watcher).Watch(...)\n\twatch.go:1\n\n"
	)
	for _, test := range []struct{ name, output, want string }{
		{"no crash", "", ""},
		{"etcd said why", crashPrefix + "failed to save: write: no space left on device\n", membership.DiskFull},
		{"raft missed entries", crashPrefix + "tocommit(90) is out of range [lastIndex(40)].\n", "its data was restored to an older state"},
		{"a panic in its database", "panic: invalid page\n\n" + bolts + ours, "it crashed: invalid page"},
		{"a panic of ours, while it ran", "panic: nil map\n\n" + ours + bolts, ""},
		{"etcd's client is not its member", "panic: closed\n\n" + client + bolts, ""},
	} {
		if got := faultAfter(test.output, time.Now()).Reason; got != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}

// A member that was taken out before it knew a peer hears that from nobody: it
// asks the others, and gives up the role on their word only.
func TestMemberWithoutQuorumAsksWhetherItWasRemoved(t *testing.T) {
	for _, c := range []struct {
		name    string
		leader  bool
		member  bool
		elects  bool // while it asks
		err     error
		ended   bool
		givesUp bool
	}{
		{name: "with a leader there is nothing to ask", leader: true},
		{name: "without a quorum a member waits", member: true},
		{name: "without an answer it waits", err: errors.New("no answer")},
		{name: "the others say it is none", givesUp: true},
		{name: "they say so with the help of its vote", elects: true},
		{name: "it ended by itself", leader: true, ended: true, givesUp: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, stop := context.WithTimeout(t.Context(), 5*askMembersEach)
				defer stop()
				ended := make(chan struct{})
				if c.ended {
					close(ended)
				}
				isMember := func(context.Context) (bool, error) { c.leader = c.elects; return c.member, c.err }
				err := awaitRemoval(ctx, ended, func() bool { return c.leader }, isMember, slog.New(slog.DiscardHandler))
				if gaveUp := errors.Is(err, ErrEnded); gaveUp != c.givesUp {
					t.Errorf("ended by %v, want giving up to be %v", err, c.givesUp)
				}
			})
		})
	}
}
