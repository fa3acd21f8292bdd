package hostname

import (
	"testing"

	"github.com/clusterd/clusterd/unit"
)

func TestNameIsTheSameInAllReleases(t *testing.T) {
	if got := Derive("mq.service", "", ""); got != "6d6d712b1730" {
		t.Errorf("got %s; another name hides the data of RabbitMQ", got)
	}
}

func TestOnlyTheSameReplicaHasTheSameName(t *testing.T) {
	first := Derive("shop-mq.service", "mq", "")
	for _, c := range []struct {
		name             unit.Name
		service, machine string
		same             bool
	}{
		{"shop-mq@1.service", "mq", "", true},
		{"shop-mq-1.service", "mq", "", true},
		{"shop-mq@2.service", "mq", "", false},
		{"shop-mq-1.service", "mq-1", "", false},
		{"shop-mq@1.service", "", "", false},
		{"stage-mq.service", "mq", "", false},
		{"shop-mq.service", "mq", "m1", false},
		{"shop-mq-run-7.service", "mq-run-7", "", false},
		{unit.Name("shop-mq.service").StandIn(), "mq", "", false},
	} {
		if got := Derive(c.name, c.service, c.machine); (got == first) != c.same || !IsDefault(got) {
			t.Errorf("%+v: got %s beside %s", c, got, first)
		}
	}
}
