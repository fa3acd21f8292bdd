package kernelwatch

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// watchNewFirewall moves the test's thread to a new network namespace, which ends with it.
func watchNewFirewall(t *testing.T) *Netlink {
	needs.Root(t)
	runtime.LockOSThread()
	must(t, unix.Unshare(unix.CLONE_NEWNET))
	n, err := Subscribe(unix.NETLINK_NETFILTER, unix.NFNLGRP_NFTABLES)
	must(t, err)
	t.Cleanup(n.Close)
	return n
}

func nft(t *testing.T, command string) {
	t.Helper()
	if out, err := exec.Command(needs.Program(t, "nft", "nftables"), command).CombinedOutput(); err != nil {
		t.Fatalf("nft: %v: %s", err, out)
	}
}

func isWanted(m syscall.NetlinkMessage) bool {
	_, table := TableOf(m)
	return table == "wanted"
}

func TestOnlyEventsThatMatterAreAChange(t *testing.T) {
	n := watchNewFirewall(t)
	for _, tt := range []struct {
		command string
		matters Filter
		want    bool
	}{
		{"add table ip a", isWanted, false},
		{"add table ip b; add table ip wanted; add table ip c", isWanted, true},
		{"list tables", nil, false},
		{"add table ip d", nil, true},
	} {
		nft(t, tt.command)
		if got, err := n.Changed(tt.matters); err != nil || got != tt.want {
			t.Errorf("%s: got %t, %v", tt.command, got, err)
		}
	}
}

func TestEveryKindOfObjectNamesItsTable(t *testing.T) {
	n := watchNewFirewall(t)
	for _, command := range []string{
		"table ip t { counter n {}; set s { type inet_service; elements = { 80 }; }; chain c { tcp dport @s drop; }; }",
		"flush ruleset",
	} {
		nft(t, command)
		var got []string
		_, err := n.Changed(func(m syscall.NetlinkMessage) bool {
			family, table := TableOf(m)
			got = append(got, fmt.Sprint(family, ":", table))
			return false
		})
		if err != nil || !slices.Equal(slices.Compact(got), []string{"2:t", "0:"}) {
			t.Errorf("%s: got %q, %v", command, got, err)
		}
	}
}

func TestAChangeRightAfterAnOverflowIsReported(t *testing.T) {
	n := watchNewFirewall(t)
	must(t, unix.SetsockoptInt(n.Fd(), unix.SOL_SOCKET, unix.SO_RCVBUF, 0))
	nft(t, "table ip other { chain c { "+strings.Repeat("accept; ", 500)+"}; }")
	ctx, cancel := context.WithCancel(bounded(t))
	defer cancel()
	reports := 0
	must(t, n.Run(ctx, isWanted, func() {
		reports++
		if reports == 1 {
			nft(t, "add table ip wanted")
		} else {
			cancel()
		}
	}))
	if reports != 2 {
		t.Errorf("got %d reports, want the overflow and the change", reports)
	}
}

func TestAWatcherStaysInItsNamespace(t *testing.T) {
	first, second := watchNewFirewall(t), watchNewFirewall(t)
	nft(t, "add table ip wanted")
	if changed, err := first.Changed(nil); err != nil || changed {
		t.Errorf("the other namespace: got %t, %v", changed, err)
	}
	ctx, cancel := context.WithCancel(bounded(t))
	ended := make(chan error)
	go func() { ended <- second.Run(ctx, isWanted, cancel) }() // on a thread outside of both
	if err := <-ended; err != nil || ctx.Err() != context.Canceled {
		t.Errorf("another thread got no event: %v", err)
	}
}

func TestSubscribeWith(t *testing.T) {
	var socket *os.File
	_, err := SubscribeWith(unix.NETLINK_ROUTE, func(f *os.File) error { socket = f; return unix.EPERM })
	if !errors.Is(err, unix.EPERM) || !errors.Is(socket.Close(), os.ErrClosed) {
		t.Errorf("a refusal must be returned, and close the socket; got %v", err)
	}
	n, err := SubscribeWith(unix.NETLINK_ROUTE, func(f *os.File) error { return unix.SetNonblock(int(f.Fd()), false) })
	must(t, err)
	defer n.Close()
	if flags, err := unix.FcntlInt(uintptr(n.Fd()), unix.F_GETFL, 0); err != nil || flags&unix.O_NONBLOCK == 0 {
		t.Errorf("the socket blocks: flags %#x, %v", flags, err)
	}
}
