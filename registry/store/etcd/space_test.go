package etcd_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/etcd"
)

func eventually(t *testing.T, what string, try func() (seen string, ok bool)) {
	t.Helper()
	await(t, what, func() (none struct{}, err error) {
		if seen, ok := try(); !ok {
			err = errors.New(seen)
		}
		return none, err
	})
}

// TestFullRegistry fills etcd, with history and then with records. Reads,
// leases and deletions go on; room is made where there is some.
//
//test:norace etcd would miss its own timeouts on a busy host; TestKeeperOutlivesItsMember shows the keeper to the detector
func TestFullRegistry(t *testing.T) {
	t.Parallel()
	config := newAuthority(t).member(t, "m1", 0)
	config.QuotaBytes = 24 << 20
	member := startMember(t, config)
	awaitReady(t, member)
	store := etcd.NewStore(member.Connection(), etcd.DefaultPrefix)
	put := func(key string) error {
		_, err := store.Commit(t.Context(), nil, []registry.Op{{Key: key, Value: make([]byte, 512<<10)}})
		return err
	}
	fill := func(key func(n int) string) error {
		for n := range 200 {
			if err := put(key(n)); err != nil {
				return err
			}
		}
		t.Fatal("etcd of 24 MiB took 100 MiB")
		return nil
	}
	lease, err := store.Grant(t.Context(), 0, time.Hour)
	must(t, err)
	must(t, put("units/before"))

	err = fill(func(int) string { return "units/again" })
	if !errors.Is(err, registry.ErrFull) || !strings.Contains(err.Error(), "write units/again: ") || !strings.Contains(err.Error(), "EtcdQuotaMiB=") {
		t.Fatalf("a full etcd: got %v, want ErrFull with the fix", err)
	}
	if s, err := store.Range(t.Context(), registry.Single("units/before")); err != nil || len(s.Records) != 1 {
		t.Errorf("read: got %d records, %v", len(s.Records), err)
	}
	if _, err := store.KeepAlive(t.Context(), lease); err != nil {
		t.Errorf("keep-alive: %v", err)
	}
	if _, err := store.Commit(t.Context(), nil, []registry.Op{{Delete: registry.Single("units/before")}}); err != nil {
		t.Errorf("deletion: %v", err)
	}

	keeper := &etcd.SpaceMonitor{Connection: member.Connection(), Member: member, Every: 50 * time.Millisecond,
		Log: logger(t)}
	ctx, cancel := context.WithCancel(t.Context())
	var keeping sync.WaitGroup
	keeping.Go(func() { keeper.Run(ctx) })
	defer keeping.Wait()
	defer cancel()
	eventually(t, "history makes room: it is written to again", func() (string, bool) {
		err := put("units/again")
		return fmt.Sprint(err, keeper.Space()), err == nil
	})
	eventually(t, "all is well again", func() (string, bool) {
		s := keeper.Space()
		return fmt.Sprintf("%+v", s), s.Notice() == "" && s.QuotaBytes == config.QuotaBytes
	})

	seen := map[string]bool{}
	n := 0
	for ; err == nil || n == 0; n++ {
		err = put(fmt.Sprintf("units/%d", n))
		_, what, _ := strings.Cut(keeper.Space().Notice(), " MiB")
		seen[what] = true
	}
	if !errors.Is(err, registry.ErrFull) || len(seen) < 3 {
		t.Errorf("filled with records: got %v; want a notice at 60 %% and another at 80 %%, got %v", err, seen)
	}
	eventually(t, "it says that it is full as soon as it is, for there is no room left to make", func() (string, bool) {
		n++
		err := put(fmt.Sprintf("units/%d", n))
		s := keeper.Space()
		return fmt.Sprintf("%v, %+v", err, s), errors.Is(err, registry.ErrFull) && s.Full && strings.Contains(s.Notice(), "EtcdQuotaMiB=")
	})
	_, err = store.Commit(t.Context(), nil, []registry.Op{{Delete: registry.Prefix("units/")}})
	must(t, err)
	eventually(t, "deletions make room: it is written to again", func() (string, bool) {
		err := put("units/again")
		return fmt.Sprint(err, keeper.Space()), err == nil
	})
}

// TestKeeperOutlivesItsMember: a member that was removed ends by itself, and is
// looked after until somebody has noticed.
func TestKeeperOutlivesItsMember(t *testing.T) {
	t.Parallel()
	member, err := etcd.StartMember(t.Context(), newAuthority(t).member(t, "m1", 0))
	must(t, err)
	awaitReady(t, member)
	keeper := &etcd.SpaceMonitor{Connection: member.Connection(), Member: member, Every: time.Millisecond, Log: logger(t)}
	must(t, member.Stop(t.Context()))
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	keeper.Run(ctx)
	if keeper.Space().FileBytes == 0 {
		t.Error("nothing was seen")
	}
}

func TestSpace_Notice(t *testing.T) {
	if got := (etcd.Space{FileBytes: 7 << 20, Full: true, Outside: true}).Notice(); !strings.HasPrefix(got, "etcd is full (at 7 MiB): ") {
		t.Errorf("quota unknown: got %q", got)
	}
	for _, test := range []struct {
		file    int64
		full    bool
		outside bool
		want    string
	}{
		{59, false, false, ""},
		{60, false, false, "60 % of etcd's 100 MiB are used; before etcd is full, raise EtcdQuotaMiB= on"},
		{80, false, false, "80 % of etcd's 100 MiB are used; when etcd is full, nothing can be changed: raise EtcdQuotaMiB= on"},
		{40, true, false, "etcd is full (40 % of etcd's 100 MiB): units keep running, but nothing can be changed; unused space is reclaimed automatically, otherwise raise EtcdQuotaMiB= on"},
		{80, false, true, "80 % of etcd's 100 MiB are used; when etcd is full, nothing can be changed: have its administrator compact and defragment it, or raise its --quota-backend-bytes"},
		{99, true, true, "etcd is full (99 % of etcd's 100 MiB): units keep running, but nothing can be changed; have its administrator compact"},
	} {
		s := etcd.Space{FileBytes: test.file << 20, QuotaBytes: 100 << 20, Full: test.full, Outside: test.outside}
		if got := s.Notice(); !strings.HasPrefix(got, test.want) || (got == "") != (test.want == "") {
			t.Errorf("%d %%, full %t, outside %t: got %q, want %q", test.file, test.full, test.outside, got, test.want)
		}
	}
}
