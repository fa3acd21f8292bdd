package volumestatus

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
)

// strictPair is a sound dataset with confirm=always on m1 and m2.
type strictPair struct {
	*registry.Dataset
	primary, standby *registry.DatasetReplica
	states           map[string]string
}

func (s strictPair) loseStandby() {
	s.states["m2"] = "dead"
	s.primary.Failing = []string{"m2"}
	s.primary.Pause = "no standby"
}

func describePair(t *testing.T, change func(strictPair)) string {
	s := strictPair{
		Dataset: &registry.Dataset{Volumes: []string{"db"}, Copies: 2, Primary: "m1", Standbys: []string{"m2"}, Started: true,
			ConfirmsFor: []string{"web.service"}, ConfirmsAlways: true,
			Confirming: &registry.Confirming{Standbys: []string{"m2"}}},
		primary: &registry.DatasetReplica{InSync: []string{"m2"}},
		standby: &registry.DatasetReplica{Boot: "1", SeenBoot: "1", Complete: true},
		states:  map[string]string{"m1": "alive", "m2": "alive"},
	}
	change(s)
	records := s.Puts("db")
	put := func(key string, m registry.Message) {
		records = append(records, registry.Op{Key: key, Value: registry.Encode(m)})
	}
	put(registry.ReplicaReportsOf("m1")+"db", s.primary)
	put(registry.ReplicaReportsOf("m2")+"db", s.standby)
	facts := map[string]string{registry.FactPool: registry.PoolBtrfs}
	for m := range s.states {
		put(registry.MachineKey(registry.MachineID(m)), &registry.Machine{Hostname: m, Facts: facts})
	}
	p := snapshotOf(t, records...)
	for m, state := range s.states {
		p.Machine(registry.MachineID(m)).State = state
	}
	text := fmt.Sprint("lasts ", ConfirmationsOf(p).PauseOf(status.Datasets(p.View)["db"]).Lasts)
	for _, problem := range ReplicationOf(p).Problems() {
		text += fmt.Sprintf("\n%s; %s; urgent %t", problem.What, problem.Next, problem.Bad)
	}
	return text
}

func TestPausesAndLapsesNameTheirCause(t *testing.T) {
	for _, tt := range []struct {
		name        string
		change      func(strictPair)
		want, never string
	}{
		{"all is well", func(strictPair) {}, "lasts false", "urgent"},
		{"a dead standby stays listed", strictPair.loseStandby, "m2 is out of reach; bring m2 back, or add", "lasts false"},
		{"only its clusterd is gone", func(s strictPair) { s.states["m2"] = "dead" }, "lasts false", "pauses"},
		{"a new copy", func(s strictPair) {
			s.loseStandby()
			s.states["m3"] = "alive"
			s.Standbys = []string{"m2", "m3"}
		}, "m3 is not complete yet; wait until the copy on m3 has caught up; urgent true", "lasts true"},
		{"the first copy", func(s strictPair) { s.Confirming.Standbys = nil }, "m2 is not complete", "without a standby"},
		{"a full standby", func(s strictPair) {
			s.loseStandby()
			s.states["m2"] = "alive"
			s.standby.Pressure = "full"
		}, "m2 takes no data; free some space in the pool on m2", "bring"},
		{"a burst beyond the default MaxLoss=", func(s strictPair) {
			s.primary.Pause = "a burst"
			s.primary.InSync = nil
		}, "m2 is still receiving", "no current copy"},
		{"the holder's fault", func(s strictPair) {
			s.primary.SendProblem = "btrfs fails"
			s.primary.StandbyProblems = map[string]string{"m2": "btrfs fails"}
		}, "m1 can't send its snapshots: btrfs fails", "m2"},
		{"a dead holder's complaint", func(s strictPair) {
			s.states["m1"] = "dead"
			s.primary.StandbyProblems = map[string]string{"m2": "it does not answer"}
		}, "lasts false", "does not answer"},
		{"no witness", func(s strictPair) {
			s.loseStandby()
			s.Witnesses = s.Standbys
		}, "clusterctl machine confirm-dead m2", "add a machine"},
		{"a standby has rebooted", func(s strictPair) { s.standby.Boot = "2" }, "since its reboot", "pauses"},
		{"two branches", func(s strictPair) {
			s.primary.SetBack = &registry.SetBack{Standby: "m2"}
			s.Waits = "it was set back; choose"
		}, "it was set back; choose; urgent true", "lacks a standby"},
		{"a lapse", func(s strictPair) {
			s.ConfirmsAlways = false
			s.Confirming.Standbys = nil
			s.LapseUnixMs = 1
		}, "lost with its machine; wait until the copy on m2 has caught up; urgent true", "pauses"},
	} {
		if got := describePair(t, tt.change); !strings.Contains(got, tt.want) || strings.Contains(got, tt.never) {
			t.Errorf("%s: want %q without %q, got %s", tt.name, tt.want, tt.never, got)
		}
	}
}
