package learner

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/etcd"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/store/membership"
)

// second is the machine m2, which was chosen as learner 7. It never gets its keys, so etcd doesn't
// start; the tests of package restore go further.
type second struct {
	*Controller
	t      *testing.T
	dir    string
	store  *mem.Store
	cache  *registry.Cache
	said   Report
	starts int
}

func onSecond(t *testing.T, test func(*testing.T, *second)) {
	synctest.Test(t, func(t *testing.T) {
		m := &second{t: t, dir: t.TempDir() + "/copy", store: mem.New(mem.Options{})}
		m.restart("")
		m.cache = registry.NewCache(m.store, []registry.Range{registry.Prefix(registry.ClusterPrefix)}, m.Log)
		go func() { _ = m.cache.Run(t.Context()) }()
		m.put(registry.ClusterKey, &registry.Cluster{Epoch: 1})
		m.choose("m2", 7)
		test(t, m)
	})
}

func (m *second) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *second) write(key string, value []byte) {
	_, err := m.store.Commit(m.t.Context(), nil, []registry.Op{{Key: key, Value: value}})
	m.must(err)
	m.must(m.cache.Fresh(m.t.Context()))
}

func (m *second) put(key string, record registry.Message) { m.write(key, registry.Encode(record)) }

func (m *second) choose(machine string, id uint64) {
	m.put(registry.LearnerKey, &registry.Learner{Machine: machine, EtcdId: id, InitialCluster: "m1=..."})
}

// restart begins a new clusterd. crash is etcd's last message, if that ended the old one.
func (m *second) restart(crash string) {
	m.said = Report{}
	m.Controller = &Controller{
		Etcd: etcd.MemberConfig{Machine: "m2", Dir: m.dir}, Settle: 2 * time.Second, Log: slog.New(slog.DiscardHandler),
		Report:    func(r Report) { m.said = r },
		FetchKeys: func(context.Context) error { m.starts++; return errors.New("no keys") },
	}
	var fault membership.Fault
	if crash != "" {
		fault = membership.FaultOf(crash, time.Now())
	}
	m.Begin(fault)
}

func (m *second) hasCopyAt(revision registry.Revision) {
	m.must(os.MkdirAll(m.dir+"/member/wal", 0o700))
	m.must(Stamp{EtcdID: 7, Epoch: 1, Revision: revision, Complete: time.Now()}.Write(m.dir))
	m.restart("")
}

// after reconciles as often as the keeper asks for, and then compares what it has done and reports.
func (m *second) after(d time.Duration, want string, report Report) {
	m.t.Helper()
	m.starts = 0
	for end, passes := time.Now().Add(d), 0; time.Now().Before(end); passes++ {
		if passes > 5+int(d.Seconds()) {
			m.t.Fatal("it is busy all the time")
		}
		again := m.Reconcile(m.t.Context(), m.store, m.cache.View())
		time.Sleep(min(again, time.Until(end)))
	}
	var got []string
	if etcd.Initialised(m.dir) && m.Advice() != "" {
		got = append(got, "recoverable")
	} else if m.Exists() {
		got = append(got, "begun")
	}
	if m.starts > 0 {
		got = append(got, "starting")
	}
	if strings.Join(got, ", ") != want || m.said != report {
		m.t.Fatalf("got %q and %+v, want %q and %+v", got, m.said, want, report)
	}
}

func TestANewCopyWaitsAndReportsOnlyLastingTrouble(t *testing.T) {
	onSecond(t, func(_ *testing.T, m *second) {
		m.after(m.Settle, "", Report{})
		m.after(gracePeriod, "begun, starting", Report{})
		m.after(time.Second, "begun, starting", Report{Fault: "no keys"})
		m.choose("m3", 8)
		m.after(time.Second, "", Report{})
	})
}

func TestTheCopyOutlastsTheControlMachine(t *testing.T) {
	onSecond(t, func(_ *testing.T, m *second) {
		m.hasCopyAt(1)
		m.after(time.Second, "recoverable, starting", Report{Synced: 7})
		m.store.Cut()
		m.after(5*time.Minute, "recoverable", Report{Synced: 7})
		m.store.Heal()
		m.after(time.Second, "recoverable, starting", Report{Synced: 7}) // the outage was not its own trouble
	})
}

func TestOnlyAClearAnswerDeletesTheCopy(t *testing.T) {
	for name, arrange := range map[string]func(*second){
		"a damaged record":         func(m *second) { m.write(registry.LearnerKey, []byte{0xff}) },
		"a view without an answer": func(m *second) { m.choose("m3", 8); m.store.Cut() },
	} {
		t.Run(name, func(t *testing.T) {
			onSecond(t, func(_ *testing.T, m *second) {
				m.hasCopyAt(1)
				arrange(m)
				m.after(time.Minute, "recoverable", Report{Synced: 7})
			})
		})
	}
}

func TestAControlMachineKeepsNoCopy(t *testing.T) {
	onSecond(t, func(_ *testing.T, m *second) {
		m.hasCopyAt(1)
		m.put(registry.MemberKey("m2"), &registry.Member{Promoted: true})
		m.after(time.Second, "", Report{})
	})
}

func TestACopyAheadOfTheRegistryStaysUntilARestore(t *testing.T) {
	onSecond(t, func(_ *testing.T, m *second) {
		older := Report{Fault: "the control machine's cluster store is older than the copy"}
		m.hasCopyAt(10)
		m.after(time.Second, "recoverable", older)
		for range 20 { // the registry's revision passes the copy's, with other changes
			m.choose("m2", 8)
		}
		m.restart("")
		m.after(time.Minute, "recoverable", older)
		m.put(registry.ClusterKey, &registry.Cluster{Epoch: 2})
		m.choose("m3", 9)
		m.after(time.Second, "", Report{})
	})
}

func TestDamagedDataIsNeverStartedAgain(t *testing.T) {
	onSecond(t, func(t *testing.T, m *second) {
		lost := Report{Lost: 7, Fault: "crc mismatch"}
		m.hasCopyAt(1)
		m.restart(lost.Fault)
		m.after(2*failurePause, "recoverable", lost)
		m.choose("m2", 8)
		m.after(time.Second, "begun, starting", lost)
		if got := ReadStamp(m.dir); got != (Stamp{EtcdID: 8, Epoch: 1}) || etcd.Initialised(m.dir) {
			t.Errorf("the new learner begins with old data: %+v", got)
		}
	})
}

func TestAFullDiskCostsAPauseButNotTheCopy(t *testing.T) {
	onSecond(t, func(_ *testing.T, m *second) {
		m.hasCopyAt(1)
		m.restart("write: no space left on device")
		m.after(failurePause, "recoverable", Report{Fault: membership.DiskFull})
		m.after(time.Second, "recoverable, starting", Report{Fault: membership.DiskFull})
	})
}
