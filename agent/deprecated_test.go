package agent

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

func TestOldLimitsHoldOnNewSystemds(t *testing.T) {
	const (
		service = "[Service]\nExecStart=/bin/true\nMemoryLimit=1G\nKillMode=none\n"
		flags   = "[Service]\nType=notify\nNotifyAccess=all\nExecStart=nsrun run --memory 2g app\nExecStop=/bin/true\nMemoryLimit=1G\nCPUShares=512\n"
	)
	for _, tt := range []struct {
		name, src, systemd, want string
	}{
		{"web.service", service, "252.39-1", dropInHead + "KillMode=mixed\n"},
		{"web.service", service, "262~rc1", dropInHead + "KillMode=mixed\nMemoryMax=1G\n"},
		{"shop.slice", "[Slice]\nMemoryLimit=1G\n", "257", ""},
		{"shop.slice", "[Slice]\nMemoryLimit=1G\n", "262", dropInNote + "[Slice]\nMemoryMax=1G\n"},
		{"web.timer", "[Timer]\nOnBootSec=1\n", "262", ""},
		{"flags.service", flags, "262", dropInHead + "MemoryMax=2G\nEnvironment=NSRUN_SYSTEMD_DOES=1\nOOMPolicy=continue\nExecStopPost=-nsrun cleanup --unit %n\nCPUWeight=50\n"},
	} {
		f, err := unit.Parse(tt.name, []byte(tt.src))
		if err != nil {
			t.Fatal(err)
		}
		a := &Agent{Config: Config{IsNsrun: func(program string) bool { return program == "nsrun" }, Machine: &registry.Machine{Facts: map[string]string{registry.FactSystemd: tt.systemd}}}}
		if got, _ := a.dropIn(unit.Name(tt.name), f); string(got) != tt.want {
			t.Errorf("%s on systemd %s:\n%swant\n%s", tt.name, tt.systemd, got, tt.want)
		}
	}
}
