package runtime

import (
	"os"
	"strings"
	"testing"
)

// A container on the machine's own network knows the names that the machine knows.
func TestHostNetworkHasTheMachinesNames(t *testing.T) {
	machine, err := os.ReadFile("/etc/hosts")
	must(t, err)
	for network, want := range map[string]bool{NetworkHost: true, NetworkNone: false} {
		got := etcContents(Spec{Hostname: "a-name-of-its-own", Network: network})["hosts"]
		if strings.HasPrefix(got, strings.TrimSpace(string(machine))) != want || !strings.Contains(got, "127.0.1.1\ta-name-of-its-own\n") {
			t.Errorf("network %s: the machine has\n%s\nthe container has\n%s", network, machine, got)
		}
	}
}
