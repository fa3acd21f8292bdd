package unit

import "testing"

func TestFile_Unbounded(t *testing.T) {
	const once = "Type=oneshot\nRemainAfterExit=yes\nExecStart=/usr/bin/nsrun volume create data\n"
	for lines, want := range map[string]Unbounded{
		"ExecStart=/bin/a\nMemoryMax=1G\nCPUQuota=50%":                   {},
		"ExecStart=/usr/bin/nsrun run --memory 1g --cpus 1 busybox":      {},
		"ExecStart=/usr/bin/nsrun run --memory 1g a\nMemoryMax=infinity": {Memory: true, CPU: true},
		"ExecStart=/bin/a\nMemoryMax=10%\nCPUQuota=50%":                  {Memory: true},
		"ExecStart=/bin/a\nMemoryHigh=1G\n[X-Cluster]\nRequests=cpu=1":   {Memory: true, CPU: true},
		once:                     {},
		once + "ExecStop=/bin/a": {Memory: true, CPU: true},
	} {
		f, err := Parse("a.service", []byte("[Service]\n"+lines+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		needs, err := f.Resources("a.service")
		if got := f.Unbounded("a.service", needs); err != nil || got != want {
			t.Errorf("%q: got %+v, %v; want %+v", lines, got, err, want)
		}
	}
}
