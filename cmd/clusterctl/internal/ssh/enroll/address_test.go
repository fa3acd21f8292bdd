package enroll

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
)

func TestAnAddressIsForExactlyOneMachine(t *testing.T) {
	targets := []sshhost.Target{
		{User: "root", Host: "gw", Port: "2201"}, {User: "root", Host: "gw", Port: "2202"},
		{Host: "a", Port: "2222"}, {Host: "a"}, {User: "root", Host: "2001:db8::1"},
	}
	for host, want := range map[string]string{
		"root@gw:2202":  "map[root@gw:2202:eth1]",
		"gw:2202":       "map[root@gw:2202:eth1]",
		"gw":            "fits several machines",
		"root@gw":       "fits several machines",
		"a":             "map[a:eth1]",
		"a:2222":        "map[a:2222:eth1]",
		"2001:db8::1":   "map[root@[2001:db8::1]:eth1]",
		"[2001:db8::1]": "map[root@[2001:db8::1]:eth1]",
		"gw:2203":       "with a host of the arguments",
		"ann@gw:2202":   "with a host of the arguments",
		"":              "with a host of the arguments",
	} {
		if got := fmt.Sprint(ParseAddresses([]string{host + "=eth1"}, targets)); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", host, got, want)
		}
	}
}

// Vagrant's machines are ports of one host, and have the same address on their first link.
func TestTheAdviceOnAnAddressNamesTheRefusedMachine(t *testing.T) {
	s := newScene()
	s.a.Target, s.b.Target = sshhost.Target{Host: "localhost", Port: "2222"}, sshhost.Target{Host: "localhost", Port: "2200"}
	wire(s.a, "127.0.0.1:2222", "10.0.2.15:22", "10.0.2.15/24 192.168.56.1/24")
	wire(s.b, "127.0.0.1:2200", "10.0.2.15:22", "10.0.2.15/24 192.168.56.2/24")
	_, err := NewPlan(s.Request)
	advice := regexp.MustCompile(`--address (\S+=)IP`).FindStringSubmatch(fmt.Sprint(err))
	if advice == nil {
		t.Fatalf("no advice in: %v", err)
	}
	targets := []sshhost.Target{s.a.Target, s.b.Target}
	if s.Addresses, err = ParseAddresses([]string{advice[1] + "192.168.56.2"}, targets); err != nil {
		t.Fatal(err)
	}
	if s.Addresses[s.b.Target] == "" {
		t.Errorf("%s chooses %v", advice[0], s.Addresses)
	}

	// b would call itself at a's address, and take its own refusal for an open path.
	if _, err := NewPlan(s.Request); !strings.Contains(fmt.Sprint(err), "localhost:2200: it also has the address 10.0.2.15") {
		t.Errorf("with a at the address that both have: %v", err)
	}
	s.Addresses = map[sshhost.Target]string{{}: "eth1"}
	if _, err := NewPlan(s.Request); err != nil {
		t.Errorf("with their second links: %v", err)
	}
}

func TestANewMachineMustNotHaveTheAddressOfAMember(t *testing.T) {
	s := newScene()
	s.client("c")
	s.Listed[0].Address, s.Addresses = "10.0.2.15", map[sshhost.Target]string{{}: "eth0"}
	wire(s.b, "192.0.2.2:22", "192.0.2.2:22", "192.0.2.2/24 10.0.2.15/24")
	if _, err := NewPlan(s.Request); !strings.Contains(fmt.Sprint(err), "b: it also has the address 10.0.2.15, so it can't call c") {
		t.Errorf("got %v", err)
	}
}
