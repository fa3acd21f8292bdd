package learner

import (
	"os"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

func TestNext(t *testing.T) {
	empty := func(s *situation) { s.stamp, s.hasDir, s.hasData, s.isRunning = Stamp{}, false, false, false }
	for _, test := range []struct {
		name   string
		change func(*situation)
		want   action
	}{
		{"it runs", func(*situation) {}, compare},
		{"after a restart", func(s *situation) { s.isRunning = false }, start},
		{"it is new", func(s *situation) { empty(s); s.record.InitialCluster = "m1=..." }, start},
		{"etcd has not added it yet", func(s *situation) { empty(s); s.record.EtcdId = 0 }, rest},
		{"its data is gone", empty, giveUp},
		{"it has crashed", func(s *situation) { s.lost = 7 }, giveUp},
		{"its predecessor has crashed", func(s *situation) { s.lost = 6 }, compare},
		{"it was replaced", func(s *situation) { s.record.EtcdId = 8 }, discard},
		{"it is no longer wanted", func(s *situation) { s.record = nil }, discard},
		{"a recovery was cut off", func(s *situation) { s.stamp.EtcdID = 0 }, discard},
		{"the disk fills up", func(s *situation) { s.freeBytes = 70 << 20 }, pause},
		{"room to run", func(s *situation) { s.freeBytes = 100 << 20 }, compare},
		{"is too little to start", func(s *situation) { s.freeBytes, s.isRunning = 100<<20, false }, pause},
		{"the cluster store was set back", func(s *situation) { s.revision = 49 }, preserve},
		{"to before this copy", func(s *situation) { s.revision, s.record = 3, nil }, preserve},
		{"and has gone on since", func(s *situation) { s.revision, s.stamp.Ahead = 99, true }, preserve},
		{"the cluster store was emptied", func(s *situation) { s.epoch, s.record = 0, nil }, preserve},
		{"a person has restored it", func(s *situation) { s.epoch, s.revision, s.record, s.stamp.Ahead = 2, 3, nil, true }, discard},
	} {
		s := situation{
			record: &registry.Learner{EtcdId: 7}, epoch: 1, revision: 50, stamp: Stamp{EtcdID: 7, Epoch: 1, Revision: 50},
			hasDir: true, hasData: true, isRunning: true, freeBytes: 1 << 30,
		}
		if test.change(&s); s.next() != test.want {
			t.Errorf("%s: %s, want to %s", test.name, s.next(), test.want)
		}
	}
}

// A client on another computer comes to this machine by itself, and prints its advice.
func TestAdviceNamesTheMachine(t *testing.T) {
	k := Controller{Hostname: "m2"}
	k.Etcd.Dir = t.TempDir()
	if err := (Stamp{EtcdID: 7, Complete: time.Now()}).Write(k.Etcd.Dir); err != nil {
		t.Fatal(err)
	}
	want := "m2 has a copy of the cluster store; if the control machine is permanently lost, run as root on m2: " +
		"systemctl stop clusterd && clusterd recover && systemctl start clusterd"
	if got := k.Advice(); got != want {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestOnlyACompleteCopyIsAdvised(t *testing.T) {
	var k Controller
	k.Etcd.Dir = t.TempDir()
	for _, stamp := range []Stamp{{EtcdID: 7}, {EtcdID: 7, Complete: time.Now()}} {
		if err := stamp.Write(k.Etcd.Dir); err != nil {
			t.Fatal(err)
		}
		if (k.Advice() == "") != stamp.Complete.IsZero() {
			t.Errorf("with %+v: %q", stamp, k.Advice())
		}
	}
	if err := os.Truncate(stampFile(k.Etcd.Dir), 20); err != nil || k.Advice() != "" {
		t.Errorf("with a damaged stamp: %q, %v", k.Advice(), err)
	}
}
