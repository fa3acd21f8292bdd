package advice

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit"
)

// sketch is a registry that is made of sentences; see say.
type sketch map[string][]byte

func (s sketch) put(key string, m registry.Message) { s[key] = registry.Encode(m) }

// say takes a verb, the machines that it is about, and further words.
func (s sketch) say(verb string, on, words []string) {
	for _, name := range on {
		switch id := registry.MachineID(name); verb {
		case "machines":
			s.put(registry.AliveKey(id), &registry.Alive{Incarnation: "1"})
			s.put(registry.MachineKey(id), version.Current.MarkMachine(&registry.Machine{Hostname: name, MemoryBytes: 4 << 30,
				Software: "2", MemberFault: strings.Join(words, " "),
				Learner: &registry.LearnerReport{Synced: 7},
				Facts: map[string]string{registry.FactPool: registry.PoolBtrfs,
					registry.FactFencing: registry.Fencing{Within: 15 * time.Second, Away: time.Hour}.String()}}))
		case "voters":
			s.put(registry.MemberKey(id), &registry.Member{Promoted: true})
		case "learner":
			s.put(registry.LearnerKey, &registry.Learner{Machine: name, EtcdId: 7})
		case "dead":
			delete(s, registry.AliveKey(id))
			s.put(registry.AwayKey(id), &registry.Away{Shutdown: true, ConfirmedBy: "root"})
		case "cordoned":
			s.put(registry.SettingsKey(id), &registry.Settings{Cordon: true})
		case "ingress":
			s.put(registry.IngressKey, &registry.Ingress{MachineIds: on})
		case "volume":
			s.put(registry.VolumeKey(id, words[0]), &registry.Volume{Units: []string{"db.service"}})
		case "copies": // the words are those in sync
			s.put(registry.DatasetKey("rows"), &registry.Dataset{Volumes: []string{"rows"}, Copies: 2, Primary: on[0], Standbys: on[1:], Started: true})
			s.put(registry.ReplicaReportsOf(id)+"rows", &registry.DatasetReplica{InSync: words})
		case "unready", "electing": // after copies
			d, _ := registry.Decode[registry.Dataset](registry.Record{Value: s[registry.DatasetKey("rows")]})
			if verb == "electing" {
				d.Phase = registry.DatasetPhase_DATASET_ELECTING
			} else {
				d.Unready = map[string]string{name: "lacks the image db"}
			}
			s.put(registry.DatasetKey("rows"), d)
		case "image": // with a word, it is unused
			i := &registry.Image{Name: "docker.io/library/shop:1", Digest: "sha256:" + strings.Repeat("a", 64), Copies: 2, UnusedUnixMs: int64(len(words))}
			s.put(registry.ImageKey("i"), i)
			s.put(registry.ImageOrdersOf(id)+"i", i.Order())
			s.put(registry.ImageReportsOf(id)+"i", &registry.ImageReport{Digest: i.Digest})
		case "launched", "loaded":
			s.place(id, unit.Name(words[0]+".service"), registry.Target(registry.Target_value[strings.ToUpper(verb)]), words[1:])
		default:
			panic(verb)
		}
	}
}

func (s sketch) place(id registry.MachineID, name unit.Name, target registry.Target, options []string) {
	text := "[Service]\nExecStart=/bin/serve\n"
	for _, o := range options {
		switch key, value, _ := strings.Cut(o, "="); key {
		case "Volume":
			text += "[Service]\nExecStartPre=nsrun run -v " + value + ":/data db\n"
		case "Service":
			text += "[X-Compose]\n" + o + "\n"
		case "Requires":
			text += "[Unit]\n" + o + "\n"
		case "MemoryMax", "StateDirectory":
			text += "[Service]\n" + o + "\n"
		default:
			text += "[X-Cluster]\n" + o + "\n"
		}
	}
	hash := unit.HashOf([]byte(text))
	s[registry.FileKey(hash)] = []byte(text)
	s.put(registry.UnitKey(name), &registry.Unit{File: string(hash), Target: target})
	s.put(registry.AssignmentKey(id, name), &registry.Assignment{File: string(hash), Target: target})
}

// sketched starts an engine that doesn't lead, and returns a function that asks it.
func sketched(t testing.TB, sentences string) func(machinecalls.SurvivalRequest) (machinecalls.SurvivalReport, error) {
	s := sketch{}
	s.put(registry.ClusterKey, &registry.Cluster{Id: "c1"})
	s.put(registry.LeaderKey, &registry.Leader{Machine: "other"})
	for sentence := range strings.SplitSeq(sentences, ";") {
		if words := strings.Fields(sentence); len(words) > 0 {
			s.say(words[0], strings.Split(words[1], ","), words[2:])
		}
	}
	var records []registry.Record
	for key, value := range s {
		records = append(records, registry.Record{Key: key, Value: value, Created: 1, Modified: 1})
	}
	store := mem.New(mem.Options{First: 2, Records: records})
	eng, copied := running(t, store), registry.NewCache(store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
	go func() { _ = copied.Run(t.Context()) }()
	if err := copied.Fresh(t.Context()); err != nil {
		t.Fatal(err)
	}
	return func(in machinecalls.SurvivalRequest) (machinecalls.SurvivalReport, error) {
		return Survival(t.Context(), eng, status.New(copied.View(), nil, status.Health{}, time.Now()), in)
	}
}

const (
	two    = "machines m1,m2; voters m1;"
	three  = "machines m1,m2,m3; voters m1,m2,m3;"
	anyOne = "the loss of any one machine"
)

func TestWhatAClusterSurvives(t *testing.T) {
	const (
		quorum = " (the cluster store would lose its quorum)"
		site   = "launched m1 web Route=a.example.org RoutePort=80;"
		db     = "launched m2 db Volume=rows Copies=2;"
		apart  = " Conflicts=w@*.service;"
	)
	for _, row := range []struct{ name, given, want string }{
		{"one machine", "machines m1; voters m1", "m1 (no machine would be left)"},
		{"two machines", two + "launched m2 web", "m1" + quorum},
		{"a learner has no vote", two + "learner m2", "m1" + quorum},
		{"two voters", two + "voters m2", "m1" + quorum + ", m2" + quorum},
		{"three machines", three + "launched m1 web; launched m2 one Fencing=lease", anyOne},
		{"one of three is dead", three + "dead m3", "m1" + quorum + ", m2" + quorum},
		{"a member is down", three + "machines m3 its disk is full", "m1" + quorum + ", m2" + quorum},
		{"an external etcd", "machines m1,m2; launched m1 web", anyOne},
		{"what is lost already", three + "machines m4; dead m4; launched m4 web MachineID=m4", anyOne},
		{"a pinned unit", three + "launched m2 web MachineID=m2", "m2 (MachineID= pins web)"},
		{"which is stopped", three + "loaded m2 web MachineID=m2", anyOne},
		{"no room", three + "launched m1 a MemoryMax=3G; launched m2 b MemoryMax=2G; launched m3 c MemoryMax=1500M", "m1 (no other machine has capacity for a)"},
		{"cordons", three + "launched m1 a; launched m1 b; cordoned m2,m3", "m1 (no other machine fits a, b)"},
		{"manual fencing", three + "launched m3 a Fencing=manual", "m3 (a would wait for an operator to confirm the loss)"},
		{"a global unit", three + "launched m1,m2,m3 a Global=yes", anyOne},
		{"on one machine", three + "launched m1 a Global=yes MachineMetadata=hostname=m1", "m1 (no other machine fits a)"},
		{"a replica on each machine", three + "launched m1 w@1" + apart + "launched m2 w@2" + apart + "launched m3 w@3" + apart, anyOne},
		{"a compose replica on each", three + "launched m1 p-w Service=w Conflicts=p-*; launched m2 p-w-2 Service=w Conflicts=p-*; launched m3 p-w-3 Service=w", anyOne},
		{"a plain volume", three + "launched m2 db Volume=rows; volume m2 rows", "m2 (no other machine has the data of rows)"},
		{"of a stopped unit", three + "loaded m2 db Volume=rows; volume m2 rows", "m2 (no other machine has the data of rows)"},
		{"that may be lost", three + "launched m2 db Volume=rows Data=fresh; volume m2 rows", anyOne},
		{"a directory", three + "launched m2 db Volume=/srv/db; volume m2 /srv/db",
			"m2 (no other machine has the data of db)"},
		{"a state directory", three + "launched m2 db StateDirectory=db; volume m2 /var/lib/db",
			"m2 (no other machine has the data of db)"},
		{"that is fresh", three + "launched m2 db StateDirectory=db Data=fresh", anyOne},
		{"that is not in the pool yet", three + "launched m2 db StateDirectory=db Copies=2; volume m2 /var/lib/db",
			"m2 (no other machine has the data of db)"},
		{"that was replicated once", three + "launched m2 db StateDirectory=db; volume m2 state.db",
			"m2 (no other machine has the data of state.db)"},
		{"beside a replicated volume", three + "launched m2 db Volume=rows StateDirectory=db Copies=2; " +
			"volume m2 /var/lib/db; copies m2,m3 m3", "m2 (units would start elsewhere without the files in /var/lib/db)"},
		{"a standby in sync", three + db + "copies m2,m3 m3", anyOne},
		{"that passes the data on", three + db + "copies m2,m3 m3; cordoned m3", anyOne},
		{"or can't", three + db + "copies m2,m3 m3; cordoned m1,m3", "m2 (no other machine fits db)"},
		{"a standby behind", three + db + "copies m2,m3", "m2 (no standby is in sync for rows)"},
		{"a standby that is not ready", three + db + "copies m2,m3 m3; unready m3", "m2 (no standby is ready for rows)"},
		{"beside one that is", three + db + "copies m2,m1,m3 m1 m3; unready m3", anyOne},
		{"no primary", three + "machines m4; dead m4; launched m4 db Volume=rows Copies=2; copies m4,m3; electing m4",
			"not known while there is no primary for rows"},
		{"only backups", three + "launched m2 db Volume=rows Backup=daily; copies m2",
			"m2 (no other machine has the data of rows)"},
		{"a dead standby", three + db + "machines m4; dead m4; copies m2,m4 m4", "m2 (no standby is in sync for rows)"},
		{"one ingress machine", three + site + "ingress m3", "m3 (no other machine serves the ingress)"},
		{"without sites", three + "ingress m3", anyOne},
		{"two ingress machines", three + site + "ingress m2,m3", anyOne},
		{"of which one is dead", three + site + "machines m4; dead m4; ingress m3,m4", "m3 (no other machine serves the ingress)"},
		{"one copy of an image", three + "image m2", "m2 (no other machine keeps the pushed shop:1)"},
		{"that is unused", three + "image m2 unused", anyOne},
		{"two copies", three + "image m2,m3", anyOne},
	} {
		t.Run(row.name, func(t *testing.T) {
			report, err := sketched(t, row.given)(machinecalls.SurvivalRequest{})
			if got := strings.TrimPrefix(report.Line(), "not the loss of "); got != row.want || err != nil {
				t.Errorf("got %q, %v; want %q", got, err, row.want)
			}
		})
	}
}

func TestWhatALossStops(t *testing.T) {
	const units = "launched m1 a; launched m2 b; launched m2 db Fencing=lease; launched m2 c Fencing=manual;"
	for _, row := range []struct{ name, given, lose, want string }{
		{"the control machine", two + units, "m1", "a@m1 db@m2 quorum fenced restore a backup"},
		{"with a learner", two + units + "learner m2", "m1", "a@m1 db@m2 quorum fenced run clusterd recover on m2"},
		{"the other machine", two + units, "m2", "c@m2 confirmation ."},
		{"one of three, named twice", three + units, "m1 m1", "."},
		{"two of three", three + units, "m1 m3", "a@m1 db@m2 quorum fenced run clusterd recover on m2"},
		{"most machines", "machines m1,m2,m3; voters m2;" + units, "m1 m3", "a@m1 brake ."},
		{"a unit after one that stops", three + "launched m1 a MachineID=m1; launched m1 b After=a.service; launched m2 c After=a.service", "m1", "a@m1 b@m1 pinned ."},
		{"units that require a fenced one", two + units + "launched m2 x Requires=db.service; launched m2 y Requires=x.service", "m1", "a@m1 db@m2 x@m2 y@m2 quorum fenced"},
		{"in a circle", two + "launched m2 db Fencing=lease Requires=x.service; launched m2 x Requires=db.service", "m1", "db@m2 x@m2 quorum fenced"},
		{"but not one that it requires", two + "launched m2 db Fencing=lease Requires=x.service; launched m2 x", "m1", "db@m2 quorum fenced"},
		{"nor one that is stopped", two + units + "loaded m2 x Requires=db.service", "m1", "a@m1 db@m2 quorum fenced"},
		{"a spare replica", two + "launched m1 w@1 Conflicts=w@*.service; launched m2 w@2", "m2", "w@2@m2 ."},
	} {
		var in machinecalls.SurvivalRequest
		for id := range strings.FieldsSeq(row.lose) {
			in.Lose = append(in.Lose, registry.MachineID(id))
		}
		report, err := sketched(t, row.given)(in)
		if err != nil {
			t.Fatal(err)
		}
		got, loss := "", report.Losses[0]
		for _, s := range loss.Stops {
			got += strings.TrimSuffix(string(s.Unit), ".service") + "@" + s.Hostname + " "
			if loss.Frozen && s.Unit == "a.service" && s.Why != loss.Reasons[0].Text {
				t.Errorf("%s: a would stop because %s", row.name, s.Why)
			}
		}
		for _, r := range loss.Reasons {
			got += string(r.Kind) + " "
		}
		if got += loss.Recovery + "."; !strings.HasPrefix(got, row.want) {
			t.Errorf("%s: got %q, want %q", row.name, got, row.want)
		}
	}
	unknown := machinecalls.SurvivalRequest{Lose: []registry.MachineID{"m9"}}
	if _, err := sketched(t, two)(unknown); api.IDOf(err) != api.NoSuchMachine {
		t.Errorf("an unknown machine: %v", err)
	}
}

func TestReplicasThatShareAMachine(t *testing.T) {
	const both, advice = "launched m1 w@1; launched m1 w@2;", "; to separate them: clusterctl rebalance"
	for given, want := range map[string]string{
		"machines m1;" + both:                    "",
		two + both:                               "2 of 2 of w@ share m1" + advice,
		two + both + "cordoned m2":               "2 of 2 of w@ share m1",
		two + both + "launched m2 w@3":           "",
		three + both + "launched m2 w@3":         "2 of 3 of w@ share m1" + advice,
		two + "launched m1 w@1; loaded m1 w@2":   "",
		two + "launched m1 w@1; launched m1 v@1": "",

		two + "launched m1 p-w Service=w; launched m1 p-w-2 Service=w": "2 of 2 of p-w share m1" + advice,
		two + "launched m1 p-w Service=w; launched m2 p-w-2 Service=w": "",
		two + "launched m1 p-w Service=w; loaded m1 p-w-2 Service=w":   "",
		two + "launched m1 p-w Service=w; launched m1 p-v Service=v":   "",

		two + "launched m1 p-w Service=w Volume=/srv; launched m1 p-w-2 Service=w Volume=/srv; volume m1 /srv": "2 of 2 of p-w share m1",
	} {
		if report, err := sketched(t, given)(machinecalls.SurvivalRequest{}); report.SharedLine() != want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", given, report.SharedLine(), err, want)
		}
	}
}

func TestReplicasThatCanOnlyMoveTogether(t *testing.T) {
	for _, row := range []struct {
		name, options, given string
		tied                 bool
	}{
		{"nothing in common", "", "", false},
		{"an order", "After=a.service", "launched m1 a", false},
		{"a required unit", "Requires=a.service", "launched m1 a", true},
		{"which is global", "Requires=a.service", "launched m1,m2 a Global=yes", false},
		{"a replicated volume", "Volume=rows Copies=2", "copies m1,m2 m2", true},
		{"a volume that may be lost", "Volume=rows Data=fresh", "volume m1 rows", false},
		{"a unit that they follow", "MachineOf=a.service", "launched m1 a", true},
	} {
		for _, both := range []string{"launched m1 w@1 %s; launched m1 w@2 %[1]s;", "launched m1 p-w-1 Service=w %s; launched m1 p-w-2 Service=w %[1]s;"} {
			if strings.Contains(both, "@") && strings.Contains(row.options, "Volume=") {
				continue // instances share no volume
			}
			report, err := sketched(t, two+fmt.Sprintf(both, row.options)+row.given)(machinecalls.SurvivalRequest{})
			if err != nil || len(report.Shared) != 1 {
				t.Errorf("%s: got %+v, %v", row.name, report.Shared, err)
			} else if s := report.Shared[0]; s.Tied != row.tied || s.Tied && s.Separable {
				t.Errorf("%s: got %+v", row.name, s)
			}
		}
	}
}

func TestAMachineThatIsNotCheckedIsNotVouchedFor(t *testing.T) {
	given := three + "launched m2 a MachineID=m2;"
	for i := range heldUnits {
		given += fmt.Sprintf("launched m2 w@%d;", i)
	}
	ask := sketched(t, given)
	if report, err := ask(machinecalls.SurvivalRequest{}); report.AnyOne() || !strings.Contains(report.Line(), "2 of 3 machines were checked") {
		t.Errorf("got %q, %v", report.Line(), err)
	}
	for _, in := range []machinecalls.SurvivalRequest{{Full: true}, {Lose: []registry.MachineID{"m2"}}} {
		if report, err := ask(in); !strings.Contains(report.Line(), "m2 (MachineID= pins a)") {
			t.Errorf("%+v: got %q, %v", in, report.Line(), err)
		}
	}
}

func BenchmarkSurvivalOf10000Machines(b *testing.B) {
	var given strings.Builder
	for i := range 100_000 {
		fmt.Fprintf(&given, "machines m%d; launched m%[1]d w%d@%d MemoryMax=100M;", i/10, i%1000, i)
	}
	ask := sketched(b, given.String()+three)
	for _, full := range []bool{true, false} {
		b.Run(fmt.Sprint("full=", full), func(b *testing.B) {
			var report machinecalls.SurvivalReport
			for b.Loop() {
				report, _ = ask(machinecalls.SurvivalRequest{Full: full})
			}
			b.ReportMetric(float64(report.Checked), "machines")
		})
	}
}
