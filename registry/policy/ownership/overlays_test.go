package ownership

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

func TestOverlayNetworksOfASetAreBounded(t *testing.T) {
	text := []byte("[Network]\nDriver=overlay\n")
	network := func(i int) Member { return Member{unit.Name(fmt.Sprintf("n-network@%d.service", i)), "shop", text} }
	for _, tt := range []struct {
		about   string
		stored  int
		change  []Member // the first is judged
		refused bool
	}{
		{"the last one", 7, []Member{network(20)}, false},
		{"one more", 8, []Member{network(20)}, true},
		{"two at once", 7, []Member{network(20), network(21)}, true},
		{"one replaces another", 8, []Member{network(20), {Name: network(0).Name, Set: "shop"}}, false},
		{"an operator has added some", 10, []Member{network(0)}, false},
		{"another set", 8, []Member{{"blog-network.service", "blog", text}}, false},
		{"a bridge", 8, []Member{{"local-network.service", "shop", []byte("[Network]\n")}}, false},
	} {
		records := []registry.Op{{Key: registry.FileKey(unit.HashOf(text)), Value: text}}
		for i := range tt.stored {
			records = append(records, registry.Op{Key: registry.UnitKey(network(i).Name), Value: registry.Encode(&registry.Unit{File: string(unit.HashOf(text)), Set: "shop"})})
		}
		got := New(viewOf(t, records), tt.change).Judge(tt.change[0], nil)
		if (len(got) > 0) != tt.refused || tt.refused && !strings.Contains(got[0].What, "more than 8 overlay networks") {
			t.Errorf("%s: got %v, want it refused: %v", tt.about, got, tt.refused)
		}
	}
}
