package container

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
)

func TestReplicasOfAContainerAreInstances(t *testing.T) {
	f, err := unit.Parse("web.container", []byte("[Container]\nImage=busybox\nReplicas=3\n"))
	if err != nil {
		t.Fatal(err)
	}
	problems := Check("web.container", f, unit.CheckOptions{})
	if len(problems) != 1 || !strings.Contains(problems[0].Fix, "use Instances=") {
		t.Errorf("the problems are %v", problems)
	}
}
