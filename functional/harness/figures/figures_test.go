package figures

import (
	"fmt"
	"math"
	"strings"
	"testing"
)

func TestJudge(t *testing.T) {
	for _, tt := range []struct {
		name   string
		ratios []float64
		want   Verdict
	}{
		{"no round", nil, Unmeasured},
		{"better", []float64{0.4}, NoWorse},
		{"exactly 10 % worse", []float64{1.1, 1.1, 1.1}, NoWorse},
		{"worse once", []float64{9}, LooksWorse},
		{"worse twice", []float64{1.2, 1.2}, LooksWorse},
		{"worse three times", []float64{1.11, 1.11, 1.11}, Worse},
		{"an outlier does not repeat", []float64{9, 1}, NoWorse},
		{"the third round disagrees", []float64{1.2, 1.2, 1.05}, NoWorse},
		{"one lucky round of many hides nothing", []float64{0.9, 1.2, 1.2, 1.2}, Worse},
		{"three outliers in many rounds", []float64{2, 2, 2, 1, 1, 1, 1}, NoWorse},
	} {
		if got := Judge(tt.ratios); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestEnoughRoundsAlwaysDecide(t *testing.T) {
	for rounds := RoundsToConfirm; rounds < 12; rounds++ {
		ratios := make([]float64, rounds)
		for i := range ratios {
			ratios[i] = 2
			if Judge(ratios) == LooksWorse {
				t.Errorf("%v has no verdict", ratios)
			}
		}
	}
}

func names(rows []Row) string {
	var all []string
	for _, r := range rows {
		all = append(all, r.Name)
	}
	return strings.Join(all, " ")
}

func TestComparisonWithARelease(t *testing.T) {
	var rows []Row
	for name := range strings.FieldsSeq("same slow gap zero nan floor") {
		rows = append(rows, Row{Name: name, Title: name, Unit: "s", Floor: name == "floor"})
	}
	all := Samples{
		{"same", Build, 1, 5}, {"same", Release, 1, 5},
		{"slow", Build, 1, 6}, {"slow", Release, 1, 5}, {"slow", Release, 2, 4}, {"slow", Build, 2, 8},
		{"gap", Build, 1, 9}, {"gap", Release, 2, 5},
		{"zero", Build, 1, 0}, {"zero", Release, 1, 5},
		{"nan", Build, 1, math.NaN()}, {"nan", Release, 1, 5},
		{"floor", Build, 1, 200}, {"floor", Release, 1, 100},
	}
	if got := names(all.ToRepeat(rows)); got != "slow" {
		t.Errorf("repeats %q, want only slow", got)
	}
	const want = `| What | clusterd | release | Ratio in each round | Verdict |
|---|---|---|---|---|
| same | 5.0 s | 5.0 s | 1.00 | ok |
| slow | 7.0 s | 4.5 s | 1.20 2.00 | looks worse |
| gap | 9.0 s | 5.0 s | | NOT MEASURED |
| zero | 0.00 s | 5.0 s | | NOT MEASURED |
| nan | NaN s | 5.0 s | | NOT MEASURED |
| floor | 200 s | 100 s | 2.00 | ok |
`
	if got := all.ReleaseTable(rows); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestPeerTable(t *testing.T) {
	rows := []Row{
		{Name: "a", Title: "reached", Unit: "s", Peer: Swarm, Goal: 0.5},
		{Name: "a", Title: "another peer", Unit: "s", Peer: Compose, Goal: 0.5},
		{Name: "a", Title: "no goal", Unit: "s", Peer: Compose},
		{Name: "b", Title: "the peer failed", Unit: "MiB", Peer: Swarm, Goal: 1},
	}
	all := Samples{{"a", Build, 1, 2}, {"a", Swarm, 1, 4}, {"a", Compose, 1, 1}, {"b", Build, 1, 132}}
	const want = `| What | clusterd | Swarm | Compose | Ratio | Goal |
|---|---|---|---|---|---|
| reached | 2.00 s | 4.0 s | 1.00 s | 0.50 of Swarm | 0.50 |
| another peer | 2.00 s | 4.0 s | 1.00 s | 2.00 of Compose | 0.50, missed |
| no goal | 2.00 s | 4.0 s | 1.00 s | 2.00 of Compose | |
| the peer failed | 132 MiB | | | | 1.00 |
`
	if got := all.PeerTable(rows, []Product{Build, Swarm, Compose}); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestSelectRows(t *testing.T) {
	for list, want := range map[string]string{
		"":                 "default",
		"100":              "100/run 100/memory",
		"rest/cpu,300/end": "300/end rest/cpu",
		"300 300/end":      "300/run 300/end",
		"100 update":       "",
	} {
		rows, err := SelectRows(list, []Row{{Name: "default"}})
		if names(rows) != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q, %v; want %q", list, names(rows), err, want)
		}
	}
}

func TestSelectProducts(t *testing.T) {
	for list, want := range map[string]string{
		"":               "[clusterd Swarm Compose]",
		"release, swarm": "[release Swarm]",
		"swarm nomad":    "[]",
	} {
		products, err := SelectProducts(list)
		if fmt.Sprint(products) != want || (err != nil) != (want == "[]") {
			t.Errorf("%q: got %v, %v; want %s", list, products, err, want)
		}
	}
}

func TestIsAtLeast(t *testing.T) {
	for output, want := range map[string]bool{
		"Docker version 28.5.2+dfsg3, build 1": true,
		"example.org/v2 v28.10.0":              true,
		"29.0.0":                               true,
		"28.5.1, with 99.0.0":                  false,
		"9.9.9":                                false,
		"dev":                                  false,
	} {
		if got := IsAtLeast(output, "28.5.2"); got != want {
			t.Errorf("%q: got %v, want %v", output, got, want)
		}
	}
}
