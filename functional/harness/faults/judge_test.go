package faults

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestPlanIsTheSeeds(t *testing.T) {
	machines := []string{"m1", "m2", "m3"}
	long := Plan(7, 200, machines)
	if !reflect.DeepEqual(Plan(7, 20, machines), long[:20]) {
		t.Error("a shorter plan of the same seed begins otherwise")
	}
	if reflect.DeepEqual(Plan(8, 20, machines), long[:20]) {
		t.Error("another seed makes the same plan")
	}
	seen := fmt.Sprint(long)
	for _, k := range kinds {
		if !strings.Contains(seen, string(k)) {
			t.Errorf("in 200 rounds no machine %s", k)
		}
	}
}

// on is what a machine says, in short: "a:1" runs as its start 1, "(a)" has only its file.
func on(machine, text string) Seen {
	var lines []string
	for _, word := range strings.Fields(text) {
		name := strings.Trim(word, "()")
		name, run, runs := strings.Cut(name, ":")
		lines = append(lines, "file "+name)
		if runs {
			lines = append(lines, "unit "+name+" active running "+run, "began "+name+" 1 "+run)
		}
		if strings.HasPrefix(word, "(") && runs { // ended since
			lines[len(lines)-2] = "unit " + name + " inactive dead"
		}
	}
	s, err := Read(machine, strings.Join(lines, "\n"))
	if err != nil {
		panic(err)
	}
	return s
}

func TestJudge(t *testing.T) {
	lost := Fault{Kind: Partition, Machine: "m1", For: 10 * time.Second}
	for _, test := range []struct {
		name   string
		fault  Fault
		order  *Order
		failed bool // the order
		m1, m2 string
		want   string
	}{
		{name: "all as it was", m1: "a:1", m2: "b:2"},
		{name: "restarted for no reason", m1: "a:3", m2: "b:2", want: "a, which ran on m1, was started on m1; commands and faults explain 0 starts"},
		{name: "restarted, though only clusterd was killed", fault: Fault{Kind: Kill, Machine: "m1"}, m1: "a:3", m2: "b:2",
			want: "a, which ran on m1, was started on m1; commands and faults explain 0 starts"},
		{name: "moved away from a lost machine", fault: lost, m1: "", m2: "b:2 a:3"},
		{name: "moved away from a healthy machine", fault: lost, m1: "a:1 b:3", m2: "", want: "b, which ran on m2, was started on m1; commands and faults explain 0 starts"},
		{name: "two copies", fault: lost, m1: "a:1", m2: "b:2 a:3", want: "a is running on all machines; promised was running v1"},
		{name: "lost", fault: lost, m1: "", m2: "b:2", want: "a is gone; promised was running v1"},
		{name: "stopped as ordered", order: &Order{Verb: Stop, Unit: "a"}, m1: "(a)", m2: "b:2"},
		{name: "still there after it was destroyed", order: &Order{Verb: Destroy, Unit: "a"}, m1: "(a)", m2: "b:2", want: "a is stopped; promised was gone"},
		{name: "maybe stopped", order: &Order{Verb: Stop, Unit: "a"}, failed: true, m1: "a:1", m2: "b:2"},
		{name: "the old text runs", order: &Order{Verb: Run, Unit: "a", Version: 2}, m1: "a:1", m2: "b:2", want: "a is running v1; promised was running v2"},
	} {
		t.Run(test.name, func(t *testing.T) {
			var b Book
			b.Ordered(Order{Verb: Run, Unit: "a", Version: 1}, true)
			b.Ordered(Order{Verb: Run, Unit: "b", Version: 1}, true)
			before := []Seen{on("m1", "a:1"), on("m2", "b:2")}
			if passing, lasting := b.Judge(Round{}, before); len(passing)+len(lasting) > 0 {
				t.Fatal(passing, lasting)
			}
			b.Close(before)
			if test.order != nil {
				b.Ordered(*test.order, !test.failed)
			}
			passing, lasting := b.Judge(Round{Faults: []Fault{test.fault}}, []Seen{on("m1", test.m1), on("m2", test.m2)})
			if got := strings.Join(append(passing, lasting...), "\n"); got != test.want {
				t.Errorf("got  %s\nwant %s", got, test.want)
			}
		})
	}
}
