package names

import (
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/clusterd/clusterd/registry/api"
)

// api runs three times on two machines; one more starts.
var apiPlaces = []api.Place{
	{Unit: "api@1.service", Address: "10.0.0.1", Ports: []api.NamedPort{{Number: 8081, Protocol: "tcp"}, {Number: 53, Protocol: "udp"}}},
	{Unit: "api@2.service", Address: "10.0.0.2", Ports: []api.NamedPort{{Number: 8082, Protocol: "tcp"}}},
	{Unit: "api@3.service", Address: "10.0.0.2", Ports: []api.NamedPort{{Number: 8083, Protocol: "tcp"}}},
	{Unit: "api@Big.service", Address: "fd00::4", LeftOut: "it is starting"},
}

// summary is the short form of an answer.
func summary(records []dns.RR) string {
	words := []string{}
	for _, r := range records {
		words = append(words, strings.Join(strings.Fields(strings.TrimPrefix(r.String(), r.Header().String())), " "))
	}
	slices.Sort(words)
	return strings.Join(words, ", ")
}

func TestQuestionsAndTheirAnswers(t *testing.T) {
	const zone = Zone("cluster.internal.")
	for _, test := range []struct {
		name  string
		qtype uint16
		want  string // "others": it's not for us to say
	}{
		{"api.cluster.internal.", dns.TypeA, "10.0.0.1, 10.0.0.2"},
		{"API.Cluster.Internal.", dns.TypeA, "10.0.0.1, 10.0.0.2"},
		{"api.", dns.TypeA, "10.0.0.1, 10.0.0.2"},
		{"2.api.cluster.internal.", dns.TypeA, "10.0.0.2"},
		{"2.api.", dns.TypeA, "10.0.0.2"},
		{"10-0-0-1.api.cluster.internal.", dns.TypeA, "10.0.0.1"},
		{"9.api.cluster.internal.", dns.TypeA, "no such name"},
		{"big.api.cluster.internal.", dns.TypeAAAA, ""}, // it is there, and not yet healthy
		{"api.cluster.internal.", dns.TypeAAAA, ""},
		{"_tcp.api.cluster.internal.", dns.TypeSRV, "0 1 8081 10-0-0-1.api.cluster.internal., 0 1 8082 10-0-0-2.api.cluster.internal., 0 1 8083 10-0-0-2.api.cluster.internal."},
		{"_dns._udp.api.cluster.internal.", dns.TypeSRV, "0 1 53 10-0-0-1.api.cluster.internal."},
		{"_http._tcp.2.api.cluster.internal.", dns.TypeSRV, "0 1 8082 10-0-0-2.api.cluster.internal."},
		{"www.example.api.", dns.TypeA, "others"},
	} {
		q, ours := zone.read(test.name)
		got := "others"
		if ours {
			if q.name != "api" {
				t.Errorf("%s asks for the name %q", test.name, q.name)
			}
			got = "no such name"
			if places := q.choose(apiPlaces); len(places) > 0 {
				answer, _ := zone.answer(dns.Question{Name: test.name, Qtype: test.qtype}, q, places)
				got = summary(answer)
			}
		}
		if got != test.want {
			t.Errorf("%s %s: %s, want %s", test.name, dns.TypeToString[test.qtype], got, test.want)
		}
	}
}

func TestReversed(t *testing.T) {
	for _, address := range []string{"10.0.0.5", "fd00::17:a"} {
		name, err := dns.ReverseAddr(address)
		must(t, err)
		if got, ok := reversed(name); !ok || got != address {
			t.Errorf("%s asks for %q", name, got)
		}
	}
	for _, name := range []string{"api.", "x.in-addr.arpa.", "1.0.0.10.in-addr.arpa.example.", "ip6.arpa."} {
		if got, ok := reversed(name); ok {
			t.Errorf("%s asks for %q", name, got)
		}
	}
}

// FuzzZone puts any names to the parts that we read ourselves.
func FuzzZone(f *testing.F) {
	for _, name := range []string{"api.", "_tcp.api.cluster.internal.", "..", "_", `a\.b.api.`, "1.2.3.4.in-addr.arpa."} {
		f.Add(name)
	}
	const zone = Zone("cluster.internal.")
	f.Fuzz(func(t *testing.T, name string) {
		reversed(name)
		q, ours := zone.read(name)
		if !ours || strings.Trim(q.name, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" {
			return
		}
		whole := q.name + "." + string(zone)
		if q.one != "" {
			whole = q.one + "." + whole
		}
		again, _ := zone.read(whole)
		if again.name != q.name || q.name != "" && again.one != q.one && !strings.HasPrefix(q.one, "_") {
			t.Errorf("%q asks for %+v, and %q for %+v", name, q, whole, again)
		}
	})
}
