package closed

import (
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/agent/network"
)

func TestRulesFollowTheContainersOfAUnit(t *testing.T) {
	d := Directory(t.TempDir())
	if _, err := d.Set("wiki.service", Ports{Inside: []uint16{80}, Container: "wiki"}); err != nil {
		t.Fatal(err)
	}
	named := []network.Endpoint{{Network: "n1", Hardware: "c"}}
	for want, containers := range map[string][]network.Record{
		"{true [] []}":       {{Unit: "shop.service", Hardware: "a"}, {Unit: "wiki.service", Endpoints: named}},
		"{true [] [{a 80}]}": {{Unit: "wiki.service", Hardware: "a"}},
		"{true [] [{d 80}]}": {{Name: "wiki", Hardware: "d"}, {Name: "other", Hardware: "e"}},
		"{true [] [{b 80}]}": {{Unit: "wiki.service", Endpoints: append(named, network.Endpoint{Hardware: "b"})}},
	} {
		if got := fmt.Sprint(d.rules(containers)); got != want {
			t.Errorf("%v: got %s, want %s", containers, got, want)
		}
	}
}
