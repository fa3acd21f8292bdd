package apps

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

const (
	forward  = registry.ReleasePhase_RELEASE_FORWARD
	removing = registry.ReleasePhase_RELEASE_REMOVING
	back     = registry.ReleasePhase_RELEASE_BACK
	good     = registry.ReleasePhase_RELEASE_GOOD
	failed   = registry.ReleasePhase_RELEASE_FAILED
)

// cluster is a registry with the set shop. Its units are written as "web 2 after:db -p:80:80; db 1":
// a name, a version, and any of job, after:UNIT, requires:UNIT, name:NAME, listens:PORT, nsrun's FLAG:VALUE, and
// the states done, failed, stopped, again and keep, which asks for no target.
type cluster struct {
	t       testing.TB
	records map[string][]byte
	made    int
}

func newCluster(t testing.TB, units string) *cluster {
	c := &cluster{t: t, records: map[string][]byte{}}
	c.has(units)
	return c
}

func (c *cluster) Get(key string) (registry.Record, bool) {
	value, there := c.records[key]
	return registry.Record{Key: key, Value: value}, there
}

func (c *cluster) Range(r registry.Range) iter.Seq[registry.Record] {
	return func(yield func(registry.Record) bool) {
		for _, key := range slices.Sorted(maps.Keys(c.records)) {
			if r.Contains(key) && !yield(registry.Record{Key: key, Value: c.records[key]}) {
				return
			}
		}
	}
}

func (c *cluster) text(h unit.Hash) []byte { return c.records[registry.FileKey(h)] }

// read stores the files of units.
func (c *cluster) read(units string) (all []Wanted) {
	for one := range strings.SplitSeq(units, ";") {
		words := strings.Fields(one)
		if len(words) == 0 {
			continue
		}
		w := Wanted{Name: unit.Name(words[0] + ".service"), State: &registry.UnitState{Target: registry.Target_LAUNCHED, Set: "shop"}}
		var order, service, flags, options, program string
		for _, word := range words[2:] {
			switch key, value, _ := strings.Cut(word, ":"); key {
			case "job":
				service = "Type=oneshot\n"
			case "after":
				order += "After=" + value + ".service\n"
			case "requires":
				order += "Requires=" + value + ".service\n"
			case "name":
				options = "[X-Cluster]\nName=" + value + "\n"
			case "address":
				options = "[X-Cluster]\nAddress=" + value + "\n"
			case "listens": // a plain service with replicated state
				program = "/usr/bin/shop\nStateDirectory=" + words[0]
				options = "[X-Cluster]\nCopies=2\nRoute=shop.example.org port=" + value + "\n"
			case "state":
				program = "/usr/bin/shop\nStateDirectory=" + value
			case "copies":
				options = "[X-Cluster]\nCopies=2\n"
			case "done":
				w.State.Finished = true
			case "failed":
				w.State.Finished, w.State.Failure = true, "exit-code"
			case "stopped":
				w.State.Target = registry.Target_INACTIVE
			case "keep":
				w.State.Target = registry.Target_TARGET_UNSPECIFIED
			case "again":
				w.Again = true
			default:
				flags += key + " " + value + " "
			}
		}
		program = cmp.Or(program, "/usr/bin/nsrun run "+flags+"image")
		text := fmt.Appendf(nil, "#%s\n[Unit]\n%s[Service]\n%sExecStart=%s\n%s", words[1], order, service, program, options)
		c.records[registry.FileKey(unit.HashOf(text))] = text
		w.State.Version, all = &registry.UnitVersion{File: string(unit.HashOf(text))}, append(all, w)
	}
	return all
}

// has writes the records of units.
func (c *cluster) has(units string) {
	for _, w := range c.read(units) {
		u := &registry.Unit{File: w.State.Version.File, Target: w.State.Target, Set: "shop", Generation: 1, Failure: w.State.Failure}
		if w.State.Finished {
			u.Finished = 1
		}
		c.records[registry.UnitKey(w.Name)] = registry.Encode(u)
	}
}

// begin proposes a release, and commits it.
func (c *cluster) begin(units string) Proposal {
	c.t.Helper()
	c.made++
	p, err := Propose(c, Request{Set: "shop", Units: c.read(units), Release: &registry.Release{Id: fmt.Sprint("r", c.made)}, Text: c.text})
	if err != nil {
		c.t.Fatal(err)
	}
	for _, op := range slices.Concat(p.Files, p.Set) {
		c.records[op.Key] = op.Value
	}
	return p
}

func (c *cluster) releases() []*registry.Release {
	record, _, _ := Read(c, "shop")
	return record.Releases
}

// enter gives the newest release a phase, as the engine does.
func (c *cluster) enter(phase registry.ReleasePhase) {
	record := &registry.Set{Releases: c.releases()}
	record.Releases[0].Phase = phase
	c.records[registry.SetKey("shop")] = registry.Encode(record)
}

func (c *cluster) history() string {
	var all []string
	for _, r := range c.releases() {
		all = append(all, fmt.Sprint(r.Number, " ", Words[r.Phase]))
	}
	return strings.Join(all, ", ")
}

// steps puts a release's content in words. A touched unit has its versions before and after.
func (c *cluster) steps(content *registry.ReleaseContent) string {
	version := func(s *registry.UnitState) string {
		if s == nil {
			return ""
		}
		v, _, _ := strings.Cut(string(c.text(unit.Hash(s.Version.File))[1:]), "\n")
		if s.Target == registry.Target_INACTIVE {
			return v + "(stopped)"
		}
		return v
	}
	var steps []string
	for _, s := range content.Steps {
		var words []string
		for _, u := range s.Units {
			if words = append(words, strings.Join(u.Names, ",")); u.Touched {
				words = append(words, version(u.Before)+">"+version(u.Want))
			}
		}
		if s.AwaitedJob {
			words = append(words, "awaited")
		}
		if s.StopsFirst {
			words = append(words, "stops")
		}
		for _, i := range s.After {
			words = append(words, "after", content.Steps[i].Units[0].Names[0])
		}
		steps = append(steps, strings.Join(words, " "))
	}
	return strings.ReplaceAll(strings.Join(steps, "; "), ".service", "")
}

func TestSteps(t *testing.T) {
	for _, tt := range []struct{ name, has, wanted, want string }{
		{"an unchanged unit is not touched", "a 1; b 1", "a 1; b 2", "a; b 1>2"},
		{"unless it is started again", "a 1", "a 1 again", "a 1>1"},
		{"a unit without a target keeps its own", "a 1 stopped; b 1", "a 2 keep; b 2 keep; c 1 keep", "a 1(stopped)>2(stopped); b 1>2; c >1(stopped)"},
		{"After= orders the steps", "", "web 1 after:db; db 1", "db >1; web >1 after db"},
		{"instances are one step", "w@1 1; w@2 1", "w@1 2; w@2 2; w@3 2", "w@1,w@2 1>2 w@3 >2"},
		{"removed units go last", "a 1; b 1; c 1", "b 2", "b 1>2; a,c 1>"},
		{"a job that nothing comes after is not awaited", "", "m 1 job", "m >1"},
		{"existing units wait for an awaited job, new ones don't", "old 1", "m 1 job; web 1 after:m; old 2; new 1", "m >1 awaited; web >1 after m; old 1>2 after m; new >1"},
		{"but not those that the job needs", "db 1", "m 1 job after:db; web 1 after:m; db 2", "db 1>2; m >1 awaited after db; web >1 after m"},
		{"a job that has succeeded is not awaited", "m 1 job done", "m 1 job; web 1 after:m", "m; web >1 after m"},
		{"one that still runs is", "m 1 job", "m 1 job; web 1 after:m", "m 1>1 awaited; web >1 after m"},
		{"one that has failed is", "m 1 job failed", "m 1 job; web 1 after:m", "m 1>1 awaited; web >1 after m"},
		{"a rollback runs no job", "m 2 job done", "m 1 job done; web 1 after:m", "m 2>1; web >1 after m"},

		{"a port is given up first", "a 1 -p:80:80", "b 1 -p:80:81", "a 1> stops; b >1 after a"},
		{"also one on a single address", "a 1 -p:10.0.0.1:80:80", "b 1 -p:80:80", "a 1> stops; b >1 after a"},
		{"and a floating address", "a 1 address:192.0.2.5/24", "b 1 address:192.0.2.5/24", "a 1> stops; b >1 after a"},
		{"and one that a route leads to", "a 1 listens:80", "b 1 listens:80", "a 1> stops; b >1 after a"},
		{"another port is not", "a 1 -p:80:80", "b 1 -p:81:80", "b >1; a 1>"},
		{"a volume", "a 1 -v:data:/d", "b 1 -v:data:/e", "a 1> stops; b >1 after a"},
		{"that of a .volume file", "d-volume 1 -v:data:/d; a 1 requires:d-volume", "d-volume 1 -v:data:/d; b 1 requires:d-volume", "d-volume; a 1> stops; b >1 after a"},
		{"also outside the application", "a 1 requires:d-volume", "b 1 requires:d-volume", "a 1> stops; b >1 after a"},
		{"or named in two ways", "d-volume 1 -v:data:/d; a 1 -v:data:/d", "d-volume 1 -v:data:/d; b 1 requires:d-volume", "d-volume; a 1> stops; b >1 after a"},
		{"or renamed with its unit", "d-volume 1 -v:data:/d; a 1 requires:d-volume", "e-volume 1 -v:data:/d; b 1 requires:e-volume", "a 1> d-volume 1> stops; e-volume >1 after a; b >1 after a"},
		{"not another .volume file", "a 1 requires:d-volume", "b 1 requires:e-volume", "b >1; a 1>"},
		{"nor one that both have had", "a 1 requires:d-volume; b 1 requires:d-volume", "b 2 requires:d-volume", "b 1>2; a 1>"},
		{"nor the volume of a required service", "d 1 -v:data:/d; a 1 requires:d", "d 1 -v:data:/d; b 1 requires:d", "d; b >1; a 1>"},
		{"a pod's volume", "p-pod 1 -v:data:/d; a 1 requires:p-pod", "p-pod 1 -v:data:/d; b 1 requires:p-pod", "p-pod; a 1> stops; b >1 after a"},
		{"a pod's directory", "p-pod 1 -v:/srv/x:/d; a 1 requires:p-pod", "p-pod 1 -v:/srv/x:/d; b 1 requires:p-pod", "p-pod; a 1> stops; b >1 after a"},
		{"a pod's .volume file", "p-pod 1 requires:d-volume; a 1 requires:p-pod", "p-pod 1 requires:d-volume; b 1 requires:p-pod", "p-pod; a 1> stops; b >1 after a"},
		{"pods without data, which require each other", "p-pod 1 requires:q-pod; q-pod 1 requires:p-pod; a 1 requires:p-pod", "p-pod 1 requires:q-pod; q-pod 1 requires:p-pod; b 1 requires:p-pod", "p-pod; q-pod; b >1; a 1>"},
		{"a state directory that gets copies", "a 1 state:d", "b 1 state:d copies", "a 1> stops; b >1 after a"},
		{"or loses them", "a 1 state:d copies", "b 1 state:d", "a 1> stops; b >1 after a"},
		{"a directory below", "a 1 -v:/srv/x/y:/d", "b 1 -v:/srv/x:/d", "a 1> stops; b >1 after a"},
		{"a directory above", "a 1 -v:/srv/x:/d", "b 1 -v:/srv/x/y:/d", "a 1> stops; b >1 after a"},
		{"not a directory beside", "a 1 -v:/srv/x:/d", "b 1 -v:/srv/xy:/d", "b >1; a 1>"},
		{"a container's name", "a 1 --name:c", "b 1 --name:c", "a 1> stops; b >1 after a"},
		{"a service's name", "a 1", "b 1 name:a", "a 1> stops; b >1 after a"},
		{"also for a changed unit", "a 1 -p:80:80; b 1", "b 2 -p:80:80", "a 1> stops; b 1>2 after a"},
		{"remaining instances don't compete with removed ones", "w@1 1 -p:80:80; w@2 1 -p:80:80", "w@1 2 -p:80:80", "w@1 1>2; w@2 1>"},
		{"a unit stops as late as possible", "a 1 -p:80:80", "db 1; b 1 after:db -p:80:80", "db >1; a 1> stops after db; b >1 after db after a"},
		{"and not before an awaited job has succeeded", "a 1 -p:80:80", "b 1 -p:80:80; m 1 job; web 1 after:m", "m >1 awaited; a 1> stops after m; b >1 after a; web >1 after m"},
		{"unless the job needs its successor", "a 1 -p:80:80", "b 1 -p:80:80; m 1 job after:b; web 1 after:m", "a 1> stops; b >1 after a; m >1 awaited after b; web >1 after m"},
	} {
		c := newCluster(t, tt.has)
		if got := c.steps(c.begin(tt.wanted).Content); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", tt.name, got, tt.want)
		}
	}
}

func TestSupersede(t *testing.T) {
	for _, tt := range []struct {
		name, has, first string
		phase            registry.ReleasePhase
		written, second  string // what the first release has done when the second is proposed
		want, history    string
	}{
		{"it goes back to the state before both", "a 1", "a 2", forward, "a 2", "a 3", "a 1>3", "3 in progress, 2 superseded, 1 good"},
		{"also if the first is going back", "a 1", "a 2", back, "a 2", "a 2", "a 1>2", "3 in progress, 2 superseded, 1 good"},
		{"the same release again only waits", "a 1", "a 2", forward, "", "a 2", "a 1>2", "2 in progress, 1 good"},
		{"unless it starts more", "a 1", "a 1; b 1 keep", forward, "", "a 1; b 1", "a; b >1", "3 in progress, 2 superseded, 1 good"},
		{"the first may still change a unit", "a 1", "a 2", forward, "", "a 1", "a 1>1", "3 in progress, 2 superseded, 1 good"},
		{"or add one", "a 1", "a 1; b 1", forward, "", "a 2", "a 1>2; b >", "3 in progress, 2 superseded, 1 good"},
		{"or remove one", "a 1; b 1", "a 1", removing, "", "a 1; b 1", "a; b >1", "3 in progress, 2 good, 1 good"},
		{"what has proved good stays", "a 1; b 1", "a 2", removing, "a 2", "a 3", "a 2>3; b >", "3 in progress, 2 good, 1 good"},
		{"a rename is reversed in order", "a 1 -p:80:80", "b 1 -p:80:80", forward, "a 1 -p:80:80 stopped; b 1 -p:80:80", "a 1 -p:80:80 keep",
			"b > stops; a 1>1 after b", "3 in progress, 2 superseded, 1 good"},
		{"a first release stays, but its units are still judged", "", "a 1; b 1", forward, "a 1", "a 1; c 1", "a 1>1; c >1; b >", "2 in progress, 1 superseded"},
		{"a release that has ended leaves nothing", "a 1", "a 2", failed, "a 2", "a 2; b 1", "a; b >1", "3 in progress, 2 failed, 1 good"},
	} {
		c := newCluster(t, tt.has)
		c.begin(tt.first)
		c.enter(tt.phase)
		c.has(tt.written)
		if got := c.steps(c.begin(tt.second).Content); got != tt.want || c.history() != tt.history {
			t.Errorf("%s:\n got %s (%s)\nwant %s (%s)", tt.name, got, c.history(), tt.want, tt.history)
		}
	}
}

func TestFirstRelease(t *testing.T) {
	for _, tt := range []struct {
		name, has, history string
		first              bool
	}{
		{"an empty set has nothing to go back to", "", "1 in progress", true},
		{"units from before releases become release 1", "a 1; b 1", "2 in progress, 1 good", false},
		{"unless one has failed", "a 1; m 1 job failed", "1 in progress", false},
	} {
		c := newCluster(t, tt.has)
		if r := c.begin("a 2").Release; r.First != tt.first || c.history() != tt.history {
			t.Errorf("%s: first is %t, and the history is %s", tt.name, r.First, c.history())
		}
	}
	c := newCluster(t, "a 1; b 2")
	r := c.begin("a 2; c 1; d 1").Release
	found, err := Content(c, c.releases()[1])
	if err != nil || c.steps(found) != "a b" || c.releases()[1].Digest != digest(c.read("b 2; a 1")) {
		t.Errorf("the units as found: %v, %v", found, err)
	}
	if r.Added != 2 || r.Changed != 1 || r.Removed != 1 {
		t.Errorf("%d added, %d changed, %d removed; want 2, 1, 1", r.Added, r.Changed, r.Removed)
	}
}

func TestHistoryIsBounded(t *testing.T) {
	for _, tt := range []struct{ name, ends, want string }{
		{"the oldest go", "gggggggggggg", "[12 11 10 9 8 7 6 5 4 3]"},
		{"failures don't push out the last good release", "gfffffffffff", "[12 11 10 9 8 7 6 5 4 1]"},
		{"five good ones stay", "gggggggfffffffff", "[16 15 14 13 12 7 6 5 4 3]"},
	} {
		c := newCluster(t, "")
		for i, end := range tt.ends {
			c.begin(fmt.Sprint("a ", i))
			c.enter(map[rune]registry.ReleasePhase{'g': good, 'f': failed}[end])
		}
		var numbers []uint64
		for _, r := range c.releases() {
			numbers = append(numbers, r.Number)
		}
		if got := fmt.Sprint(numbers); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func instances(n int, name, rest string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "%s@%d %s;", name, i, rest)
	}
	return b.String()
}

func TestContentInSeveralParts(t *testing.T) {
	c := newCluster(t, "")
	p := c.begin(instances(partBytes/100, strings.Repeat("w", 150), "1"))
	content, err := Content(c, p.Release)
	if len(p.Release.Parts) < 2 || err != nil || c.steps(content) != c.steps(p.Content) {
		t.Fatalf("%d parts are not read back: %v", len(p.Release.Parts), err)
	}
	delete(c.records, registry.FileKey(unit.Hash(p.Release.Parts[1])))
	if _, err := Content(c, p.Release); err == nil || !strings.Contains(err.Error(), "apply the directory again") {
		t.Errorf("without a part: %v", err)
	}
	if c.begin("a 1"); c.history() != "2 in progress, 1 superseded" {
		t.Errorf("a release that can't be read is not superseded: %s", c.history())
	}
}

// BenchmarkPropose renames a template whose instances each have a directory and share a port.
func BenchmarkPropose(b *testing.B) {
	for _, n := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			c := newCluster(b, instances(n, "old", "1 -v:/srv/old/%i:/d -p:80:80"))
			r := Request{Set: "shop", Units: c.read(instances(n, "new", "1 -v:/srv/new/%i:/d -p:81:80")), Release: &registry.Release{}, Text: c.text}
			for b.Loop() {
				if _, err := Propose(c, r); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N*n), "µs/unit")
		})
	}
}
