package precheck

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

func TestSuggestQuorums(t *testing.T) {
	const member = "[Container]\nImage=etcd\nVolume=data#:/data\n"
	for _, tt := range []struct {
		name, text, numbers string
		action              deploy.Action
		want                string
	}{
		{"a volume each", member, "1 2 3", deploy.Create, "Quorum=NAME in [X-Cluster]"},
		{"compose services", member + "[X-Compose]\nService=kv#\n", "1 2 3", deploy.Replace, "{Quorum: NAME}"},
		{"nothing changes", member, "1 2 3", deploy.Keep, ""},
		{"two are no quorum", member, "1 2", deploy.Create, ""},
		{"they have the key", member + "[X-Cluster]\nQuorum=kv\n", "1 2 3", deploy.Create, ""},
		{"one volume for all", strings.Replace(member, "#", "", 1), "1 2 3", deploy.Create, ""},
		{"different images", strings.Replace(member, "etcd", "app#", 1), "1 2 3", deploy.Create, ""},
	} {
		var plan deploy.Plan
		for n := range strings.FieldsSeq(tt.numbers) {
			f := deploy.NewFile(unit.Name("kv"+n+".service"), "", []byte(strings.ReplaceAll(tt.text, "#", n)))
			plan = append(plan, deploy.Step{File: f, Action: tt.action})
		}
		got := strings.Join(SuggestQuorums(plan), "\n")
		if !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
