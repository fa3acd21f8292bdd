package registry

import "testing"

func TestWorkerIsAnIngressMachineOnlyByName(t *testing.T) {
	worker := &Machine{Facts: map[string]string{FactWorker: "yes"}}
	for _, c := range []struct {
		name     string
		settings *Ingress
		want     bool
	}{
		{"disabled", nil, false},
		{"all machines", &Ingress{}, false},
		{"by metadata", &Ingress{Metadata: "role=edge"}, false},
		{"another is named", &Ingress{MachineIds: []string{"m1"}}, false},
		{"it is named", &Ingress{MachineIds: []string{"m1", "w"}}, true},
	} {
		if got := c.settings.Matches("w", worker.IsWorker(), map[string]string{"role": "edge"}); got != c.want {
			t.Errorf("%s: selected is %t", c.name, got)
		}
	}
}
