package upgradecmd

import (
	"encoding/json"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
)

func TestATargetMeansTheSameAsForMachineAdd(t *testing.T) {
	for _, text := range []string{"ann@a:2222", "ssh://a", "root@2001:db8::1", "root@2001:db8::1:22", "2001:db8::a", "[2001:db8::1]:22"} {
		want, _ := sshhost.ParseTarget(text)
		given, err := parseLogins([]api.Machine{{ID: "a1", Hostname: "m1"}}, []string{"m1=" + text})
		if err != nil || given["a1"] != want.Login(false) {
			t.Errorf("%s: got %+v, %v; want %v", text, given["a1"], err, want)
		}
	}
}

// The recorded logins are those of all administrators.
func TestOnlyAGivenLoginThatWorkedReplacesARecordedOne(t *testing.T) {
	var written []string
	client := api.Within("test", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", api.MediaJSON)
		if r.Method == http.MethodPut {
			written = append(written, path.Base(path.Dir(r.URL.Path)))
		}
		const old = "ssh://old"
		_ = json.NewEncoder(w).Encode(machinecalls.LoginList{Machines: []machinecalls.MachineLogin{
			{ID: "given", Login: old}, {ID: "mistyped", Login: old}, {ID: "own", Login: old}, {ID: "unrecorded"}, {ID: "unchosen"},
		}})
	}))
	defer client.Close()
	of := func(ids string) map[registry.MachineID]machinecalls.Login {
		all := map[registry.MachineID]machinecalls.Login{}
		for id := range strings.FieldsSeq(ids) {
			all[registry.MachineID(id)] = machinecalls.Login{Host: id}
		}
		return all
	}
	c := connections{given: of("given mistyped unchosen"), worked: of("given own unrecorded")}
	if err := c.record(t.Context(), client); err != nil || !slices.Equal(written, []string{"given", "unrecorded"}) {
		t.Errorf("recorded %v: %v", written, err)
	}
}
