package exposure

import (
	"strings"
	"testing"
)

func TestPublishedPorts(t *testing.T) {
	for _, c := range []struct {
		written, name string
		reach         Reach
		refusal       string
	}{
		{"8080:80", "8080/tcp", Firewalled, ""},
		{"80", "a free port for 80/tcp", Firewalled, ""},
		{"8000-8002:80-82", "8000-8002/tcp", Firewalled, ""},
		{"0.0.0.0:53:5353/udp", "53/udp", Everybody, ""},
		{"203.0.113.5:80:80", "80/tcp", Everybody, ""},
		{"5432:5432", "5432/tcp", Firewalled, "PostgreSQL without an address; write 127.0.0.1:5432:5432"},
		{"15432:5432", "15432/tcp", Firewalled, "or 0.0.0.0:15432:5432 for everybody"},
		{"6379", "a free port for 6379/tcp", Firewalled, "Redis without an address; write 127.0.0.1::6379"},
		{"5432:80", "5432/tcp", Firewalled, ""},
		{"5432:5432/udp", "5432/udp", Firewalled, ""},
		{"0.0.0.0:5432:5432", "5432/tcp", Everybody, ""},
		{"127.0.0.1:5432:5432", "5432/tcp", Local, ""},
		{"[::1]:5432:5432", "5432/tcp", Local, ""},
		{"192.168.0.5:5432:5432", "5432/tcp", Private, ""},
	} {
		ports := Read("db.service", []byte("[Container]\nImage=db\nPublishPort="+c.written+"\n")).Ports
		if len(ports) != 1 {
			t.Fatalf("%s: got %v", c.written, ports)
		}
		p := ports[0]
		isJudged := (p.Refusal() == "") == (c.refusal == "") && strings.Contains(p.Refusal(), c.refusal)
		if p.Name != c.name || p.Reach != c.reach || !isJudged {
			t.Errorf("%s: got %s, reach %d, refusal %q", c.written, p.Name, p.Reach, p.Refusal())
		}
	}
}
