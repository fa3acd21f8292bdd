package unit

import (
	"testing"
)

func composeService(t *testing.T, setting, lines string) *File {
	t.Helper()
	f, err := Parse("a.service", []byte("[X-Compose]\n"+setting+"\n[Service]\nExecStart=/usr/bin/nsrun run --network=a.network busybox\n"+lines+"\n"))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestLimitsAsCeilings(t *testing.T) {
	const request = "\n[X-Cluster]\nRequests=memory=1K"
	for _, tt := range []struct {
		setting, lines    string
		reserved, ceiling uint64
		unbounded         bool
	}{
		{"a=b", "MemoryMax=4K" + request, 4096, 0, false},
		{"Reserve=requests", "MemoryMax=4K", 0, 4096, false},
		{"Reserve=requests", "MemoryMax=4K" + request, 1024, 4096, false},
		{"Reserve=requests", "CPUQuota=50%" + request, 1024, 0, true},
		{"Reserve=requests", "MemoryMax=50%" + request, 0, 0, true},
		{"Reserve=requests", "MemoryHigh=4K", 0, 4096, true},
	} {
		f := composeService(t, tt.setting, tt.lines)
		needs, err := f.Resources("a.service")
		if err != nil || needs.Memory.Amount != tt.reserved || needs.Memory.Ceiling != tt.ceiling {
			t.Errorf("%+v: got %#v, %v", tt, needs.Memory, err)
		}
		if got := f.Unbounded("a.service", needs).Memory; got != tt.unbounded {
			t.Errorf("%+v: unbounded is %v", tt, got)
		}
	}
}

func TestRoutePortAsTheProxyChoseIt(t *testing.T) {
	for _, tt := range []struct {
		setting string
		ofImage []uint16
		want    uint16 // 0: refused
	}{
		{"a=b", []uint16{443, 80}, 0},
		{"DefaultPort=lowest", []uint16{8443, 8080}, 8080},
		{"DefaultPort=lowest", nil, 0},
		{"DefaultPort=http", []uint16{22, 3000}, 80},
		{"DefaultPort=http", []uint16{3000}, 3000},
		{"DefaultPort=http", nil, 80},
	} {
		f := composeService(t, tt.setting, "[X-Cluster]\nRoute=a.example")
		o, err := f.Options("a.service")
		if err != nil {
			t.Fatal(err)
		}
		got, err := f.Backend("a.service", &o, BackendFacts{Ports: func() []uint16 { return tt.ofImage }})
		if got.Port != tt.want || (err != nil) != (tt.want == 0) {
			t.Errorf("%+v: got %d, %v", tt, got.Port, err)
		}
	}
}
