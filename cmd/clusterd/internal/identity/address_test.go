package identity

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/functional/testutil/golden"
)

func TestNoMachineChangesItsVersionOfIPAlone(t *testing.T) {
	for _, test := range []struct {
		name, was, knows, to string
		alone                bool
	}{
		{"the same version", "10.0.0.4", "10.0.0.1:7424", "10.0.0.9", false},
		{"all others have IPv4", "10.0.0.4", "10.0.0.1:7424 10.0.0.4:7424", "fd00::4", true},
		{"one has gone ahead", "10.0.0.4", "10.0.0.1:7424 [fd00::2]:7424", "fd00::4", false},
		{"all others have IPv6", "fd00::4", "[fd00::1]:7424", "10.0.0.4", true},
		{"there is no other", "10.0.0.4", "10.0.0.4:7424", "fd00::4", false},
	} {
		id := Identity{Address: test.was, Gossip: strings.Fields(test.knows)}
		if got := id.aloneAt(test.to); got != test.alone {
			t.Errorf("%s: alone is %v", test.name, got)
		}
	}
}

// An address that is another machine's is found out before a token is spent.
func TestJoinWithAnotherMachinesAddress(t *testing.T) {
	if err := ownAddress("127.0.0.1"); err != nil {
		t.Error(err)
	}
	if err := ownAddress("192.0.2.1"); !golden.Matches(t, err, "no-address 192.0.2.1") {
		t.Errorf("192.0.2.1: %v", err)
	}
}

func TestInitRefusesAClockThatWasNeverSet(t *testing.T) {
	if _, err := Init(config.Config{DataDir: t.TempDir()}, time.Unix(60, 0)); !golden.Matches(t, err, "set-clock-first") {
		t.Errorf("got %v", err)
	}
}
