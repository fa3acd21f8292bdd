package restore

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/offsite"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/backup"
	"github.com/clusterd/clusterd/unit"
)

func savedSite() (saved backup.Cluster) {
	saved.ID, saved.Keys.GossipKey = "production", []byte("production")
	put := func(key string, value []byte) {
		if at, has := find(saved, key); !has {
			saved.Records = slices.Insert(saved.Records, at, registry.Record{Key: key, Value: value})
		}
	}
	launched := func(text string, finished uint64) *registry.Unit {
		hash := unit.HashOf([]byte(text))
		put(registry.FileKey(hash), []byte(text))
		return &registry.Unit{File: string(hash), Target: registry.Target_LAUNCHED, Generation: 1, Finished: finished}
	}
	const service, job = "[Service]\nExecStart=/bin/true\n", "[Service]\nType=oneshot\nExecStart=/bin/true\n"
	for key, m := range map[string]registry.Message{
		registry.ClusterKey:        &registry.Cluster{Id: "production"},
		registry.BackupScheduleKey: &registry.BackupSchedule{Secret: "production"},
		registry.IngressKey:        &registry.Ingress{MachineIds: []string{"a"}, Addresses: []string{"production"}, AcmeDirectory: "production"},
		"receivers/phone":          &registry.Receiver{Who: "production"},
		"machines/a":               &registry.Machine{Api: "production", Gossip: "production"},
		"machines/b":               &registry.Machine{Gate: "production", EtcdPeer: "production"},
		"units/web.service":        launched(service+"[Unit]\nRequires=bill.service\n", 0),
		"units/vip.service":        launched(service+"[X-Cluster]\nAddress=192.0.2.9/24\n", 0),
		"units/bill.service":       launched(job, 0),
		"units/done.service":       launched(job, 1),
		"units/mail.timer":         launched("[Timer]\nOnCalendar=daily\n", 0),
		"units/nofile.service":     &registry.Unit{Target: registry.Target_LAUNCHED, Generation: 1},
		"units/stopped.service":    &registry.Unit{Target: registry.Target_LOADED},
		"units/gone.service":       &registry.Unit{Target: registry.Target_GONE},
	} {
		put(key, registry.Encode(m))
	}
	return saved
}

func TestPlanNamesWhatReturns(t *testing.T) {
	for want, stopped := range map[string][]string{
		"{[nofile.service vip.service web.service] [bill.service] [mail.timer]}": nil,
		"{[nofile.service vip.service web.service] [] []}":                       {"bill", "*.timer"},
		"{[] [] []}": {"*", "web"},
	} {
		saved := savedSite()
		if err := leaveStopped(saved, stopped); err != nil || fmt.Sprint(returningOf(saved)) != want {
			t.Errorf("without %q: want %s, got %v, %v", stopped, want, returningOf(saved), err)
		}
	}
	for _, wrong := range []string{"wbe", "[", "gone"} {
		if leaveStopped(savedSite(), []string{"web", wrong}) == nil {
			t.Errorf("%q is accepted", wrong)
		}
	}
}

func TestPlanOffersToLeaveJobsAndTimersStopped(t *testing.T) {
	saved := savedSite()
	before := returningOf(saved)
	offered := func() string {
		var plan strings.Builder
		(&Request{stored: &offsite.Stored{}}).printContents(&plan, saved)
		_, names, _ := strings.Cut(plan.String(), "--leave-stopped ")
		return strings.Trim(names, "'\n")
	}
	err := leaveStopped(saved, strings.Split(offered(), ","))
	if got := fmt.Sprint(returningOf(saved), err); got != "{[nofile.service vip.service web.service] [] []} <nil>" {
		t.Errorf("with the offered flag: %s", got)
	}
	if again := offered(); again != "" {
		t.Errorf("it still offers %s", again)
	}
	if got := fmt.Sprint(dependentsOfStopped(saved, before)); got != "[web.service]" {
		t.Errorf("the units that need the job: %s", got)
	}
}

func TestDrillHasNothingThatReachesProduction(t *testing.T) {
	drill := asDrill(savedSite())
	for _, rec := range append(drill.Records, registry.Record{Key: "ID", Value: []byte(drill.ID)}, registry.Record{Key: "gossip key", Value: drill.Keys.GossipKey}) {
		if bytes.Contains(rec.Value, []byte("production")) {
			t.Errorf("%s is %q", rec.Key, rec.Value)
		}
	}
	if got := fmt.Sprint(returningOf(drill).units); got != "[nofile.service web.service]" {
		t.Errorf("these units start: %s", got)
	}
}

func TestReinstalledMachineDoesNotCountAsLost(t *testing.T) {
	saved := savedSite()
	if marks := replaceMachines(saved, "b", time.Now()); len(marks) != 1 || marks[0].Key != registry.AwayKey("a") {
		t.Errorf("marks: %v", marks)
	}
	at, _ := find(saved, registry.IngressKey)
	if settings, err := registry.Decode[registry.Ingress](saved.Records[at]); !settings.Matches("b", false, nil) {
		t.Errorf("the ingress is %v, %v", settings, err)
	}
}

// addUnit stores a unit's record with a file.
func addUnit(saved *backup.Cluster, name unit.Name, u *registry.Unit, text string) {
	hash := unit.HashOf([]byte(text))
	u.File = string(hash)
	for _, rec := range []registry.Record{
		{Key: registry.FileKey(hash), Value: []byte(text)},
		{Key: registry.UnitKey(name), Value: registry.Encode(u)},
	} {
		at, _ := find(*saved, rec.Key)
		saved.Records = slices.Insert(saved.Records, at, rec)
	}
}

func TestPlanNamesAllThatStartOrAwaitAStoppedJob(t *testing.T) {
	saved := savedSite()
	for name, text := range map[unit.Name]string{
		"waits.service":    "[X-Cluster]\nAfter=bill.service\n",
		"indirect.service": "[Unit]\nWants=helper.service\n",
		"ordered.service":  "[Unit]\nAfter=bill.service\n",
		"other.service":    "[Unit]\nWants=stopped.service other.service\n",
	} {
		addUnit(&saved, name, &registry.Unit{Target: registry.Target_LAUNCHED}, text)
	}
	addUnit(&saved, "helper.service", &registry.Unit{}, "[Unit]\nRequires=indirect.service bill.service\n")
	before := returningOf(saved)
	err := leaveStopped(saved, []string{"bill"})
	const want = "[indirect.service waits.service web.service] <nil>"
	if got := fmt.Sprint(dependentsOfStopped(saved, before), err); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestATimerThatAnOperationWouldStartCanBeLeftStopped(t *testing.T) {
	saved := savedSite()
	paused := &registry.Unit{Target: registry.Target_LOADED, StoppedFor: "op-1"}
	addUnit(&saved, "paused.timer", paused, "[Timer]\nOnCalendar=hourly\n")
	if flag := returningOf(saved).stopFlag(); !strings.Contains(flag, "paused.timer") {
		t.Errorf("the plan offers %s", flag)
	}
	err := leaveStopped(saved, []string{"*.timer"})
	if u := lookup[registry.Unit](saved, "units/paused.timer"); err != nil || u.StoppedFor != "" {
		t.Errorf("the operation would still start it: %v, %v", u, err)
	}
}

func TestADrillStartsNoFloatingAddressAfterAnOperation(t *testing.T) {
	saved := savedSite()
	paused := &registry.Unit{Target: registry.Target_LOADED, StoppedFor: "op-1"}
	addUnit(&saved, "paused.service", paused, "[X-Cluster]\nAddress=192.0.2.8/24\n")
	if u := lookup[registry.Unit](asDrill(saved), "units/paused.service"); u.StoppedFor != "" {
		t.Errorf("the operation would still start it: %v", u)
	}
}

func TestCautionsNameTheWebServerInFrontOfTheIngress(t *testing.T) {
	saved := savedSite()
	edit(saved, registry.IngressKey, func(_ string, i *registry.Ingress) { i.LocalPorts = []uint32{7080, 7443} })
	var printed strings.Builder
	r := Request{Stdout: &printed}
	r.printCautions(saved)
	if !strings.Contains(printed.String(), "127.0.0.1:7080") {
		t.Errorf("got:\n%s", &printed)
	}
}
