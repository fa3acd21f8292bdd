package joined

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newHook(t *testing.T) *Hook {
	return &Hook{UnitDir: t.TempDir(), RunDir: t.TempDir(), Nsrun: "/usr/bin/nsrun", HostsFile: func(name string) string { return "/hosts/" + name }}
}

func service(t *testing.T, name unit.Name, options string) hook.Unit {
	loaded, err := container.Load(name, []byte("[Service]\nExecStart=/bin/true\n[X-Cluster]\n"+options+"\n"))
	must(t, err)
	return hook.Unit{Name: name, Loaded: *loaded}
}

func TestHolder(t *testing.T) {
	h, u := newHook(t), service(t, `s-db@a\x2db.service`, "Network=s-b.network s-a.network\nAppliedAs=s")
	name := unit.Name(holderName(u.Name) + ".service")
	must(t, h.Notify(t.Context(), hook.Writing, u))
	text, err := os.ReadFile(filepath.Join(h.UnitDir, string(name)))
	must(t, err)
	holder, err := unit.Parse(string(name), text)
	must(t, err)
	for _, p := range container.Check(name, holder, unit.CheckOptions{}) {
		t.Errorf("the holder's file: %s", p)
	}
	got := fmt.Sprint(holder.Networks(), holder.Required(name), holder.NetworkNames(name)["s-a.network"][1:])
	if want := "[s-b.network s-a.network] [s-a-network.service s-b-network.service] [db s-db]"; got != want {
		t.Errorf("the holder has %s, want %s", got, want)
	}
	if want := `Environment=NSRUN_NETWORK_OF=s-db@a\\x2db.service CLUSTER_APPLIED_AS=s`; !strings.Contains(string(text), want) {
		t.Errorf("no %s in\n%s", want, text)
	}
	if v, _ := holder.Last("Service", "LogExtraFields"); v.Text != `OBJECT_SYSTEMD_UNIT=s-db@a\\x2db.service` {
		t.Errorf("the holder's output is filed under %q", v.Text)
	}
	dropIn, err := unit.Parse(string(u.Name), slices.Concat([]byte("[Service]\n"), h.Needs(u).DropIn, []byte("Environment=NEXT=hook\n")))
	must(t, err)
	if _, next := dropIn.Last("Service", "Environment"); !next || !slices.Contains(dropIn.Required(u.Name), name) {
		t.Errorf("the drop-in is\n%s", dropIn.Bytes())
	}
}

func TestHolderLeaves(t *testing.T) {
	h, member, other := newHook(t), service(t, "db.service", "Network=a.network"), service(t, "db.service", "")
	for _, step := range []struct {
		event hook.Event
		unit  hook.Unit
		files int
	}{{hook.Writing, other, 0}, {hook.Writing, member, 1}, {hook.Stopped, member, 1}, {hook.Writing, other, 0}, {hook.Writing, member, 1}, {hook.Gone, hook.Unit{Name: "db.service"}, 0}} {
		must(t, h.Notify(t.Context(), step.event, step.unit))
		if files, _ := os.ReadDir(h.UnitDir); len(files) != step.files {
			t.Fatalf("after event %d there are the files %v", step.event, files)
		}
	}
	if n := h.Needs(other); n.DropIn != nil {
		t.Errorf("a service without Network= gets %s", n.DropIn)
	}
}

func TestHolderOnAnEarlierSlice(t *testing.T) {
	for base, want := range map[network.Address]string{10 << 24: "exit status 1", 10<<24 | 1<<8: "signal: killed"} {
		h, u := newHook(t), service(t, "db.service", "Network=a.network")
		process := exec.Command("sh", "-c", "read line")
		input, err := process.StdinPipe()
		must(t, err)
		must(t, process.Start())
		defer input.Close()
		start, _, err := store.StartTime(process.Process.Pid)
		must(t, err)
		dir, err := network.Open(h.RunDir)
		must(t, err)
		slice := func(base network.Address) network.Named {
			return network.Overlay("a.network", network.Prefix{Base: base, Bits: 24}, []network.Prefix{{Base: 10 << 24, Bits: 21}}, false, 0)
		}
		must(t, dir.Overlays().Put(slice(base)))
		end := network.Endpoint{Network: slice(10 << 24).ID, Name: "a.network", Overlay: true}
		must(t, dir.Put(network.Record{ID: "1", Name: holderName(u.Name), PID: process.Process.Pid, Start: start, Endpoints: []network.Endpoint{end}}))
		must(t, h.Notify(t.Context(), hook.Starting, u))
		input.Close()
		if got := fmt.Sprint(process.Wait()); got != want {
			t.Errorf("the machine's slice is %s, and the holder ended with %s, want %s", base, got, want)
		}
	}
}
