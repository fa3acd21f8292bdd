package unit_test

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
)

func TestSucceeded(t *testing.T) {
	const old = "MemoryLimit=512M\nCPUShares=512\nBlockIOReadBandwidth=/srv 1M\nBlockIOReadBandwidth=/var 2M\n"
	for _, tt := range []struct {
		name, settings string
		systemd        int
		want           string
	}{
		{"a systemd that knows them", old, 257, ""},
		{"one that ignores them", old, 258, "IOReadBandwidthMax=/srv 1M IOReadBandwidthMax=/var 2M CPUWeight=50 MemoryMax=512M"},
		{"today's words count", old + "MemoryMax=1G\nCPUWeight=7\n", 262, "IOReadBandwidthMax=/srv 1M IOReadBandwidthMax=/var 2M"},
		{"so do others of the same controller", old + "MemorySwapMax=0\nIOAccounting=yes\n", 262, "CPUWeight=50"},
		{"unless they say what is so anyway", "MemoryLimit=1G\nMemoryMax=infinity\nMemoryLow=0\nIOAccounting=no\nBlockIOWeight=50\n", 262, "IOWeight=10 MemoryMax=1G"},
		{"however zero is written", "MemoryLimit=1G\nMemoryLow=0K\nMemoryMin=0%\n", 262, "MemoryMax=1G"},
		{"a limit for the boot counts, too", "MemoryLimit=1G\nStartupMemoryHigh=50M\n", 262, ""},
		{"an empty bandwidth takes back both directions", "BlockIOWriteBandwidth=/var 2M\nBlockIOReadBandwidth=\nBlockIOReadBandwidth=/srv 1M\n", 262, "IOReadBandwidthMax=/srv 1M"},
		{"weights by device", "BlockIODeviceWeight=/dev/sda 1000\nBlockIODeviceWeight=/srv 250\n", 262, "IODeviceWeight=/dev/sda 200 IODeviceWeight=/srv 50"},
		{"the last weight", "CPUShares=2\nCPUShares=262144\nBlockIOWeight=500\n", 262, "IOWeight=100 CPUWeight=10000"},
		{"the smallest weight", "StartupCPUShares=2\n", 262, "StartupCPUWeight=1"},
		{"what was rolled back", "MemoryLimit=1G\nMemoryLimit=\nCPUShares=\n", 262, ""},
		{"no old words", "MemoryMax=1G\n", 262, ""},
	} {
		f, err := unit.Parse("web.service", []byte("[Service]\nExecStart=/bin/true\n"+tt.settings))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(f.Succeeded("Service", tt.systemd), " "); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}
