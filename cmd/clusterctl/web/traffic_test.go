package web

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/traffic"
)

func TestTrafficThatIsNotKnownIsNotZero(t *testing.T) {
	counted := traffic.Counted{Routes: map[string]traffic.Counts{"shop.test": {Requests: 45, Errors: 8}}}
	watch := trafficWatch(func(api.None) traffic.Report {
		return traffic.Sum([]string{"shop.test", "wiki.test"}, []traffic.Counted{counted}, 1)
	})
	var html strings.Builder
	table := watch.of([]ingress.RouteState{{Name: "shop.test"}, {Name: "wiki.test"}})
	if err := templates().ExecuteTemplate(&html, "traffic", table); err != nil {
		t.Fatal(err)
	}
	wants := []string{`shop.test<td class="number">45&#43;`, `wiki.test<td class="number">unknown`, "Incomplete"}
	for _, want := range wants {
		if !strings.Contains(html.String(), want) {
			t.Errorf("no %s in %s", want, &html)
		}
	}
}
