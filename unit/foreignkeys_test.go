package unit

import (
	"strings"
	"testing"
)

func TestAdviceKnowsOtherProgramsKeys(t *testing.T) {
	for lines, want := range map[string]string{
		"[X-Cluster]\nReplicas=3":         "use Instances=",
		"[X-Fleet]\nreplicas=3":           "use Instances=",
		"Replicas=3":                      "use Instances= in [X-Cluster]",
		"[X-Cluster]\nnodeSelector=a=b":   "use MachineMetadata=",
		"[X-Cluster]\nupdate_config=x":    "use UpdateOrder=",
		"[X-Cluster]\nRestart=always":     "use Restart= in [Service]",
		"[X-Cluster]\ndepends_on=db":      "use After=",
		"Volume=data:/data":               "use StateDirectory=",
		"[X-Cluster]\nReplace=a.service":  "use Replaces=",
		"[Unit]\nConflicts=web@*.service": "move it to [X-Cluster]",
	} {
		f, err := Parse("web.service", []byte("[Service]\nExecStart=/bin/true\n"+lines+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		problems := f.Check("web.service", CheckOptions{})
		if len(problems) != 1 || !strings.Contains(problems[0].Fix, want) {
			t.Errorf("%q: got %v, want the advice %q", lines, problems, want)
		}
	}
}
