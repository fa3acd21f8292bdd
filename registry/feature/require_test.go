package feature

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

type records map[string][]byte

func (r records) Get(key string) (registry.Record, bool) {
	value, found := r[key]
	return registry.Record{Key: key, Value: value}, found
}

func (r records) Range(within registry.Range) iter.Seq[registry.Record] {
	var all []registry.Record
	for _, key := range slices.Sorted(maps.Keys(r)) {
		if within.Contains(key) {
			all = append(all, registry.Record{Key: key, Value: r[key]})
		}
	}
	return slices.Values(all)
}

// cluster has the machines m1, m2 and so on, each described by its number and its roles.
func cluster(machines ...string) records {
	view := records{registry.IngressKey: registry.Encode(&registry.Ingress{Metadata: "ingress=true"})}
	for i, words := range machines {
		is := func(word string) bool { return strings.Contains(words, word) }
		id := registry.MachineID(fmt.Sprint("m", i+1))
		n := Number(words[0] - '0')
		m := &registry.Machine{Hostname: string(id), Metadata: map[string]string{"ingress": fmt.Sprint(is("ingress"))}}
		if is("control") {
			m.Gate = "192.0.2.1:7422"
		}
		view[registry.MachineKey(id)] = registry.Encode(n.MarkMachine(m))
		if is("joining") {
			view[registry.MemberKey(id)] = nil
		}
		if !is("dead") {
			view[registry.AliveKey(id)] = nil
		}
		if is("leads as 3") {
			view[registry.LeaderKey] = registry.Encode(Number(3).Candidate(id, ""))
		}
	}
	return view
}

func TestWhichMachinesLackAFeature(t *testing.T) {
	for _, tt := range []struct {
		about string
		asked Set
		view  records
		want  string
	}{
		{"all control machines", RouteOptions, cluster("5 control", "3 control", "1 control dead"), "[m2 (0.3) m3 (0.1)]"},
		{"one that is being promoted", RouteOptions, cluster("5 control", "3 joining"), "[m2 (0.3)]"},
		{"placement judges the others", RouteOptions, cluster("4 control", "3 ingress"), "[]"},
		{"a leader with a stale record", RouteOptions, cluster("5 control leads as 3"), "[m1 (0.3)]"},
		{"only the leader", OneOffs, cluster("3 control leads as 3", "3 control"), "[m1 (0.3)]"},
		{"no leader", OneOffs, cluster("3 control"), "[]"},
		{"living proxies", Guards, cluster("5", "3 ingress", "3 ingress dead", "1 ingress", "3"), "[m2 (0.3)]"},
		{"every machine", Workers, cluster("5 control", "3 dead"), "[m2 (0.3)]"},
		{"the machine of the request", Images, cluster("1", "1"), "[m1 (0.1)]"},
	} {
		if got := fmt.Sprint(Lacking(tt.view, tt.asked, "m1")); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.about, got, tt.want)
		}
	}
}

func TestOneRefusalNamesAllMachines(t *testing.T) {
	err := Require(cluster("3 control", "3 ingress", "5"), Routes|Confirm)
	const want = "clusterd on m1 (0.3), m2 (0.3) is too old for confirm=replicated; upgrade to 0.4 or later"
	if api.IDOf(err) != api.OlderClusterd || !strings.HasPrefix(fmt.Sprint(err), want) {
		t.Errorf("got %v", err)
	}
}

func TestWhatATextAsksFor(t *testing.T) {
	const unit = "[Container]\nImage=db\nVolume=data:/data\nPublishPort=80:80\n[X-Cluster]\n"
	for lines, want := range map[string]Set{
		"Copies=2":                                 0,
		"DataMax=1G":                               DataMax,
		"AppliedAs=test":                           AppliedAs,
		"Address=192.0.2.9/24":                     Addresses,
		"Address=192.0.2.9/32\nAddressLink=eth0":   Addresses | Providers,
		"Route=a.org":                              Routes,
		"Route=a.org port=80":                      Routes | RouteOptions,
		"Route=a.org password=p":                   Routes | RouteOptions | Guards,
		"Route=a.org confirm=replicated\nCopies=2": Routes | RouteOptions | Confirm,
	} {
		text := []byte(unit + lines + "\n")
		if got := AskedByText("db.service", text); got != want {
			t.Errorf("%q asks for %q, want %q", lines, got, want)
		}
		if !MayMove("db.service", []byte(unit), text) {
			t.Errorf("%q does not ask for other machines", lines)
		}
	}
}
