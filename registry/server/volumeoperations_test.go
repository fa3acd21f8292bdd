package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/volumes"
)

// reportedVolumes is a machine whose volumes are only its reports in the registry.
type reportedVolumes struct {
	volumes.Store
	r     *rig
	id    registry.MachineID
	busy  chan struct{} // receives a value when an import has begun, or a copy has arrived
	takes atomic.Int32
}

func (v *reportedVolumes) has(name string) bool {
	found, _ := v.r.store.Range(v.r.ctx, registry.Single(registry.VolumeKey(v.id, name)))
	return len(found.Records) > 0
}

func (v *reportedVolumes) Survey(_ context.Context, name string) (api.VolumeSurvey, error) {
	if !v.has(name) {
		return api.VolumeSurvey{}, errors.New("it is not on this machine")
	}
	return api.VolumeSurvey{Files: 2, Stamp: "1", Origin: strings.Repeat("1", int(v.takes.Load()))}, nil
}

func (v *reportedVolumes) FreeSpace(_ context.Context, name string, _ []string) (api.VolumeRoom, error) {
	if v.has(name) {
		return api.VolumeRoom{}, errors.New("there is such a volume already")
	}
	return api.VolumeRoom{FreeBytes: -1, FreeFiles: -1}, nil
}

// Take never gets its answer out.
func (v *reportedVolumes) Take(ctx context.Context, name string, take api.VolumeTake,
	_ func(context.Context, []api.VolumeFile, io.Writer) error, _ func(int64)) error {
	v.takes.Add(1)
	v.r.put(registry.VolumeKey(v.id, name), &registry.Volume{Units: take.Units})
	v.busy <- struct{}{}
	<-ctx.Done()
	return ctx.Err()
}

func (v *reportedVolumes) Import(_ context.Context, _ string, _ api.VolumeImport, archive io.Reader) error {
	v.busy <- struct{}{}
	n, err := io.Copy(io.Discard, archive)
	if n == 0 { // a machine knows an archive that was cut off by its missing end marker
		return io.ErrUnexpectedEOF
	}
	return err
}

func (v *reportedVolumes) Discard(_ context.Context, in volumecalls.Lock) (volumecalls.Discarded, error) {
	v.r.write(registry.Op{Delete: registry.Single(registry.VolumeKey(v.id, in.Volumes[0]))})
	return volumecalls.Discarded{Deleted: true}, nil
}

func (*reportedVolumes) Lock(context.Context, volumecalls.Lock) error                { return nil }
func (*reportedVolumes) CheckImport(context.Context, string, api.VolumeImport) error { return nil }

// operationRig has db.service of the set shop running on beta, with the volume rows.
type operationRig struct {
	*rig
	beta, gamma *reportedVolumes
}

func newOperationRig(t *testing.T) operationRig {
	r := newRig(t)
	start := func(m registry.MachineID, hostname string) *reportedVolumes {
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		v, credentials := &reportedVolumes{r: r, id: m, busy: make(chan struct{}, 9)}, r.credentials(pki.Machine, string(m))
		_, _, tcp := serve(t, t.Context(), &running, Config{Version: "test", Cluster: testCluster, Machine: m, Credentials: credentials, Peers: NewPeers(credentials), Volumes: v})
		r.machine(m, hostname, tcp)
		r.alive(m)
		return v
	}
	r.has("db.service", "running", "[Container]\nImage=busybox\nVolume=rows:/rows\n")
	r.change(api.Change{Name: "db.service", Set: "shop"})
	r.put(registry.VolumeKey(machineB, "rows"), &registry.Volume{Units: []string{"db.service"}})
	r.put(registry.VolumeOwnerKey("rows"), &registry.Owner{Set: "shop"})
	return operationRig{r, start(machineB, "beta"), start(machineC, "gamma")}
}

func moveRows() volumecalls.OperationRequest {
	return volumecalls.OperationRequest{Volumes: []string{"rows"}, Stop: true, Move: &api.VolumeMove{Machine: "gamma"}}
}

func importRows() volumecalls.OperationRequest {
	return volumecalls.OperationRequest{Volumes: []string{"rows"}, Stop: true, Import: &api.VolumeImport{}}
}

// begin returns once the unit has stopped. Its machine has carried out any later change, too.
func (r operationRig) begin(request volumecalls.OperationRequest) {
	r.t.Helper()
	_, err := rpc.Do(r.ctx, r.client, rpc.At(volumecalls.BeginOperationCall, "op-1"), request)
	must(r.t, err)
	r.reaches(volumecalls.PhaseStop)
	r.put(registry.ObservedKey(machineB, "db.service"), &registry.Observed{Load: "loaded", Active: "inactive", Generation: 99, Incarnation: "boot-" + string(machineB)})
	r.reaches(volumecalls.PhaseAct)
}

func (r operationRig) until(holds func(volumecalls.Operation) bool) (o volumecalls.Operation) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.ctx, time.Minute)
	defer cancel()
	for o.ID == "" || !holds(o) {
		next, err := rpc.Do(ctx, r.client, rpc.With(rpc.At(volumecalls.GetOperationCall, "op-1"), "revision",
			fmt.Sprint(o.Revision)), api.None{})
		if err != nil {
			r.t.Fatalf("%v; last seen: %+v", err, o)
		}
		o = next
	}
	return o
}

func (r operationRig) reaches(phase string) {
	r.t.Helper()
	r.until(func(o volumecalls.Operation) bool { return o.Phase == phase })
}

func (r operationRig) failsAndStartsTheUnit() {
	r.t.Helper()
	if r.reaches(volumecalls.PhaseFailed); r.unit("db.service").Target != registry.Target_LAUNCHED {
		r.t.Errorf("the unit is %v", r.unit("db.service"))
	}
}

func TestLostTargetKeepsNoCopy(t *testing.T) {
	r := newOperationRig(t)
	r.begin(moveRows())
	<-r.gamma.busy
	r.write(registry.Op{Delete: registry.Single(registry.AliveKey(machineC))})
	r.failsAndStartsTheUnit()
	for who, client := range map[string]*api.Client{"root": r.client, "its deployer": r.deployer("shop")} {
		list, err := client.Volumes(r.ctx)
		must(t, err)
		problems, err := client.DataProblems(r.ctx, "")
		must(t, err)
		if len(list.Volumes) != 1 || list.Volumes[0].Machine != machineB || len(problems.Problems)+len(problems.Copies) > 0 {
			t.Errorf("%s sees %+v and %+v", who, list, problems)
		}
	}
	r.alive(machineC)
	if r.until(func(o volumecalls.Operation) bool { return o.Waits == "" }); r.gamma.has("rows") || !r.beta.has("rows") {
		t.Error("the target's copy is not the one that was deleted")
	}
}

func TestNextControllerFindsTheCopyThatHasArrived(t *testing.T) {
	for _, keep := range []bool{false, true} {
		r, request := newOperationRig(t), moveRows()
		request.Move.Keep = keep
		r.begin(request)
		<-r.gamma.busy
		if again, err := rpc.Do(r.ctx, r.client, rpc.At(volumecalls.BeginOperationCall, "op-2"),
			request); again.ID != "op-1" {
			t.Errorf("the repeated command gets %+v, %v", again, err)
		}
		r.stopOperations()
		r.startOperations()
		r.assign(machineC, "db.service", registry.Target_LOADED)
		r.put(registry.ObservedKey(machineC, "db.service"), &registry.Observed{Generation: 99, Incarnation: "boot-" + string(machineC)})
		if r.reaches(volumecalls.PhaseDone); r.gamma.takes.Load() != 1 || r.beta.has("rows") != keep {
			t.Errorf("keep %v: %d copies were made, and the source is there: %v", keep, r.gamma.takes.Load(), r.beta.has("rows"))
		}
	}
}

func TestMoveLeavesTheTargetsOwnVolumeAlone(t *testing.T) {
	r := newOperationRig(t)
	r.put(registry.VolumeKey(machineC, "rows"), &registry.Volume{})
	_, err := rpc.Do(r.ctx, r.client, rpc.At(volumecalls.BeginOperationCall, "op-1"), moveRows())
	must(t, err)
	if r.reaches(volumecalls.PhaseFailed); !r.gamma.has("rows") || r.unit("db.service").Generation != 1 {
		t.Errorf("the target has it: %v; the unit is %v", r.gamma.has("rows"), r.unit("db.service"))
	}
}

func TestImportWithoutItsClient(t *testing.T) {
	r := newOperationRig(t)
	r.begin(importRows())
	ctx, kill := context.WithCancel(r.ctx)
	archive, more := io.Pipe()
	defer more.Close()
	var sending sync.WaitGroup
	sending.Go(func() {
		_ = api.SendArchive(ctx, r.client, rpc.Public(rpc.At(volumecalls.FeedCall, "op-1")), api.None{}, archive)
	})
	<-r.beta.busy
	if api.SendArchive(r.ctx, r.client, rpc.Public(rpc.At(volumecalls.FeedCall, "op-1")), api.None{},
		strings.NewReader("x")) == nil {
		t.Error("a second archive was taken")
	}
	kill()
	sending.Wait()
	r.failsAndStartsTheUnit()
}

func TestOneOfConcurrentOperationsBegins(t *testing.T) {
	r := newOperationRig(t)
	var begun atomic.Int32
	var asking sync.WaitGroup
	for i := range 8 {
		asking.Go(func() {
			if _, err := rpc.Do(r.ctx, r.client, rpc.At(volumecalls.BeginOperationCall, fmt.Sprint("op-", i)),
				importRows()); err == nil {
				begun.Add(1)
			}
		})
	}
	if asking.Wait(); begun.Load() != 1 {
		t.Errorf("%d have begun", begun.Load())
	}
	_, planned := r.client.PlanVolumeMove(r.ctx, "rows", api.VolumePlanRequest{VolumeMove: *moveRows().Move, Stop: true})
	imported := api.SendArchive(r.ctx, r.client, api.ImportVolumeCall.At("rows"), api.VolumeImport{}, strings.NewReader("x"))
	for _, err := range []error{planned, imported} {
		if !strings.Contains(fmt.Sprint(err), "volume cancel rows") {
			t.Errorf("a call for the busy volume gets %v", err)
		}
	}
}

func TestRefusedOperations(t *testing.T) {
	r := newOperationRig(t)
	rows, move := moveRows().Volumes, moveRows().Move
	for name, c := range map[string]struct {
		client  *api.Client
		id      string
		request volumecalls.OperationRequest
		exit    int
	}{
		"an operator's import":      {r.as(pki.Operator, "ada"), "op-1", importRows(), api.ExitRefused},
		"a deployer's move":         {r.deployer("shop"), "op-1", moveRows(), api.ExitRefused},
		"an ID with a slash":        {r.client, "op-a/b", moveRows(), api.ExitUsage},
		"no kind":                   {r.client, "op-1", volumecalls.OperationRequest{Volumes: rows}, api.ExitUsage},
		"two kinds":                 {r.client, "op-1", volumecalls.OperationRequest{Volumes: rows, Move: move, Import: &api.VolumeImport{}}, api.ExitUsage},
		"no volume":                 {r.client, "op-1", volumecalls.OperationRequest{Move: move}, api.ExitUsage},
		"a volume without a name":   {r.client, "op-1", volumecalls.OperationRequest{Volumes: []string{""}, Stop: true, Move: move}, api.ExitUsage},
		"an empty restore":          {r.client, "op-1", volumecalls.OperationRequest{Restores: []api.VolumeRestore{{}}}, api.ExitUsage},
		"a plain volume's snapshot": {r.client, "op-1", volumecalls.OperationRequest{Restores: []api.VolumeRestore{{Volumes: rows}}}, api.ExitFailed},
		"a unit that may not stop":  {r.client, "op-1", volumecalls.OperationRequest{Volumes: rows, Move: move}, api.ExitFailed},
	} {
		if _, err := rpc.Do(r.ctx, c.client, rpc.At(volumecalls.BeginOperationCall, c.id),
			c.request); api.ExitCode(err) != c.exit {
			t.Errorf("%s: %v, want exit code %d", name, err, c.exit)
		}
	}
}
