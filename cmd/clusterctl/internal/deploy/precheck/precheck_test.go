package precheck

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// planOf reads steps written as "job=new web@1=changed".
func planOf(steps string) (plan deploy.Plan) {
	const runs = "[Container]\nImage=app\n"
	settings := map[string]string{"job": "[Service]\nType=oneshot\n", "web": "[Unit]\nAfter=job.service\n", "tied": "[Unit]\nRequires=job.service\n"}
	texts := map[string]*deploy.Text{}
	for word := range strings.FieldsSeq(steps) {
		short, action, _ := strings.Cut(word, "=")
		name := unit.Name(short + ".service")
		family := name.Prefix()
		if texts[family] == nil {
			texts[family] = deploy.NewFile(name, family, []byte(runs+settings[family])).Text
		}
		s := deploy.Step{File: deploy.File{Name: name, Text: texts[family]}, Action: deploy.Action(action)}
		switch {
		case s.Action == deploy.Remove:
			s.Text = nil
		case s.Action == deploy.Keep, name.IsTemplate():
		case s.Action == deploy.Replace && family != "job":
			s.Effect = deploy.Restarts
		default:
			s.Change.Target = api.TargetLaunched
		}
		plan = append(plan, s)
	}
	return plan
}

func TestMigration(t *testing.T) {
	for steps, want := range map[string]bool{
		"job=changed web=changed":     true,
		"job=started web=changed":     true,
		"job=new web=new old=removed": true,
		"job=new web=new":             false,
		"job web=changed":             false,
		"job=changed db=changed":      false,
		"job=removed web=changed":     false,
	} {
		if _, got := Migration(planOf(steps)); got != want {
			t.Errorf("%s: got %t", steps, got)
		}
	}
}

func TestScenario(t *testing.T) {
	for steps, want := range map[string]string{
		"job=changed db web@=changed web@1=changed web@2=changed web@3=new": "[web@1 web@2 web@3] []",
		"job=new tied=new old=removed":                                      "[job tied] [old]",
	} {
		scenario := Scenario(planOf(steps))
		var added []unit.Name
		for _, add := range scenario.Add {
			added = append(added, add.Unit)
		}
		if got := strings.ReplaceAll(fmt.Sprint(added, scenario.Remove), ".service", ""); got != want {
			t.Errorf("%s: got %s, want %s", steps, got, want)
		}
	}
}

// Only a unit that would take the release back counts, and one instance stands for all.
func TestUnplaced(t *testing.T) {
	got := Unplaced(planOf("web@1=changed web@2=changed web@3=new db=changed down=started"), api.Prospect{Pending: []api.WouldDefer{
		{Unit: "web@2.service", Text: "full"}, {Unit: "web@3.service"}, {Unit: "db.service", Before: true}, {Unit: "down.service"}, {Unit: "foreign.service"},
	}})
	if fmt.Sprint(got) != "[web: web@2.service would fit on no machine: full]" {
		t.Errorf("got %q", got)
	}
}

// answering returns the client of a cluster that fails with these problems, if any.
func answering(t *testing.T, onMachines, atRegistry *api.Problem, digest string) *api.Client {
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		problem := onMachines
		if strings.HasSuffix(r.URL.Path, api.LookUpTagCall.Path) {
			problem = atRegistry
		}
		if w.Header().Set("Content-Type", "application/json"); problem == nil {
			_ = json.NewEncoder(w).Encode(api.ImageTag{Digest: digest})
			return
		}
		w.WriteHeader(problem.Status)
		_ = json.NewEncoder(w).Encode(map[string]*api.Problem{"error": problem})
	})}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { server.Close() })
	client, err := api.Dial("unix://"+socket, nil)
	if err != nil {
		t.Fatal(err)
	}
	return client
}

func TestImages(t *testing.T) {
	lacks := &api.Problem{Status: http.StatusConflict, Exit: api.ExitFailed, Message: "no such image"}
	viewer := &api.Problem{Status: http.StatusForbidden, Exit: api.ExitRefused, Message: "refused"}
	for _, tt := range []struct {
		name                   string
		onMachines, atRegistry *api.Problem
		digest                 string
		built                  bool
		missing, unchecked     int
	}{
		{name: "only a machine has it", atRegistry: lacks},
		{name: "only its image registry has it", onMachines: lacks, digest: "1"},
		{name: "nobody has it", onMachines: lacks, atRegistry: lacks, missing: 1},
		{name: "it is about to be built", onMachines: lacks, atRegistry: lacks, built: true},
		{name: "it was pushed, and its keepers are lost", onMachines: lacks, missing: 1},
		{name: "a viewer's dry run", onMachines: viewer, atRegistry: viewer, unchecked: 1},
	} {
		client := answering(t, tt.onMachines, tt.atRegistry, tt.digest)
		missing, unchecked := Images(t.Context(), client, "shop", planOf("job=changed web=changed old=removed"), func(string) bool { return tt.built })
		if len(missing) != tt.missing || len(unchecked) != tt.unchecked {
			t.Errorf("%s: missing %q, unchecked %q", tt.name, missing, unchecked)
		}
	}
}
