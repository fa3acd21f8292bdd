package web

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/registry/status/overview"
)

func TestOverviewBeginsWithTheOutage(t *testing.T) {
	var p overviewPage
	p.showProblems(groupsOf([]attention.Problem{
		{About: "blog", What: "pulls", Undecided: true},
		{About: "image", What: "<scarce>", Cause: "m1"},
		{About: "m1", What: "dead", Subject: "m1", Bad: true},
		{About: "shop.test", What: "is down", Bad: true, Outage: true},
	}))
	got := fmt.Sprint(newPage("", "overview.html", p).render(overview.Caller{}))
	const want = `(?s)state bad">2 problems need.*Error:.*shop.test.*m1.*class="effects".*&lt;scarce&gt;.*</ul>.*In progress:.*blog`
	if !regexp.MustCompile(want).MatchString(got) {
		t.Errorf("the page:\n%s", got)
	}
}

func TestOverviewSaysWhatTheClusterSurvives(t *testing.T) {
	draw := func(r machinecalls.SurvivalReport) string {
		return fmt.Sprint(newPage("", "overview.html", overviewPage{Survives: r}).render(overview.Caller{}))
	}
	if got := draw(machinecalls.SurvivalReport{}); strings.Contains(got, "Survives") {
		t.Errorf("without an answer:\n%s", got)
	}
	m1 := api.MachineName{Hostname: "<m1>"}
	got := draw(machinecalls.SurvivalReport{Machines: 2, Checked: 2,
		Losses: []machinecalls.Loss{{Machines: []api.MachineName{m1}, Reasons: []machinecalls.LossReason{{Text: "why"}}}},
		Shared: []machinecalls.Shared{{Template: "web@.service", MachineName: m1, Here: 2, Total: 2}}})
	if !regexp.MustCompile(`not the loss of &lt;m1&gt; \(why\).*2 of 2 of web@ share &lt;m1&gt;`).MatchString(got) {
		t.Errorf("the page:\n%s", got)
	}
}

func TestOverviewShowsAnAcknowledgedProblemWithoutCountingIt(t *testing.T) {
	var p overviewPage
	intended := &monitorcalls.Acknowledgement{Who: "ann", Why: "<spare>"}
	p.showProblems(groupsOf([]attention.Problem{{About: "m1", What: "dead", Bad: true, Acknowledged: intended}}))
	got := fmt.Sprint(newPage("", "overview.html", p).render(overview.Caller{}))
	if !regexp.MustCompile(`(?s)state good">All is well.*dead.*acknowledged by ann.*&lt;spare&gt;`).MatchString(got) {
		t.Errorf("the page:\n%s", got)
	}
}
