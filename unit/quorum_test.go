package unit

import (
	"strings"
	"testing"
)

func TestQuorum(t *testing.T) {
	const service = "[Service]\nExecStart=/usr/bin/etcd\n[X-Cluster]\n"
	for _, tt := range []struct{ name, unit, text, want string }{
		{"a name", "a.service", service + "Quorum=etcd", "<etcd>"},
		{"the template's name", "kv@1.service", service + "Quorum=%p", "<kv>"},
		{"taken back", "a.service", service + "Quorum=etcd\nQuorum=", "<>"},
		{"the size of a majority", "a.service", service + "Quorum=2", "not a number"},
		{"another set's", "a.service", service + "Quorum=shop/etcd", "it is a name of"},
		{"global", "a.service", service + "Quorum=etcd\nGlobal=yes", "contradict"},
		{"a job", "a.service", service + "Quorum=etcd\n[Service]\nType=oneshot", "this is a job"},
		{"a timer", "a.timer", "[X-Cluster]\nQuorum=etcd", "this is a .timer unit"},
		{"two copies", "a.service", service + "Quorum=etcd\nUpdateOrder=start-first", "must run only once"},
	} {
		f, err := Parse(tt.unit, []byte(tt.text+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		o, err := f.Options(Name(tt.unit))
		got := "<" + o.Quorum() + ">"
		if err != nil {
			got = err.Error()
		}
		for _, e := range f.CheckRouting(Name(tt.unit), &o, BackendFacts{}) {
			got = e.Error()
		}
		if !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}
