package web

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/clusterd/clusterd/registry/overview"
	"github.com/clusterd/clusterd/registry/status/attention"
)

func TestOverviewBeginsWithTheOutage(t *testing.T) {
	var p overviewPage
	p.showProblems(groupsOf([]attention.Problem{
		{About: "blog", What: "pulls", Undecided: true},
		{About: "image", What: "<scarce>", Cause: "m1"},
		{About: "m1", What: "dead", Subject: "m1", Bad: true},
		{About: "shop.test", What: "is down", Bad: true, Outage: true},
	}), 0)
	got := fmt.Sprint(newPage("", "overview.html", p).render(overview.Caller{}))
	const want = `(?s)state bad">2 problems need.*Error:.*shop.test.*m1.*class="effects".*&lt;scarce&gt;.*</ul>.*In progress:.*blog`
	if !regexp.MustCompile(want).MatchString(got) {
		t.Errorf("the page:\n%s", got)
	}
}
